/** The calls that one tool loop makes in a workflow. */
import type { Flow } from '../../index.ts';
import { FlowSteps } from '../flow-steps.ts';
import { stored } from './stored.ts';

export { Live, signalOf } from '../flow-steps.ts';

export class Steps extends FlowSteps {
  constructor(flow: Flow) {
    super(flow, stored);
  }
}

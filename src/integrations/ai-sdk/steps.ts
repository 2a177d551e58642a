/** The calls that one tool loop makes in a workflow. */
import type { Flow } from '../../index.ts';
import { FlowSteps } from '../flow-steps.ts';
import { stored } from './stored.ts';

export { Live, signalOf } from '../flow-steps.ts';

export class Steps extends FlowSteps {
  /** The signal of the latest model call. The SDK does not pass it to the question whether a tool may run. */
  signal: AbortSignal | undefined;
  /** Set if the journal says that the loop was aborted during a tool call. On a replay, no signal says so. */
  wasAborted = false;

  constructor(flow: Flow) {
    super(flow, stored);
  }
}

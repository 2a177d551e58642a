/** The control over a run that the proxy of a client has, and an adapter that reads the journal as data. */

import type { RecalledCall, RunControl } from '../../../base/forwarding.ts';
import { encodeInput } from '../../../protocols/store/store.ts';
import type { Execution } from '../run/execution.ts';
import { recall } from '../run/recall.ts';

export class Control implements RunControl {
  /** Set during `inPlaceOf`: the number of the recalled call that the next call continues. */
  vacant: number | undefined;
  readonly over: RunControl['over'];
  readonly hasNamedKeys: boolean;
  readonly #execution: Execution;

  constructor(execution: Execution) {
    this.#execution = execution;
    this.over = execution.over;
    this.hasNamedKeys = execution.run.hasNamedKeys;
  }

  readonly waitFor: RunControl['waitFor'] = (reaction) => this.#execution.waitFor(reaction);
  readonly handOver: RunControl['handOver'] = () => this.#execution.handOver();
  readonly abandon: RunControl['abandon'] = () => this.#execution.abandon();
  readonly refuseInput: RunControl['refuseInput'] = (why) => this.#execution.refuseInput(why);

  setRelease(release: string): void {
    this.#execution.release = release;
  }

  get client(): RunControl['client'] {
    return this.#execution.client;
  }

  get nextRecorded(): RunControl['nextRecorded'] {
    return this.#execution.state.calls.nextRecorded;
  }

  spawn(workflow: string, given: unknown, id: string): Promise<void> {
    const { run, over } = this.#execution;
    const input = encodeInput('The input of a workflow', given);
    return run.startChild({ id, workflow, input, isGenerated: true, isUndoable: false }, over.share());
  }

  async recall(last?: string): Promise<RecalledCall[]> {
    const execution = this.#execution;
    return execution.state.calls.ahead.size === 0 ? [] : recall(execution, execution.journal, last);
  }

  inPlaceOf<T>(vacant: RecalledCall | undefined, call: () => T): T {
    this.vacant = vacant?.number;
    try {
      return call();
    } finally {
      this.vacant = undefined;
    }
  }
}

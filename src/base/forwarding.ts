/** What a mesh offers beyond its public API, to adapters and to the proxies of code in clients (`control/serving`). */

/** A durable method has its code under this key, which all copies of this library share. */
export const durableCode: unique symbol = Symbol.for('quorate.durable');

/**
 * An adapter sets this in its definition of an agent if released programs run their callbacks inside its actions. Their
 * mistakes are then logged, and are no errors.
 */
export const lenient: unique symbol = Symbol.for('quorate.lenient');

/** Marks the code of a workflow as a proxy. Each `Flow` has its `RunControl` under the same key. */
export const forwarded: unique symbol = Symbol.for('quorate.forwarded');

export interface RunControl {
  /** Aborts when this node stops executing the run, which is after its undos. */
  readonly tenure: { readonly over: { readonly aborted: boolean; listen(listener: () => void): void } };
  /** The code is still at work: until this resolves it gets no outcome, and does not count as stalled. */
  waitFor(reaction: Promise<void>): void;
  /** Lets the running steps end, and gives the run back. */
  handOver(): Promise<void>;
  /** Gives the run back at once, and counts that as the loss of its process. */
  abandon(): Promise<void>;
}

/** A handler throws it if its process is gone. The caller gets the error for a lost host. */
export class HostLost extends Error {
  override readonly name = 'HostLost';
  readonly mayHaveRun: boolean;

  constructor(mayHaveRun: boolean) {
    super('The client that served this has left.');
    this.mayHaveRun = mayHaveRun;
  }
}

/** Where an instance of an agent saves. `FencedStore` admits one writer; `MergeableStore` works without a quorum. */
import { whenSettled } from '../../../base/catching.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { metered } from '../../../base/encoding/payload-copy.ts';
import { snapshotOf } from '../../../base/encoding/snapshot.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId, Value } from '../../../base/value.ts';

export interface ReleaseOptions {
  readonly isUnfinished?: boolean;
  readonly next?: NodeId | undefined;
}

export interface StateStore {
  /** The fencing token, if saves are fenced. It is higher than that of every earlier writer. */
  readonly token?: number;
  /** Aborts when a fenced store takes no more saves. */
  readonly signal?: AbortSignal;
  /** False once `signal` has aborted. Each read checks this process's clocks. */
  readonly isHeld: boolean;
  /** Resolves when the saves that were begun have settled. Undefined while there are none. */
  readonly saving: Promise<void> | undefined;
  /** As `AgentContext.save`. */
  save(state: Value): Promise<void>;
  /**
   * Resolves when another instance can have the state. Never rejects. With `isUnfinished`, a sleeping agent becomes an
   * orphan, which wakes without a message, on `next` if that node takes it.
   */
  release(options?: ReleaseOptions): Promise<void>;
}

/** Throws `PAYLOAD_TOO_LARGE` or `UNSUPPORTED_VALUE`. */
export const encodeState = (id: AgentId, state: Value): Uint8Array => encodeLarge(`The state of agent '${id}'`, state);

/** Like `snapshotOf`, for a state that will be stored. If it is far too large, this throws and copies little. */
export const snapshotToStore = (id: AgentId, state: Value, before: Value, withDates = false): Value =>
  metered(
    () => snapshotOf(state, before, withDates),
    () => encodeState(id, state),
  );

/** Writes the states of one agent one at a time. Of the states that wait, only the latest is written. */
export class SaveQueue<Save = Uint8Array, Result = void> {
  /** Resolves when the last save has settled. Undefined while nothing is being written. */
  last: Promise<void> | undefined;
  /** The save that waits for its turn. */
  #next: { state: Save; readonly done: Promise<Result> } | undefined;
  readonly #write: (state: Save) => Promise<Result>;

  constructor(write: (state: Save) => Promise<Result>) {
    this.#write = write;
  }

  save(state: Save): Promise<Result> {
    if (this.#next !== undefined) {
      this.#next.state = state;
      return this.#next.done;
    }
    const begin = (): Promise<Result> => {
      this.#next = undefined;
      return this.#write(next.state);
    };
    const next = { state, done: (this.last ?? Promise.resolve()).then(begin) };
    const last: Promise<void> = whenSettled(next.done).then(() => {
      if (this.last === last) this.last = undefined;
    });
    this.last = last;
    this.#next = next;
    return next.done;
  }
}

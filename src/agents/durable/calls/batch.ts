/**
 * Runs the calls that share a command. A call is *brief* if its code ends at once, and uses no step, wait or command.
 * Only the code can tell, so its run is *tentative*: it begins before the validators have assigned it. In a *batch*, the
 * calls run one after the other, each on the changes of the one before, until one is not brief.
 *
 * Invariant: nothing that a tentative call has done is visible through the mesh until it is stored.
 */

import type { Store } from '../../../protocols/store/store.ts';
import { type BriefEnd, type Entry, messagesIn, type Written } from '../../../work/workflows/journal/commands.ts';
import { bytesOfMessages, maxReleased } from '../../../work/workflows/journal/rows/message.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import type { Commit, Draft } from '../memory/memory.ts';

/** A batch takes no further call after this time, or this size of messages and results. Its first caller is waiting. */
export const batchMs = 10;
export const batchBytes = 16 * 1024;

/** One execution of a call. */
export interface Begun {
  readonly execution: Execution;
  readonly draft: Draft;
  /** Resolves when the code first rests: with its `ended` or `failing` entry, if the call is brief. */
  readonly rested: Promise<Written | undefined>;
  /** What the call has changed, once its code has returned. */
  commit?: Commit | undefined;
}

/** What the `started` entry of a call has. */
interface Start {
  readonly at: number;
  readonly trace?: string | undefined;
  readonly input: Uint8Array;
}

/** Its `commit` includes the changes of the calls before it. */
export interface Tentative extends Omit<Begun, 'rested'> {
  readonly at: number;
  /** Undefined unless the call is brief. */
  readonly end: BriefEnd | undefined;
}

export class Batch {
  /** The changes of all calls so far. */
  commit: Commit | undefined;
  readonly #store: Store;
  readonly #date: number;
  readonly #until: number;
  #bytes = 0;
  #isEmpty = true;
  #isClosed = false;

  /** `date` is the agreed date. */
  constructor(store: Store, date: number) {
    this.#store = store;
    this.#date = date;
    this.#until = store.clock.now() + batchMs;
  }

  /** Whether a further call may join. */
  get isOpen(): boolean {
    return !this.#isClosed && this.#bytes <= batchBytes && this.#store.clock.now() <= this.#until;
  }

  /** Adds a call whose code has rested. */
  add({ commit }: Begun, end: Written | undefined): void {
    const sends = (end && messagesIn(end)) ?? [];
    this.commit = commit ?? this.commit;
    this.#isEmpty = false;
    // The end of a subscription cancels its waiting items, so their code must not run.
    this.#isClosed ||= end === undefined || sends.some((one) => 'kind' in one && one.kind === 'unsubscribe');
    this.#bytes += end?.value?.length ?? 0;
    this.#bytes += Math.max(bytesOfMessages(sends), (sends.length * batchBytes) / maxReleased);
  }

  /** Runs a call whose draft begins from `commit` until its code rests, and adds it. */
  async run(begun: Begun, { at, trace, input }: Start): Promise<Tentative> {
    const { clock, self: node } = this.#store;
    const { execution, draft } = begun;
    if (!this.#isEmpty) clock.hold?.();
    execution.startTentatively({ kind: 'started', at, node, name: trace, value: input }, this.#date);
    const end = await begun.rested;
    this.#bytes += input.length;
    this.add(begun, end);
    return { execution, draft, at, commit: this.commit, end: end && briefEndOf(end) };
  }
}

const briefEndOf = (end: Written): BriefEnd => ({
  state: end.kind === 'ended' ? 'done' : 'failed',
  value: end.value,
  ...('sends' in end && { sends: end.sends }),
});

export const hasEnded = <Call extends Tentative>(call: Call): call is Call & { readonly end: BriefEnd } =>
  call.end !== undefined;

/** Ends the execution of a brief call that has been stored. */
export function finish({ execution, draft, at, end }: Tentative & { readonly end: BriefEnd }): void {
  const { self: node } = execution.run.store;
  const ended: Entry = { kind: 'ended', at, node, name: end.state, value: end.value };
  draft.isOver = true;
  execution.finish(end.state === 'done' ? [ended] : [{ kind: 'failing', at, node }, ended]);
}

/** Returns whether the validators have assigned a run just as the code of a tentative call has seen it. */
export const mayGoOn = ({ execution, at }: Tentative, id: string, entries: readonly Entry[] | undefined): boolean =>
  execution.id === id && entries?.[0]?.at === at && !execution.isOver;

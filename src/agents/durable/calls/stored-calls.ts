/**
 * Lets the stored calls of a busy agent share commands. The answer that assigns a call also brings a *preview* of those
 * behind it. If that call, the *leader*, is brief, they run in its batch (`batch.ts`), and its end takes theirs along.
 *
 * The validators know nothing of these *followers* until then. If they refuse the command, the leader ends alone, and
 * the followers run again in their turn.
 */

import type { Answer } from '../../../protocols/store/declare.ts';
import type { Sent } from '../../../protocols/store/store.ts';
import { notOwner } from '../../../work/workflows/failures.ts';
import { type Entry, maxFollowers } from '../../../work/workflows/journal/commands.ts';
import type { WaitingCall } from '../../../work/workflows/journal/replies.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import type { Commit } from '../memory/memory.ts';
import { Batch, type Begun, finish, hasEnded, mayGoOn, type Tentative } from './batch.ts';
import type { BriefCallsParts } from './brief-calls.ts';
import { termsOf } from './intake.ts';

interface StoredCallsParts extends Pick<BriefCallsParts, 'definition' | 'record' | 'commit'> {
  /** Returns an execution that has not started, or undefined if the call must wait until it is assigned. */
  readonly prepare: (call: WaitingCall, after: Commit | undefined) => Begun | undefined;
}

interface Preview {
  /** The token of the leader, and the agreed date of its assignment. */
  readonly token: number;
  readonly date: number;
  readonly calls: readonly WaitingCall[];
}

interface Following extends Tentative {
  readonly number: number;
  /** Whether the call has changed the agent, so that its subject may have to pay for the state. */
  readonly commits: boolean;
}

/** A command asks for a preview of this many calls for each that it ends. So calls that cannot share waste little. */
const previewPerEnd = 4;

export class StoredCalls {
  readonly #parts: StoredCallsParts;
  #preview: Preview | undefined;
  /** The call that was assigned last. */
  #leader: Begun | undefined;
  /** The call that has closed the last batch without sharing its command, until it is assigned. */
  #unshared: Tentative | undefined;
  /** How many more calls must end alone. */
  #alone = 0;

  constructor(parts: StoredCallsParts) {
    this.#parts = parts;
  }

  /** The length of the preview that a call asks for if it ends alone. */
  readonly previewLength = previewPerEnd;

  onPreview(preview: Preview): void {
    this.#preview = preview;
  }

  /** Call it when a stored call begins. */
  onAssigned(begun: Begun): void {
    const { state, over } = begun.execution;
    this.#unshared?.execution.stop(notOwner());
    this.#leader = begun;
    over.listen(() => {
      if (this.#leader === begun) this.#leader = undefined;
      // A crash counts only against the leader. A follower may have caused it, so each of those now runs on its own.
      this.#alone = state.crashes === undefined ? Math.max(0, this.#alone - 1) : maxFollowers;
    });
  }

  /** See `OwnedRunsParts.tentativeOf`. */
  tentativeOf(id: string, entries: readonly Entry[] | undefined): Execution | undefined {
    const tentative = this.#unshared;
    if (tentative === undefined || !mayGoOn(tentative, id, entries)) return undefined;
    this.#unshared = undefined;
    return tentative.execution;
  }

  /** Sends the command that ends `leader`, with its followers. Resolves with undefined if it must be sent without. */
  async sendEnd(leader: Begun, command: Sent): Promise<Answer | undefined> {
    const preview = this.#preview;
    if (leader !== this.#leader || preview?.token !== leader.execution.token || this.#alone > 0) return undefined;
    this.#preview = undefined;
    const calls = await this.#run(leader, preview);
    if (calls.length === 0) return undefined;
    try {
      const answer = leader.execution.isOver ? undefined : await this.#send(leader, command, calls);
      if (!answer?.ok) return undefined;
      leader.draft.isOver = true;
      calls.filter(hasEnded).forEach(finish);
      if (leader === this.#leader && !calls.every(hasEnded)) void this.#keep(calls.pop() as Tentative, leader);
      return answer;
    } finally {
      for (const { execution } of calls) if (!execution.isOver) execution.stop(notOwner());
    }
  }

  /** Runs the code of the first calls. All but the last that it returns have an end. */
  async #run(leader: Begun, { date, calls }: Preview): Promise<Following[]> {
    const batch = new Batch(this.#parts.record.store, date);
    batch.add(leader, await leader.rested);
    const following: Following[] = [];
    let isMixed = false;
    // One subject pays for all the items that a save adds to lists.
    const needsTwoPayers = (): boolean => isMixed && changesLists(batch.commit);
    for (const call of calls) {
      isMixed ||= call.subject !== leader.execution.run.subject;
      const before = batch.commit;
      const begun = batch.isOpen && !needsTwoPayers() ? this.#parts.prepare(call, before) : undefined;
      if (begun === undefined) break;
      const tentative = await batch.run(begun, call);
      const commits = batch.commit?.state !== before?.state || changesLists(batch.commit);
      following.push({ ...tentative, number: call.number, commits, end: needsTwoPayers() ? undefined : tentative.end });
    }
    return following;
  }

  #send(leader: Begun, command: Sent, calls: readonly Following[]): Promise<Answer | undefined> {
    const { definition, commit } = this.#parts;
    const brief = calls.filter(hasEnded);
    const shared = {
      ...command,
      ...(leader.commit && { commits: true }),
      terms: termsOf(definition),
      followers: brief.map(({ number, end, commits }) => ({ number, ...end, ...(commits && { commits }) })),
      preview: Math.min(maxFollowers, previewPerEnd * (1 + brief.length)),
    };
    return commit(shared, (brief.at(-1) ?? leader).commit);
  }

  /** Lets a call go on in the same invocation if the answer that ends the leader assigns it. Otherwise it runs again. */
  async #keep(call: Tentative, leader: Begun): Promise<void> {
    this.#unshared = call;
    await leader.execution.over.wait(undefined);
    if (this.#unshared !== call) return;
    this.#unshared = undefined;
    call.execution.stop(notOwner());
  }
}

const changesLists = (commit: Commit | undefined): boolean => commit !== undefined && commit.changes.size > 0;

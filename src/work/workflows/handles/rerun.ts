/** Decides from which step a run is repeated. */
import { didYouMean } from '../../../base/checks/known-names.ts';
import { QuorateError } from '../../../base/errors.ts';
import { awardTag, tagIn } from '../../../base/forwarding.ts';
import { thrownIn } from '../../../base/thrown.ts';
import type { Value } from '../../../base/value.ts';
import type { StuckReason } from '../failures.ts';
import type { Entry } from '../journal/commands.ts';
import type { Head } from '../journal/replies.ts';
import { parseLabel } from '../journal/rows/waits.ts';
import type { Asking, Outage, WaitKind } from '../wait-kind.ts';
import { listingOf } from './steps.ts';

/** An error lists this many steps. */
const maxListed = 20;

export class RerunPlan {
  readonly #kinds: readonly WaitKind[];
  readonly #head: Pick<Head, 'id' | 'state'>;
  /** The result or the error of the run, or why it is stuck. */
  readonly #outcome: Value;
  /** By call. */
  readonly #names = new Map<number, string>();
  /** The steps that failed or were undone. A wait that has timed out or lost a race is no failure of itself. */
  readonly #faults = new Set<number>();
  /** By the code of the error that it may have caused, the last wait that ended. */
  readonly #lastWaits = new Map<string | undefined, number>();
  /** The waits that have taken something, each with the name of the step that frees it. */
  readonly #holdings = new Map<number, string>();
  /** The awards of allocations, and whether each has an outcome. One that failed was declined, and is not a fault. */
  readonly #awards = new Map<number, boolean>();
  /** The calls that are done, and whether each was undone since, or an undo was tried. */
  readonly #done = new Map<number, 'done' | 'undone' | 'notUndone'>();
  /** By call, the index of its `done` entry. */
  readonly #results = new Map<number, number>();
  /** The calls that are waits of a kind with `asking`. */
  readonly #askings = new Set<number>();
  /** The first wait that is asked again after an outage. No call from there on has had an effect that stands. */
  #outage = Number.POSITIVE_INFINITY;
  #calls = 0;
  #entries = 0;

  constructor(kinds: readonly WaitKind[], head: Pick<Head, 'id' | 'state'>, outcome: Value) {
    this.#kinds = kinds;
    this.#head = head;
    this.#outcome = outcome;
    const { call = 0, was = '' } = this.#stuckReason;
    if (call > 0) this.#name(call - 1, was);
  }

  get #stuckReason(): Partial<StuckReason> {
    return this.#head.state === 'stuck' ? { ...(this.#outcome as object) } : {};
  }

  /** Takes every entry of the journal, in order. */
  learn({ kind, call, name, tries }: Entry): void {
    const index = this.#entries++;
    if (call === undefined || name === undefined) return;
    const wait = parseLabel(this.#kinds, name);
    // An outcome with `tries` is that of a step, or counts like one, as the failure of a callee does.
    const { freedBy, blamedFor, asking } = (tries === undefined ? wait.kind?.rerun : undefined) ?? {};
    if (kind === 'done') this.#results.set(call, index);
    if (kind === 'done' && asking !== undefined) this.#askings.add(call);
    if (kind === 'done' && freedBy !== undefined) this.#holdings.set(call, freedBy(wait.name));
    if (kind === 'done' || kind === 'undone' || kind === 'notUndone') this.#done.set(call, kind);
    this.#name(call, name);
    if (tagIn(name) === awardTag)
      this.#awards.set(call, this.#awards.get(call) || kind === 'done' || kind === 'failed');
    else if (kind === 'undone' || kind === 'notUndone' || (kind === 'failed' && blamedFor === undefined))
      this.#faults.add(call);
    else if (kind === 'done' || kind === 'failed')
      for (const code of blamedFor?.[kind] ?? []) this.#lastWaits.set(code, call);
  }

  #name(call: number, name: string): void {
    this.#names.set(call, name);
    this.#calls = Math.max(this.#calls, call + 1);
  }

  /**
   * Finds the rounds, votes and auctions at the end of a run that have lacked answers. Reusing their outcomes would
   * fail the rerun too. `read` resolves with the value of the entry at an index, or with undefined if that is gone.
   */
  async findOutage(least: Outage, read: (index: number) => Promise<Value>): Promise<void> {
    if (this.#askings.size === 0) return;
    const stands = this.#standing();
    /** By name, the later calls whose effects stand, unless they turn out to be the steps of an unanswered wait. */
    const effects = new Map<string, number[]>();
    const unanswered: number[] = [];
    let earliest = this.#calls;
    for (let call = this.#calls - 1; call >= 0 && !this.#awards.has(call); call--) {
      const label = this.#names.get(call) ?? '';
      if (this.#askings.has(call)) {
        const outage = await this.#outageAt(call, effects, read);
        if (outage === undefined || (outage === 'partial' && least === 'total')) break;
        unanswered.unshift(call);
      } else if (stands(call)) effects.getOrInsertComputed(label, () => []).push(call);
      if (effects.size === 0) earliest = call;
    }
    this.#outage =
      unanswered.find((call) => call >= earliest && this.#beforeHoldings(call) >= earliest) ?? this.#outage;
  }

  /** Judges the outcome of a wait, and takes its own steps out of `later`. */
  async #outageAt(
    call: number,
    later: Map<string, number[]>,
    read: (index: number) => Promise<Value>,
  ): Promise<Outage | undefined> {
    const { kind, name } = parseLabel(this.#kinds, this.#names.get(call) ?? '');
    const asking = kind?.rerun.asking as Asking;
    const storing = this.#holdings.get(call);
    const index = this.#results.get(storing === undefined ? call : (later.get(storing)?.at(-1) ?? -1));
    for (const step of asking.ownSteps(name)) {
      later.get(step)?.pop();
      if (later.get(step)?.length === 0) later.delete(step);
    }
    const outcome = index === undefined ? undefined : await read(index);
    return outcome === undefined ? undefined : asking.outageIn(outcome, name);
  }

  /** Returns a test of whether a call has had an effect that was not undone. Sleeps and locks leave none. */
  #standing(): (call: number) => boolean {
    const locks = new Map([...this.#holdings].filter(([call]) => !this.#askings.has(call)));
    const harmless = new Set(['sleep', ...locks.values()]);
    return (call) =>
      (this.#done.get(call) ?? 'undone') !== 'undone' && !locks.has(call) && !harmless.has(this.#names.get(call) ?? '');
  }

  /** Returns how many calls come before the step `from`. */
  reusedBefore(from: string | number | undefined): number {
    if (from === undefined) return this.#unlessAwardsRepeat(this.#beforeHoldings(this.#byDefault()));
    if (typeof from === 'number' && from > this.#calls + 1) throw this.#noSuchStep(from, '');
    const reused = typeof from === 'string' ? this.#byName(from) : from - 1;
    const step = this.#beforeHoldings(reused) + 1;
    if (step > reused) return reused;
    const { id } = this.#head;
    const text = `Run '${id}' cannot go on from there: it had '${this.nameOf(step)}' then, which a rerun must take anew. Run it again with from: ${step}.`;
    throw new QuorateError('NOT_PERMITTED', text, { id, step, reason: 'spoiled' });
  }

  /** Like `reusedBefore`, from the wait that `findOutage` has found, or from an earlier fault. */
  reusedBeforeOutage(): number {
    const { id, state } = this.#head;
    if (state === 'failed' && Number.isFinite(this.#outage))
      return Math.min(this.#beforeHoldings(this.#outage), this.reusedBefore(undefined));
    const text = `Run '${id}' has nothing to ask again: it has not failed, its last round, vote or auction lacks no answer or has an id of yours, or a finished step would be repeated. To repeat a step and all later ones, pass it as 'from'. It has ${this.#listed()}.`;
    throw new QuorateError('NOT_PERMITTED', text, { id, reason: 'nothing-to-ask' });
  }

  /**
   * Like `reusedBefore`, for a retry that no person has looked at. That must repeat no call whose effect stands. Returns
   * undefined if it would have to.
   */
  reusedByRetry(): number | undefined {
    const stands = this.#standing();
    let least = this.#awards.keys().reduce((most, call) => Math.max(most, call + 1), 0);
    let most = Math.min(this.#calls, this.#outage);
    for (const [call, state] of this.#done) {
      if (call < this.#outage && stands(call)) least = Math.max(least, call + 1);
      if (state !== 'done') most = Math.min(most, call);
    }
    const blamed = [...this.#faults, this.#lastWaits.get(thrownIn(this.#outcome).code) ?? most];
    const reused = this.#beforeHoldings(blamed.filter((call) => call >= least).reduce((a, b) => Math.min(a, b), most));
    return reused >= least && this.#awards.values().every(Boolean) ? reused : undefined;
  }

  /** Accepted awards stand, so only an explicit `from` may send one again. */
  #unlessAwardsRepeat(reused: number): number {
    if (this.#awards.entries().every(([call, hasOutcome]) => hasOutcome && call < reused)) return reused;
    const { id } = this.#head;
    const text = `A rerun of '${id}' would send awards again that their winners may have accepted. Check its steps. If that is what you want, pass from: ${reused + 1}.`;
    throw new QuorateError('INVALID_ARGUMENT', text, { id, fields: { from: 'is needed to repeat awards' } });
  }

  /** A rerun holds nothing, so it goes back to the last call before which the run held nothing either. */
  #beforeHoldings(reused: number): number {
    const open: string[] = [];
    let first = reused;
    for (let call = 0; call < reused && this.#holdings.size > 0; call++) {
      const name = this.#names.get(call) ?? '';
      const freeing = this.#holdings.get(call);
      if (freeing !== undefined) {
        if (open.length === 0) first = call;
        open.push(freeing);
      } else if (open.includes(name)) open.splice(open.indexOf(name), 1);
    }
    return open.length === 0 ? reused : first;
  }

  #byDefault(): number {
    const { id, state } = this.#head;
    if (state === 'stuck') return (this.#stuckReason.call || this.#calls + 1) - 1;
    const wait = state === 'failed' ? this.#lastWaits.get(thrownIn(this.#outcome).code) : undefined;
    const first = [...this.#faults].reduce((a, b) => Math.min(a, b), wait ?? this.#calls);
    if (state !== 'done' || first < this.#calls) return first;
    const text = `Run '${id}' is done, and none of its steps has failed. Pass 'from': a step's name, or its number. It has ${this.#listed()}.`;
    throw new QuorateError('INVALID_ARGUMENT', text, { id, fields: { from: 'is needed for a run without a failure' } });
  }

  #byName(from: string): number {
    const all = [...this.#names].sort(([a], [b]) => a - b);
    const exact = all.filter(([, name]) => name === from);
    const listed = all.filter(([, label]) => listingOf(this.#kinds, label).name === from);
    const calls = (exact.length > 0 ? exact : listed).map(([call]) => call);
    if (calls.length === 0) throw this.#noSuchStep(from, didYouMean(from, this.#distinct()));
    const stuck = (this.#stuckReason.call ?? 0) - 1;
    const meant = calls.length === 1 ? calls[0] : calls.find((call) => call === stuck || this.#faults.has(call));
    if (meant !== undefined) return meant;
    const { id } = this.#head;
    const steps = calls.slice(0, maxListed).map((call) => call + 1);
    const text = `Run '${id}' has ${calls.length} steps named '${from}'. Pass the number of one as 'from': ${steps.join(', ')}${calls.length > maxListed ? ', …' : ''}.`;
    throw new QuorateError('INVALID_ARGUMENT', text, { id, steps, fields: { from: 'must name one step' } });
  }

  nameOf(step: number): string | undefined {
    return this.#names.get(step - 1);
  }

  #distinct(): readonly string[] {
    return [...new Set(this.#names.values())];
  }

  #listed(): string {
    const names = this.#distinct();
    const shown = names.slice(0, maxListed).map((name) => `'${name}'`);
    return `${this.#calls} steps${names.length > 0 ? ': ' : ''}${shown.join(', ')}${names.length > maxListed ? ', …' : ''}`;
  }

  #noSuchStep(from: string | number, hint: string): QuorateError {
    const { id } = this.#head;
    const text = `Run '${id}' has no step ${typeof from === 'string' ? `'${from}'` : from}${hint}. It has ${this.#listed()}.`;
    return new QuorateError('NOT_FOUND', text, { id, from, steps: this.#distinct().slice(0, maxListed) });
  }
}

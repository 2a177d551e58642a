/**
 * This node's current value of a variable. It is recomputed when an input changes.
 *
 * The inputs are this node's contribution, those of other nodes, the kept ones, the agreed value, the trials, the brakes, and a
 * cooldown timer. Each of them calls `decide`, the only place where the value changes.
 * `SharedVariable` adds the rest.
 */

import { refuseUnknown } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { Cursor } from '../../base/runtime/cursor.ts';
import { defaultMaxAheadMs, stampToMs } from '../../base/runtime/hlc.ts';
import type { Value } from '../../base/value.ts';
import { isInScope, SharedFold } from '../sharing/shared-fold.ts';
import {
  causeAmong,
  judgeContribution,
  judgeKept,
  type Reading,
  readContributions,
  type Verdict,
} from './contributions.ts';
import { type AgreedValue, type Decision, decide, explain, type Memory } from './decision.ts';
import type { Definition } from './definition.ts';
import {
  type ContributionEntry,
  contributionKey,
  definitionKey,
  isWithdrawal,
  writeContribution,
  writeWithdrawal,
} from './entries.ts';
import { ContributionKeeper } from './stored/contribution-keeper.ts';
import { stampOf } from './stored/kept.ts';
import type { Held } from './switching.ts';
import type { VariablesTools } from './tools.ts';
import type { Contribution } from './variable-options.ts';
import type { VariableChange, VariableExplanation } from './variables.ts';

/** The longest timer. Timestamps are compared with the wall clock, which may jump, so it is checked again hourly. */
const longestWaitMs = 3_600_000;

const withdrawn = { reason: 'withdrawn' };

export abstract class ShownValue<T> {
  readonly definition: Definition<T>;
  readonly #tools: VariablesTools;
  readonly #others: SharedFold<Verdict<T>, ReadonlyMap<NodeId, Verdict<T>>>;
  #own: Contribution<T> | undefined;
  /** What this node has last written: its contribution, or its withdrawal. */
  #ownEntry: Value;
  protected readonly keeper: ContributionKeeper | undefined;
  /** The held choice that was published with this node's contribution. */
  #written: Held<T> | undefined;
  /** Fires at the end of a cooldown, or when a timestamp is no longer too far ahead. */
  readonly #alarm: Alarm;
  readonly #history: VariableChange<T>[] = [];
  readonly #cursors = new Set<ChangeCursor<VariableChange<T>>>();
  protected current: T;
  version = 0;
  protected reading: Reading<T> = { counted: [], ignored: [], held: [], premature: undefined };
  protected decision: Decision<T>;
  protected hasEnded = false;

  constructor(definition: Definition<T>, tools: VariablesTools) {
    this.definition = definition;
    this.#tools = tools;
    this.current = definition.default;
    this.decision = { value: definition.default, source: 'default', shown: undefined };
    this.#alarm = new Alarm(tools.clock, () => this.#onAlarm());
    this.#others = new SharedFold(tools, {
      key: contributionKey(definition.name),
      scope: definition.scope,
      parse: (value, node) => (isWithdrawal(value) ? withdrawn : judgeContribution(definition, tools.hlc, node, value)),
      fold: (said) => new Map([...said].filter(([, verdict]) => verdict !== withdrawn)),
      onChange: (changed) => this.decide(causeAmong(changed, this.#others.value)),
    });
    const { scope, sync, learns } = definition;
    const isOfHub = scope === 'cluster' && tools.mirror !== undefined;
    if (scope === 'node' || sync === 'strong' || learns || isOfHub) return;
    this.keeper = new ContributionKeeper(definition, tools, {
      onChange: () => this.decide(),
      onValidators: () => this.onValidators(),
    });
  }

  /** The latest agreed value that this node has received. */
  protected abstract readonly agreement: AgreedValue<T> | undefined;
  /** At a linked site, the contributions at the hub count instead of those of other nodes. */
  protected abstract readonly mirrored: ReadonlyMap<NodeId, Verdict<T>> | undefined;
  protected abstract readonly learnt: Memory<T>['learnt'];
  /** True while a conflicting definition prevails. Only brakes change the value during that time. */
  protected abstract readonly isContested: boolean;
  /** Returns the nearest value that the brakes allow. */
  protected abstract braked(value: T): T;
  protected abstract onShown(): void;
  protected abstract onValidators(): void;

  protected get own(): Contribution<T> | undefined {
    return this.#own;
  }

  protected get contributes(): boolean {
    return this.#own !== undefined && this.#own.at > this.#baseline;
  }

  /** Publishes this node's contribution. Throws what `SharedEntries.set` throws, and then changes nothing. */
  protected contribute(own: Contribution<T>): void {
    const former = this.#own;
    this.#own = Object.freeze(own);
    try {
      this.#write();
    } catch (error) {
      this.#own = former;
      throw error;
    }
    this.decide(own.node);
    this.keeper?.proceed();
  }

  withdraw(): void {
    const { entries, hlc } = this.#tools;
    const isKept = [...this.reading.counted, ...this.reading.ignored].some(({ node }) => node === entries.self);
    if ((this.#own === undefined && !isKept) || this.hasEnded) return;
    this.#own = undefined;
    this.#written = undefined;
    this.#ownEntry = writeWithdrawal(hlc.now());
    this.#others.tryWrite(this.#ownEntry);
    this.decide(entries.self);
    this.keeper?.proceed();
  }

  watch(options: { readonly signal?: AbortSignal | undefined } = {}): AsyncIterable<VariableChange<T>> {
    refuseUnknown('watch', options, { signal: true });
    this.refuseEnded();
    const { signal } = options;
    const onAbort = (): void => cursor.end();
    const cursor = new ChangeCursor<VariableChange<T>>(() => {
      this.#cursors.delete(cursor);
      signal?.removeEventListener('abort', onAbort);
    });
    this.#cursors.add(cursor);
    signal?.addEventListener('abort', onAbort);
    if (signal?.aborted === true) cursor.end();
    return cursor;
  }

  history(count: number = Number.POSITIVE_INFINITY): readonly VariableChange<T>[] {
    return this.#history.slice(Math.max(0, this.#history.length - count));
  }

  contributions(): readonly Contribution<T>[] {
    return this.reading.counted;
  }

  protected get ignored(): Reading<T>['ignored'] {
    const outside = this.#others.outside().map((node) => ({ node, reason: 'in another zone' }));
    return [...this.reading.ignored, ...outside];
  }

  explain(): VariableExplanation<T> {
    const reading = { ...this.reading, ignored: this.ignored };
    return explain(this.definition, reading, this.decision, (node) => this.#tools.entries.nameOf(node));
  }

  /** Recomputes the value from all inputs. `cause` is the node that caused the change, if known. */
  protected decide(cause?: NodeId): void {
    const { entries, hlc, clock } = this.#tools;
    this.reading = readContributions({
      others: this.mirrored ?? this.#withKept(),
      self: entries.self,
      own: this.#own && { contribution: this.#own, held: this.#written },
      baseline: this.#baseline,
    });
    if (this.isContested) {
      if (this.definition.learns) this.#show(this.braked(this.decision.value), cause);
      return;
    }
    this.decision = decide(this.definition, this.reading, {
      agreed: this.agreement,
      learnt: this.learnt,
      held: this.decision.shown?.held,
      contributes: this.contributes,
      wallNowMs: clock.wallNow(),
      stamp: () => hlc.now(),
    });
    const { shown, value } = this.decision;
    this.#plan();
    this.#show(this.braked(value), cause);
    if (shown?.write === true) this.#writeHeld(shown.held);
  }

  /** Stops all updates and watches. This node's entry remains. */
  stop(): void {
    this.hasEnded = true;
    this.keeper?.stop();
    this.#others.stop();
    this.#alarm.cancel();
    for (const cursor of [...this.#cursors]) cursor.end();
  }

  protected refuseEnded(): void {
    if (!this.hasEnded) return;
    const { name } = this.definition;
    throw new QuorateError('STOPPED', `Variable "${name}" was disposed of, or its mesh has stopped.`, {
      variable: name,
    });
  }

  /** Deletes this node's entry. Call it after `stop`. */
  protected forget(): void {
    this.keeper?.withdraw();
    const { entries } = this.#tools;
    // The others may not have seen a withdrawal yet, and would then keep the contribution before it.
    const isShared = [...entries.of(definitionKey(this.definition.name))].some(([node]) => node !== entries.self);
    if (!isShared || !isWithdrawal(this.#ownEntry)) this.#others.withdraw();
  }

  /** Returns the verdicts of the other live nodes and of those that are gone. This node's last process is among them. */
  #withKept(): ReadonlyMap<NodeId, Verdict<T>> {
    const others = this.#others.value;
    if (this.keeper === undefined) return others;
    const { entries, hlc } = this.#tools;
    const { definition } = this;
    const live = [...entries.of(contributionKey(definition.name))].filter(
      ([node, entry]) =>
        node !== entries.self && isInScope(entries, definition.scope, node) && hlc.observe(stampOf(entry)),
    );
    if (this.#ownEntry !== undefined) live.push([entries.self, this.#ownEntry]);
    const gone = this.keeper.merge(live).filter(([, entry]) => !isWithdrawal(entry));
    if (gone.length === 0) return others;
    const kept = gone.map(([node, entry]) => [node, judgeKept(definition, hlc, node, entry)] as const);
    return new Map([...kept, ...others].sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  get #baseline(): number {
    return this.agreement?.at ?? 0;
  }

  /** Publishes this node's contribution and held choice. Throws what `SharedEntries.set` throws. */
  #write(): void {
    const { version, digest } = this.definition;
    if (this.#own === undefined) return;
    const entry = { ...this.#own, version, digest, held: this.#written };
    const written = writeContribution(entry as ContributionEntry);
    this.#others.write(written);
    this.#ownEntry = written;
  }

  #writeHeld(held: Held<T>): void {
    this.#written = held;
    try {
      this.#write();
    } catch (error) {
      this.#tools.onError(error, `variable "${this.definition.name}"`);
    }
  }

  #plan(): void {
    const { clock } = this.#tools;
    const { premature } = this.reading;
    const cooledInMs = this.decision.shown?.againInMs ?? Number.POSITIVE_INFINITY;
    const ripeInMs =
      premature === undefined
        ? Number.POSITIVE_INFINITY
        : stampToMs(premature.at) - defaultMaxAheadMs - clock.wallNow();
    const waitMs = Math.min(cooledInMs, ripeInMs);
    const isPlanned = waitMs !== Number.POSITIVE_INFINITY;
    this.#alarm.set(isPlanned ? clock.now() + Math.min(longestWaitMs, Math.max(1, Math.ceil(waitMs) + 1)) : waitMs);
  }

  #onAlarm(): void {
    const { premature } = this.reading;
    if (premature === undefined) this.decide();
    else this.#others.reread(premature.node);
  }

  #show(value: T, cause: NodeId | undefined): void {
    const isStrong = this.definition.sync === 'strong';
    const version = isStrong ? (this.agreement?.version ?? 0) : this.version + 1;
    const previous = this.current;
    const { kind } = this.definition;
    if (Object.is(value, previous) || kind.keyOf(value) === kind.keyOf(previous)) {
      if (isStrong) this.version = version;
      return;
    }
    this.current = value;
    this.version = version;
    const change = Object.freeze({ value, previous, version, at: this.#tools.clock.wallNow(), cause });
    this.#history.push(change);
    if (this.#history.length > this.definition.historySize) this.#history.shift();
    for (const cursor of [...this.#cursors]) cursor.push(change);
    this.onShown();
  }
}

const maxWaiting = 1_000;

/** Buffers a variable's changes for one reader. The buffer is bounded: a slow reader misses the oldest changes. */
class ChangeCursor<Change> extends Cursor<Change> {
  #waiting: Change[] = [];

  push(change: Change): void {
    if (this.hand(change)) return;
    this.#waiting.push(change);
    if (this.#waiting.length > maxWaiting) this.#waiting.shift();
  }

  protected take(): Change | undefined {
    return this.#waiting.shift();
  }

  protected clear(): void {
    this.#waiting = [];
  }
}

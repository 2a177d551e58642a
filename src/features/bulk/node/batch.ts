/** Changes one page of items, spread over about a second. */
import { isOneOf } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { overloadedForMs } from '../../../base/load/overloaded.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { type Clock, delay } from '../../../base/runtime/clock.ts';
import { widestOf } from '../../../work/homes/homes.ts';
import { noOperator } from '../../selections/node/changes.ts';
import { nameOf, type Progress } from './order.ts';
import { changedEarlier, failed, type Outcome, withItem } from './outcomes.ts';
import { skipFor } from './verbs/runs.ts';
import { type Context, type Item, reasonOf } from './verbs/verb.ts';
import { verbs } from './verbs/verbs.ts';

/** An item is tried this often, with pauses that double. Together they outlast the lease of a lost host. */
const maxTries = 6;
const firstPauseMs = 500;
const longestPauseMs = 30_000;

const isTransient = (error: unknown): boolean =>
  overloadedForMs(error) !== undefined ||
  isOneOf(error, 'RATE_LIMITED', 'NO_QUORUM', 'NO_VALIDATORS', 'UNKNOWN_OUTCOME', 'NOT_DELIVERED', 'TIMED_OUT');

/** Additive increase and multiplicative decrease, as in TCP. */
const nextPace = (pace: number, most: number, hasRetried: boolean): number =>
  Math.min(most, hasRetried ? Math.max(1, pace / 2) : pace + most / 10);

export interface BatchParts extends Context {
  /** The id of the change, and the node that has begun it. */
  readonly id: string;
  readonly starter: NodeId;
  /** No further item is begun once this aborts. */
  readonly signal: AbortSignal;
}

export class Batch {
  readonly #parts: BatchParts;
  readonly #before: Progress;
  readonly #clock: Clock;
  #hasRetried = false;

  constructor(parts: BatchParts, before: Progress) {
    this.#parts = parts;
    this.#before = before;
    this.#clock = widestOf(parts.homes).store.clock;
  }

  /** `wasDue` says whether an interrupted attempt was to change an item. */
  async change(
    items: readonly Item[],
    wasDue: (item: Item) => boolean,
  ): Promise<Pick<Progress, 'groups' | 'perSecond'>> {
    const { order, signal } = this.#parts;
    const plans = await Promise.all(items.map((item) => this.#withRetries(() => this.#plan(item))));
    const gapMs = 1_000 / this.#before.perSecond;
    let scheduled = 0;
    const changes = items.map(async (item, index) => {
      const plan = plans[index];
      if (plan?.outcome === 'skipped' && wasDue(item)) return changedEarlier;
      if (plan?.outcome !== 'done') return plan;
      await delay(this.#clock, gapMs * scheduled++, signal);
      return this.#withRetries(() => this.#apply(item, plan));
    });
    const [outcomes] = await Promise.all([Promise.all(changes), delay(this.#clock, gapMs * scheduled, signal)]);
    let { groups } = this.#before;
    for (const [index, outcome] of outcomes.entries())
      if (outcome !== undefined) groups = withItem(groups, (items[index] as Item).id, outcome);
    return { groups, perSecond: nextPace(this.#before.perSecond, order.perSecond, this.#hasRetried) };
  }

  /** Resolves with the items that `change` would change now. */
  async due(items: readonly Item[]): Promise<Item[]> {
    const plans = await Promise.all(items.map((item) => this.#plan(item).catch(outcomeOfError)));
    return items.filter((_, index) => plans[index]?.outcome === 'done');
  }

  async #plan(item: Item): Promise<Outcome> {
    const { source, plan } = verbs[this.#parts.order.verb];
    await source.permit?.(this.#parts, item, this.#parts.starter);
    return plan(item, this.#parts);
  }

  async #apply(item: Item, plan: Outcome): Promise<Outcome> {
    const { id, order, operationsLog } = this.#parts;
    const { verb, by = noOperator, reason } = order;
    const outcome = (await verbs[verb].apply(item, this.#parts)) ?? plan;
    // The term `change` finds the items by these entries.
    if (!verbs[verb].skipsItemLog && outcome.outcome !== 'skipped')
      await operationsLog.record({ verb: nameOf(order), target: item.id, by, reason, partOf: id });
    return outcome;
  }

  /** Resolves with undefined if the batch was aborted first. */
  async #withRetries(act: () => Promise<Outcome>): Promise<Outcome | undefined> {
    const { signal } = this.#parts;
    for (let tries = 1; !signal.aborted; tries++) {
      try {
        return await act();
      } catch (error) {
        if (!isTransient(error) || tries === maxTries) return outcomeOfError(error);
        this.#hasRetried = true;
        const pauseMs = Math.max(overloadedForMs(error) ?? 0, backoffDelay(tries - 1, firstPauseMs, longestPauseMs));
        await delay(this.#clock, pauseMs, signal);
      }
    }
    return undefined;
  }
}

/** An item has not failed if this node stops, so that error is thrown again. Any other error must not end the change. */
export function outcomeOfError(error: unknown): Outcome {
  if (isQuorateError(error, 'STOPPED')) throw error;
  return skipFor(error) ?? failed(reasonOf(error));
}

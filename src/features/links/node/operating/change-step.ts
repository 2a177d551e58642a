/** One step of a bulk change at sites. The hub keeps their cursors, so pausing or cancelling its run stops them all. */
import { whenSettled } from '../../../../base/catching.ts';
import { keepNewest } from '../../../../base/collections/maps.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import type { SiteLeftOut } from '../../../../base/links/left-out.ts';
import { delay } from '../../../../base/runtime/clock.ts';
import { Deadline, firstOf, untilAborted } from '../../../../base/runtime/waiting.ts';
import type { Where } from '../../../../base/selection/conditions.ts';
import type { BulkGroup } from '../../../bulk/api/changes.ts';
import { type OpenSite, type Order, type Progress, vocabularyOf } from '../../../bulk/node/order.ts';
import { withGroup } from '../../../bulk/node/outcomes.ts';
import { mayPass } from '../calls/peers.ts';
import { askInTurns, maxSitesAsked } from '../calls/search.ts';
import { leftOutFor } from './failures.ts';
import type { OperatingParts } from './parts.ts';
import { whereAt } from './reach.ts';
import { speakerOf, turnFrom } from './replies.ts';
import { giveTurn } from './requests.ts';

/**
 * How long a site may take for one page of a bulk change, or for its dry run, including reconnections. It is then left
 * out. Milliseconds.
 * @limit Links
 */
const siteTurnMs = 90_000;
/** How long a step lasts at most, and how long a site rests after a turn and after a failure. Milliseconds. */
const stepMs = 2_000;
const restMs = 50;
const retryMs = 500;
const maxNotes = 20;
const maxNotesOfTurn = 3;
/** A change that is cancelled, or moves to another node, leaves its last turns behind. */
const maxSentTurns = 1_024;

const uncounted = 'An answer of a site was lost, so some changed items may count as skipped, or not at all.';
const silence = (): Error => new QuorateError('TIMED_OUT', 'The site has not answered.');

interface StepParts extends OperatingParts {
  /** The answers that no step has taken yet. A turn may outlast its step, so no step waits for its slowest site. */
  readonly sentTurns: Map<string, Promise<unknown>>;
}

export class ChangeStep {
  readonly #parts: StepParts;
  readonly #order: Order;
  readonly #before: Progress;
  /** That of the change's run. A dry run has none. */
  readonly #id: string | undefined;
  readonly #signal: AbortSignal | undefined;
  readonly #notes: Set<string>;
  readonly #leftOut: Map<string, SiteLeftOut>;
  #groups: readonly BulkGroup[];

  constructor(
    parts: StepParts,
    order: Order,
    before: Progress,
    id: string | undefined,
    signal: AbortSignal | undefined,
  ) {
    this.#parts = parts;
    this.#order = order;
    this.#before = before;
    this.#id = id;
    this.#signal = signal;
    this.#notes = new Set(before.notes);
    this.#leftOut = new Map(before.sitesLeftOut?.map((why) => [why.site, why]));
    this.#groups = before.groups;
  }

  async run(): Promise<Progress> {
    const { clock } = this.#parts.peers;
    const isDry = this.#id === undefined;
    const names = this.#order.sites?.names ?? [];
    const { begun = 0, open = [] } = this.#before.sites ?? {};
    const queue: OpenSite[] = [...open, ...names.slice(begun).map((site) => ({ site }))];
    // The sites share the pace, because their work may end at the same hub or provider.
    const { perSecond } = this.#order;
    const width = Math.min(maxSitesAsked, queue.length, Math.floor(perSecond * 10));
    using deadline = new Deadline(clock, isDry ? Number.POSITIVE_INFINITY : stepMs);
    const end = firstOf(deadline.signal, this.#signal);
    const ask = async (place: OpenSite): Promise<void> => {
      const next = await this.#turn(place, Math.max(0.1, perSecond / width), end);
      if (next !== undefined) queue.unshift(next);
    };
    await askInTurns(queue, ask, { width, goesOn: () => !end.aborted });
    // A cancelled change still reports what it has done.
    if (!isQuorateError(this.#signal?.reason, 'WORKFLOW_FAILED')) this.#signal?.throwIfAborted();

    const unfinished = queue.filter(({ waitedMs }) => waitedMs !== undefined);
    return {
      ...this.#before,
      groups: this.#groups,
      total: isDry ? this.#groups.reduce((sum, { count }) => sum + count, 0) : undefined,
      notes: [...this.#notes],
      sites:
        queue.length === 0 ? undefined : { begun: names.length - queue.length + unfinished.length, open: unfinished },
      sitesLeftOut: [...this.#leftOut.values()],
    };
  }

  /** Resolves with the site's next turn, if it has one. That is the same turn if no answer has come. */
  async #turn(place: OpenSite, perSecond: number, stepEnd: AbortSignal): Promise<OpenSite | undefined> {
    const { peers, homes } = this.#parts;
    const { site, waitedMs = 0 } = place;
    const began = peers.clock.now();
    using late = new Deadline(peers.clock, Math.max(0, siteTurnMs - waitedMs), silence);
    const over = firstOf(stepEnd, late.signal);
    try {
      const turn = turnFrom(
        speakerOf(homes, site, vocabularyOf(this.#order).sort),
        await this.#ask(place, perSecond, over),
      );
      this.#groups = turn.groups.reduce(withGroup, this.#groups);
      for (const note of turn.notes.slice(0, maxNotesOfTurn))
        if (this.#notes.size < maxNotes) this.#notes.add(`At ${site}: ${note}`);
      if (turn.absent.includes(site)) this.#leftOut.set(site, { site, reason: 'no-answer' });
      if (turn.after === undefined || this.#id === undefined) return undefined;
      await delay(peers.clock, restMs, over);
      return { site, after: turn.after, pace: turn.perSecond < perSecond ? turn.perSecond : undefined, waitedMs: 0 };
    } catch (error) {
      // Every verb is safe to repeat.
      if (!late.signal.aborted && (stepEnd.aborted || mayPass(error))) {
        await delay(peers.clock, retryMs, over);
        return { ...place, waitedMs: waitedMs + peers.clock.now() - began };
      }
      this.#leftOut.set(site, leftOutFor(peers, site, error, undefined));
      return undefined;
    }
  }

  /** Sends a turn, unless an earlier step has done so. `over` ends the wait, and not the turn. */
  async #ask({ site, after, pace, waitedMs = 0 }: OpenSite, perSecond: number, over: AbortSignal): Promise<unknown> {
    const { peers, sentTurns } = this.#parts;
    const { verb, sites, subject, by, reason, conditions, terms, nonce, perSecond: _, ...options } = this.#order;
    const key = `${nonce} ${site} ${after}`;
    let answer = sentTurns.get(key);
    if (answer === undefined) {
      if (after !== undefined && waitedMs > 0) this.#notes.add(uncounted);
      await peers.whenBack(site, over);
      over.throwIfAborted();
      const where = whereAt(site, vocabularyOf(this.#order), sites?.conditions ?? conditions) as Where;
      const input = { verb, where, options, id: this.#id, user: subject, by, reason, after, pace, perSecond };
      answer = peers.ask(site, giveTurn, input, { timeoutMs: siteTurnMs });
      keepNewest(sentTurns, key, answer, maxSentTurns);
    }
    await untilAborted(whenSettled(answer), over);
    sentTurns.delete(key);
    return answer;
  }
}

/** Sends the ticks by which the idle agents of one kind expire in one home (`validator/uptime.ts`). Only the host that keeps the kind's index sends any. */

import * as v from 'valibot';
import type { KindJob } from '../../../agents/durable/plugins.ts';
import { indexerAmong, type KindHost } from '../../../agents/shared/hosts/kind-hosts.ts';
import { reportUnless } from '../../../base/catching.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { whole } from '../../../protocols/store/declare.ts';
import { isExpected, parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { shortestExpiryMs } from '../../../work/expiring-kinds.ts';
import { type NextTick, nextTickSchema } from '../validator/commands.ts';
import { tickMsOf } from '../validator/uptime.ts';
import { surveyOwnHome } from './survey.ts';

export interface TickerParts {
  readonly store: Store;
  readonly kind: string;
  /** The queries that list the agents which the waits of the home name. */
  readonly queries: readonly string[];
  /** Returns the live hosts of the kind in the home. */
  readonly hosts: () => readonly KindHost[];
  /** Whether callers in the mesh could wake an agent of the home on this node now. Other time does not count as idle. */
  readonly isServing: () => boolean;
}

/** The part of an answer to `states.backlog` that is about expiry. The field is absent for a kind whose agents do not expire. */
const backlogSchema = v.object({
  expiry: v.optional(v.object({ afterMs: v.optional(whole()), needsTicks: v.boolean() })),
});

/** The pause between ticks while more agents are due, which leaves the validators time for calls. Milliseconds. */
const busyPauseMs = 50;
/** The longest time for which such ticks rely on the same survey. Milliseconds. */
const maxSurveyAgeMs = 10_000;

/** While hosts differ, as during a deploy, the one that would keep an agent longest is followed. */
function periodAmong(hosts: readonly KindHost[]): number | undefined {
  const longest = Math.max(...hosts.map(({ deleteAfterIdleMs = Number.POSITIVE_INFINITY }) => deleteAfterIdleMs));
  return Number.isFinite(longest) ? longest : undefined;
}

export class ExpiryTicker implements KindJob {
  readonly #parts: TickerParts;
  readonly #alarm: Alarm;
  #surveyedAt = Number.NEGATIVE_INFINITY;
  #phase: 'resting' | 'waiting' | 'sending' | 'stopped' = 'resting';

  constructor(parts: TickerParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.store.clock, () => void this.#tick());
  }

  /** Starts the ticks if the validators need them or have another period. That also resumes them after a failure. */
  onBacklog(backlog: unknown): void {
    const stored = parseReply(backlogSchema, backlog).expiry;
    const hasChanged = stored?.afterMs !== periodAmong(this.#parts.hosts());
    if (this.#phase === 'resting' ? hasChanged || stored?.needsTicks : this.#phase === 'waiting' && hasChanged)
      void this.#tick();
  }

  stop(): void {
    this.#phase = 'stopped';
    this.#alarm.cancel();
  }

  async #tick(): Promise<void> {
    const { store, kind, hosts } = this.#parts;
    this.#alarm.cancel();
    this.#phase = 'sending';
    const report = reportUnless(store.onError, `deleting idle agents of the kind '${kind}'`, isExpected, 'TIMED_OUT');
    const next = await this.#send().catch(report);
    if (this.#phase !== 'sending') return;
    this.#phase = next === 'now' || next === 'later' ? 'waiting' : 'resting';
    const pauseMs = next === 'now' ? busyPauseMs : tickMsOf(periodAmong(hosts()) ?? shortestExpiryMs);
    if (this.#phase === 'waiting') this.#alarm.set(store.clock.now() + pauseMs);
  }

  async #send(): Promise<NextTick> {
    const { store, kind, hosts, isServing } = this.#parts;
    if (indexerAmong(hosts())?.node !== store.self || !isServing()) return 'never';
    const surveyed = (await this.#survey()) && { hasSurveyed: true };
    if (this.#phase === 'stopped') return 'never';
    // A tick is never resent, because a deploy may have changed the period by then.
    const answer = await store.client.submit({
      kind: 'expiry.tick',
      of: kind,
      afterMs: periodAmong(hosts()),
      ...surveyed,
    });
    return parseReply(nextTickSchema, unwrap(answer));
  }

  /** Resolves with true if the keeps of the home's own waits are up to date. Ticks in quick succession share a survey. */
  async #survey(): Promise<boolean> {
    const { store, kind, hosts, queries } = this.#parts;
    const afterMs = periodAmong(hosts());
    if (afterMs === undefined) return false;
    if (store.clock.now() - this.#surveyedAt < Math.min(tickMsOf(afterMs), maxSurveyAgeMs)) return true;
    await surveyOwnHome(store, queries, kind);
    this.#surveyedAt = store.clock.now();
    return true;
  }
}

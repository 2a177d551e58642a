/**
 * Rate quotas: the validators hold one token bucket per limit, and nodes draw the tokens that they will use soon.
 * A node that is cut off from a quorum gets none.
 *
 * Totals: a budget per period. Nodes reserve parts of it, and report what they spent.
 */

import * as v from 'valibot';
import { whenSettled } from '../../../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { within } from '../../../../base/runtime/waiting.ts';
import type { Answer } from '../../../store/declare.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import type { Store } from '../../../store/store.ts';
import { parseReply } from '../../../store/store.ts';
import type { DrawCommand } from './draws.ts';
import { accepted } from './refusals.ts';
import type { Calendar, Span, TotalsCommand } from './totals.ts';

/** A draw from the bucket `limit`. The first one creates a full bucket. */
export type QuotaRequest = Omit<DrawCommand, 'kind' | 'epoch'>;

export interface Quota {
  readonly granted: number;
  /** The milliseconds until at least some of the remaining tokens may be available; 0 if all were granted. */
  readonly retryAfterMs: number;
  /** The tokens that the bucket holds afterwards. */
  readonly level: number;
}

/** A node's usage of a total, and the amounts that it wants to reserve. */
export interface TotalReport extends Pick<TotalsCommand, 'limit' | 'per' | 'total' | 'spent' | 'reserved'> {
  readonly wants: readonly number[];
  readonly strict?: boolean;
  /** Undefined for UTC. */
  readonly calendar?: Calendar | undefined;
}

export interface TotalState {
  /** How much of the wanted amounts was reserved. */
  readonly granted: number;
  /** What all nodes together have spent in this period, and have reserved for running calls. */
  readonly spent: number;
  readonly reserved: number;
  /** Part of `spent`: the reservations of silent nodes, which may yet report less. */
  readonly lapsed: number;
  /** The end of the period, in agreed time (milliseconds since 1970). */
  readonly endsAt: number;
}

/** `mayHaveRun` says that the outcome of an earlier attempt is unknown. */
type IsObsolete = (mayHaveRun: boolean) => boolean;

export interface Quotas {
  /** Returns the number for the next draw of this process. */
  nextNumber(): number;
  /**
   * Gives back unused tokens, and takes new ones. Rejects with `CONFLICT` if the limit is in use with another rate or
   * capacity (`data.rate`, `data.capacity`), with `LIMIT_EXCEEDED` if the storage is full, and like `Ordering.submit`.
   * After `UNKNOWN_OUTCOME` the tokens may have been taken.
   */
  draw(request: QuotaRequest, options?: OrderingOptions): Promise<Quota>;
  /**
   * Sends a report, and retries without a deadline until the validators answer. Reports of one total are sent one at a
   * time. Rejects with `STOPPED`, or with `LIMIT_EXCEEDED` if the storage is full; then nothing was counted.
   * Once `isObsolete` returns true, the report is not sent again, and rejects with `STOPPED`.
   */
  report(report: TotalReport, isObsolete?: IsObsolete): Promise<TotalState>;
}

const amount = v.pipe(v.number(), v.minValue(0));
const drawn = v.tuple([amount, amount, v.number()]);
const totalState = v.tuple([amount, amount, amount, amount, v.optional(amount, 0)]);
/** How long a stopping node waits for its last reports and draws. */
const lastReportsMs = 1_000;
/** How often a report is sent with another period. */
const maxPeriodTries = 4;

type QuotasTools = Pick<Store, 'client' | 'clock' | 'epoch'>;

export class OrderedQuotas implements Quotas {
  readonly #store: QuotasTools;
  /** The last report for each limit. The next report waits for it. */
  readonly #reports = new Map<string, Promise<unknown>>();
  readonly #draws = new Set<Promise<unknown>>();
  #number = 0;

  constructor(store: QuotasTools) {
    this.#store = store;
  }

  nextNumber(): number {
    this.#number += 1;
    return this.#number;
  }

  async draw(request: QuotaRequest, options?: OrderingOptions): Promise<Quota> {
    const quota = this.#draw(request, options);
    this.#draws.add(quota);
    try {
      return await quota;
    } finally {
      this.#draws.delete(quota);
    }
  }

  async #draw(request: QuotaRequest, options?: OrderingOptions): Promise<Quota> {
    const { client, epoch } = this.#store;
    const answer = await client.submit({ kind: 'quotas.draw', ...request, epoch }, options);
    const [granted, retryAfterMs, level] = parseReply(drawn, acceptedFor(answer, request));
    return { granted, retryAfterMs, level };
  }

  async report(report: TotalReport, isObsolete?: IsObsolete): Promise<TotalState> {
    const send = (): Promise<Answer> => this.#send(report, isObsolete);
    const before = this.#reports.get(report.limit);
    const answered = before === undefined ? send() : whenSettled(before).then(send);
    this.#reports.set(report.limit, answered);
    try {
      const value = accepted(await answered);
      const [granted, spent, reserved, endsAt, lapsed] = parseReply(totalState, value);
      return { granted, spent: spent + lapsed, reserved: reserved - lapsed, lapsed, endsAt };
    } finally {
      if (this.#reports.get(report.limit) === answered) this.#reports.delete(report.limit);
    }
  }

  async #send({ calendar, strict, ...report }: TotalReport, isObsolete?: IsObsolete): Promise<Answer> {
    const { client, clock, epoch } = this.#store;
    const command = { kind: 'totals.report', ...report, epoch, number: this.nextNumber() };
    const options = { withinMs: Number.POSITIVE_INFINITY, retryUnsent: true };
    let mayHaveRun = false;
    const repeat = (sent: typeof command & { readonly span?: Span }): Promise<Answer> =>
      client.retry(async (within) => {
        if (isObsolete?.(mayHaveRun)) {
          throw new QuorateError('STOPPED', `The total '${report.limit}' is no longer in use.`);
        }
        try {
          return await client.submit(strict ? { ...sent, strict } : sent, within);
        } catch (error) {
          mayHaveRun ||= isQuorateError(error, 'UNKNOWN_OUTCOME');
          throw error;
        }
      }, options);
    if (calendar === undefined) return repeat(command);
    // This node's clock may be wrong, or the period may end on the way. The refusal then tells the agreed time.
    let time = clock.wallNow();
    for (let tries = 1; ; tries++) {
      const answer = await repeat({ ...command, span: calendar(time) });
      if (answer.ok || answer.data['reason'] !== 'other-period' || tries === maxPeriodTries) return answer;
      time = parseReply(amount, answer.data['time']);
    }
  }

  /** Waits briefly for the reports and draws in flight. */
  async stop(): Promise<void> {
    await within(this.#store.clock, lastReportsMs, Promise.allSettled([...this.#reports.values(), ...this.#draws]));
  }
}

const acceptedFor = (answer: Answer, { limit, rate, capacity }: QuotaRequest) =>
  accepted(answer, {
    CONFLICT: (data) =>
      `The limit '${limit}' is in use with ${data['rate']} per second and ${data['capacity']} at once, not ${rate} and ${capacity}. Use the same everywhere, or wait a minute after its last use.`,
  });

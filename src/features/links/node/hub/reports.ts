/**
 * Stores what the sites at this node report. A report that says nothing new costs no command, those that come together
 * share one, and of a site that reports too often only the latest waits for its turn.
 */
import { isDeepStrictEqual } from 'node:util';
import { reportUnless } from '../../../../base/catching.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import { TokenBucket } from '../../../../base/runtime/token-bucket.ts';
import { isExpected, type Store, unwrap } from '../../../../protocols/store/store.ts';
import { type CommandOf, maxReports } from '../../validator/commands.ts';
import { dated, type SiteCondition, undated, withCopies } from '../../wire/condition.ts';
import type { Report } from '../requests.ts';
import type { Directory } from './directory.ts';

type Received = CommandOf<'report'>['reports'][number];

/**
 * Reports of one site that a node of the hub stores in quick succession. After those, it stores the latest once a minute.
 * @limit Links
 */
const maxReportBurst = 5;
const reportsPerSecond = 1 / 60;
const pauseMs = 2_000;

export class SiteReports {
  readonly #store: Store;
  readonly #directory: Directory;
  readonly #alarm: Alarm;
  readonly #unstored = new Map<string, Received>();
  /** By site, so that a new connection brings no new allowance. */
  readonly #allowances = new Map<string, TokenBucket>();
  #nextAt = 0;

  constructor(store: Store, directory: Directory) {
    this.#store = store;
    this.#directory = directory;
    this.#alarm = new Alarm(store.clock, async () => {
      this.#nextAt = Number.POSITIVE_INFINITY;
      await this.#flush().catch(reportUnless(store.onError, 'storing the reports of sites', isExpected));
      this.#nextAt = store.clock.now() + pauseMs;
      if (this.#unstored.size > 0) this.#alarm.set(this.#nextAt);
    });
  }

  /** A site needs seconds to know its condition, and tells at once if one disk holds everything. */
  add(name: string, connection: string, { condition, hasOneCopy = false }: Report): void {
    const known = condition ?? (hasOneCopy ? this.#latestOf(name) : undefined);
    if (known === undefined) return;
    this.#unstored.set(name, { name, connection, condition: withCopies(known, hasOneCopy) });
    this.#alarm.setBy(this.#nextAt);
  }

  /** Stores the last report of a connection that has ended, if one waits. The site may be off for long. */
  storeLast(name: string): Promise<void> | undefined {
    const { client, onError } = this.#store;
    const last = this.#unstored.get(name);
    if (last === undefined || !this.#isNews(last)) return undefined;
    this.#unstored.delete(name);
    return client
      .submit({ kind: 'links.report', reports: [last] })
      .then((answer) => void unwrap(answer))
      .catch(reportUnless(onError, 'storing the last report of a site', isExpected));
  }

  stop(): void {
    this.#alarm.cancel();
    this.#unstored.clear();
  }

  async #flush(): Promise<void> {
    const { client, clock } = this.#store;
    // The comparison below needs the effect of the last command, even if that has timed out.
    await this.#directory.refresh();
    const now = clock.now();
    for (const [name, allowance] of this.#allowances) if (allowance.isFull(now)) this.#allowances.delete(name);
    for (const [name, received] of this.#unstored) if (!this.#isNews(received)) this.#unstored.delete(name);
    const fresh = (): TokenBucket =>
      new TokenBucket({ rate: reportsPerSecond, capacity: maxReportBurst, tokens: maxReportBurst, now });
    const due = [...this.#unstored.values()].filter(({ name }) =>
      this.#allowances.getOrInsertComputed(name, fresh).take(1, now),
    );
    while (due.length > 0) {
      const reports = due.splice(0, maxReports);
      unwrap(await client.submit({ kind: 'links.report', reports }));
      for (const one of reports) if (this.#unstored.get(one.name) === one) this.#unstored.delete(one.name);
    }
  }

  #latestOf(name: string): SiteCondition {
    const stored = this.#directory.sites.get(name)?.device?.report;
    return this.#unstored.get(name)?.condition ?? (stored ? undated(stored) : { releases: [], findings: [] });
  }

  /** A site reports anew on each connection, so the report of one that has ended is dropped. */
  #isNews({ name, connection, condition }: Received): boolean {
    const { holder, report } = this.#directory.sites.get(name)?.device ?? {};
    if (holder?.connection !== connection) return false;
    return report === undefined || !isDeepStrictEqual(report, dated(condition, report, report.at));
  }
}

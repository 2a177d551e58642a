/**
 * Stops an agent from expiring while a run in another home waits for it. Each validator does two jobs at intervals:
 * - For the agents that its home waits for, it stores keeps (`validator/keeps.ts`) in their homes.
 * - It releases a keep in its own home once the other home no longer waits for that agent.
 *
 * So only homes with such waits talk to each other, and an absent home holds up only the agents that it has named.
 */

import { isKindKey, kindOfKey } from '../../../agents/shared/hosts/entries.ts';
import type { KindHosts } from '../../../agents/shared/hosts/kind-hosts.ts';
import { isLongId } from '../../../base/access/owned-ids.ts';
import { ignoring, reportUnless } from '../../../base/catching.ts';
import { every } from '../../../base/runtime/clock.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import { isExpected } from '../../../protocols/store/store.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import { tickMsOf } from '../validator/uptime.ts';
import { namedIn } from './named-agents.ts';
import { keepsIn, releaseKeeps, storeKeeps } from './survey.ts';

export interface HomeSurveysParts {
  readonly homes: Homes;
  readonly hosts: KindHosts;
  readonly entries: Pick<SharedEntries, 'onAnyKey'>;
  /** The queries that list the agents which a home names. */
  readonly queries: readonly string[];
}

/** Surveys are as frequent as the kind's ticks, but never further apart than this. Milliseconds. */
const longestIntervalMs = 60_000;

export class HomeSurveys {
  readonly #parts: HomeSurveysParts;
  readonly #own: Home;
  readonly #timers = new Map<string, { readonly everyMs: number; stop(): void }>();
  /** The jobs that are under way. One that waits for an absent home delays no other. */
  readonly #busy = new Set<string>();
  readonly #unsubscribe: () => void;

  constructor(parts: HomeSurveysParts, own: Home) {
    this.#parts = parts;
    this.#own = own;
    this.#unsubscribe = parts.entries.onAnyKey((key) => {
      if (isKindKey(key)) this.#scheduleSurveys(kindOfKey(key));
    });
    for (const kind of parts.hosts.kinds()) this.#scheduleSurveys(kind);
  }

  stop(): void {
    this.#unsubscribe();
    for (const timer of this.#timers.values()) timer.stop();
  }

  #scheduleSurveys(kind: string): void {
    const periods = this.#parts.hosts.of(kind).flatMap(({ deleteAfterIdleMs }) => deleteAfterIdleMs ?? []);
    const everyMs = periods.length === 0 ? undefined : Math.min(longestIntervalMs, ...periods.map(tickMsOf));
    const timer = this.#timers.get(kind);
    if (timer?.everyMs === everyMs) return;
    timer?.stop();
    this.#timers.delete(kind);
    if (everyMs === undefined) return;
    const survey = (): void => {
      this.#start(['keep', kind], () => this.#keepInOtherHomes(kind));
      this.#start(['release', kind], () => this.#releaseInOwnHome(kind));
    };
    this.#timers.set(kind, { everyMs, stop: every(this.#own.store.clock, everyMs, survey) });
  }

  #start(job: readonly [what: string, kind: string, home?: string], work: () => Promise<void>): void {
    const key = JSON.stringify(job);
    if (this.#busy.has(key)) return;
    this.#busy.add(key);
    const doing = `keeping the agents of the kind '${job[1]}' for which other homes wait`;
    void work()
      .catch(reportUnless(this.#own.store.onError, doing, isExpected, 'TIMED_OUT'))
      .finally(() => this.#busy.delete(key));
  }

  async #keepInOtherHomes(of: string): Promise<void> {
    const { homes, queries } = this.#parts;
    const { name: home, store } = this.#own;
    if (homes.all(of).every(({ name }) => name === home)) return;
    const places: (readonly [Home, string])[] = [];
    for (const id of await namedIn(store, queries, of)) {
      // A shortened id may not tell its home.
      const found = isLongId(id) ? homes.all(of) : [await homes.find(id).catch(ignoring('NO_VALIDATORS'))];
      for (const one of found)
        if (one !== undefined && one.link === undefined && one.name !== home) places.push([one, id]);
    }
    for (const [other, own] of Map.groupBy(places, ([one]) => one)) {
      const ids = own.map(([, id]) => id);
      this.#start(['keep', of, other.name], () => storeKeeps(other.store, { of, home, ids }));
    }
  }

  async #releaseInOwnHome(of: string): Promise<void> {
    const { name, store } = this.#own;
    if (!this.#parts.homes.all(of).some((one) => one.name === name)) return;
    for (const [home, keeps] of Map.groupBy(await keepsIn(store, of), ([, by]) => by)) {
      if (home === name) continue;
      this.#start(['release', of, home], async () => {
        const named = await this.#namedBy(home, of);
        if (named !== undefined)
          await releaseKeeps(store, { of, home, ids: keeps.map(([id]) => id).filter((id) => !named.has(id)) });
      });
    }
  }

  /** Resolves with the agents that a home waits for: none if it has left the mesh, and undefined if it is not known yet. */
  async #namedBy(name: string, kind: string): Promise<ReadonlySet<string> | undefined> {
    const { homes, queries } = this.#parts;
    if (!homes.hasRoot || homes.isForgotten(name) || homes.isLinked(name)) return new Set();
    const home = homes.all().find((one) => one.name === name);
    return home && namedIn(home.store, queries, kind);
  }
}

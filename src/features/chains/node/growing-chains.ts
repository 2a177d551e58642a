/**
 * Finds the chains of calls that keep growing, from samples of the newest runs.
 *
 * A large chain may be a harmless fan-out. But a chain that is deeper than its number of different actions must be
 * repeating some of them. So health warns of one that is far deeper than that, and has been getting deeper for minutes.
 */

import { keepNewest } from '../../../base/collections/maps.ts';
import { type Finding, warn } from '../../../base/reporting/finding.ts';
import { printable } from '../../../base/reporting/printable.ts';
import { nameOfWorkflow } from '../../../base/reporting/run-names.ts';
import { asWord } from '../../../base/terms.ts';
import type { WorkWatch } from '../../../node/health/work-watch.ts';
import { parseReply, type Store } from '../../../protocols/store/store.ts';
import { accepted } from '../../../work/workflows/journal/refusals.ts';
import { type DeepRun, deepRunsPage } from '../validator/queries.ts';

/** Health warns of a chain only if it has still got deeper this long after it was first seen. */
const growingMs = 120_000;
/** By how much the depth must exceed the number of different actions and workflows. */
const leastRepeats = 6;
/** Health ignores a chain of fewer runs, such as a short, slow conversation between two agents. */
const leastRuns = 50;
/** A chain counts as ended when it has had no new run for this long, and for twice its longest gap between runs. */
const quietMs = 30_000;
/** A chain without a new run for this long is dropped from memory. */
const forgetMs = 900_000;
const maxChains = 2_000;

/** What the samples have shown of one chain. */
interface Growth {
  readonly firstSeenAt: number;
  readonly workflows: Set<string>;
  seenAt: number;
  deepenedAt: number;
  longestGapMs: number;
  depth: number;
  runs: number;
}

const keepsGrowing = (chain: Growth, now: number): boolean =>
  chain.deepenedAt - chain.firstSeenAt >= growingMs &&
  chain.depth - chain.workflows.size >= leastRepeats &&
  Math.max(chain.runs, chain.depth) >= leastRuns &&
  now - chain.seenAt <= Math.max(quietMs, 2 * chain.longestGapMs);

export class GrowingChains implements WorkWatch {
  readonly #store: Pick<Store, 'client' | 'clock'>;
  /** By origin, the least recently seen first. */
  readonly #chains = new Map<string, Growth>();
  #newestRun = 0;

  constructor(store: Pick<Store, 'client' | 'clock'>) {
    this.#store = store;
  }

  /** Samples the runs that have begun since the last look, in this validator's own copy of the state. */
  async look(): Promise<void> {
    const { client, clock } = this.#store;
    const options = { consistency: 'local' } as const;
    const answer = await client.query({ kind: 'journal.deepRuns', after: this.#newestRun }, options);
    const { runs, newest } = parseReply(deepRunsPage, accepted(answer));
    const now = clock.now();
    this.#newestRun = newest;
    for (const [origin, { seenAt }] of this.#chains) if (now - seenAt > forgetMs) this.#chains.delete(origin);
    for (const run of runs) this.#note(run, now);
  }

  #note({ origin, depth, workflow }: DeepRun, now: number): void {
    const chain = this.#chains.get(origin) ?? {
      firstSeenAt: now,
      workflows: new Set(),
      seenAt: now,
      deepenedAt: now,
      longestGapMs: 0,
      depth,
      runs: 0,
    };
    if (depth > chain.depth) chain.deepenedAt = now;
    chain.depth = Math.max(chain.depth, depth);
    chain.longestGapMs = Math.max(chain.longestGapMs, now - chain.seenAt);
    chain.seenAt = now;
    chain.runs += 1;
    chain.workflows.add(workflow);
    keepNewest(this.#chains, origin, chain, maxChains);
  }

  findings(): Finding[] {
    const now = this.#store.clock.now();
    const growing = [...this.#chains].filter(([, chain]) => keepsGrowing(chain, now));
    const [oldest] = growing.sort(([, a], [, b]) => a.firstSeenAt - b.firstSeenAt);
    if (oldest === undefined) return [];
    const [origin, { depth, workflows }] = oldest;
    const through = [...workflows].slice(0, 3).map(nameOfWorkflow).join(', ');
    const others = growing.length > 1 ? `, and so do ${growing.length - 1} more` : '';
    const found = `the chain of run '${origin}' keeps growing (${depth} calls deep, through ${through})${others}`;
    const advice = `See who asks whom with 'quorate workflows tree ${asWord(origin)}'. If it is a loop, stop it with 'quorate workflows cancel --where origin=${asWord(origin)}'.`;
    return [{ ...warn('chains', printable(found), printable(advice)), about: { sort: 'chain', name: origin } }];
  }
}

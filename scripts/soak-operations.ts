/**
 * `npm run soak -- operations --seeds 2000 [--first 1] [--threads 2]`: simulates whole hosts under an operator
 * (test/simulation/operations). Prints the violations of each failing seed, and exits with code 1 if there are any.
 *
 * - `--seeds 1` prints the transcript. `--verbose` adds each operation and what the nodes log.
 * - `--scenario NAME,NAME` or `--scenario all` runs named scenarios instead of drawn ones.
 * - `--commit REF` or `--source CHECKOUT` runs the sources of another version.
 */
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { allocationScenarios } from '../test/simulation/operations/allocations-plan.ts';
import { bookScenarios } from '../test/simulation/operations/books/plan.ts';
import { diskScenarios } from '../test/simulation/operations/disks-plan.ts';
import { haltScenarios } from '../test/simulation/operations/halts-plan.ts';
import { homeScenarios } from '../test/simulation/operations/homes-plan.ts';
import { paymentScenarios } from '../test/simulation/operations/payments-plan.ts';
import { restoreScenarios } from '../test/simulation/operations/restores-plan.ts';
import { scenarios } from '../test/simulation/operations/scenarios.ts';
import { type Job, report, Simulator, sourcesOf } from '../test/simulation/operations/simulator.ts';
import { trialScenarios } from '../test/simulation/operations/trials-plan.ts';
import { yearScenarios } from '../test/simulation/operations/year/plan.ts';

const root = join(import.meta.dirname, '..');
const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '100' },
    first: { type: 'string', default: '1' },
    threads: { type: 'string', default: String(availableParallelism()) },
    scenario: { type: 'string' },
    commit: { type: 'string' },
    source: { type: 'string', default: root },
    verbose: { type: 'boolean', default: false },
  },
});

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

for (const option of ['seeds', 'first', 'threads'] as const) {
  if (!/^[1-9]\d{0,8}$/.test(values[option]))
    refuse(`--${option} must be a positive integer, not '${values[option]}'.`);
}
if (!existsSync(join(values.source, 'src/index.ts')))
  refuse(`--source must be a checkout of Quorate, not '${values.source}'.`);
const known = Object.keys({
  ...scenarios,
  ...diskScenarios,
  ...homeScenarios,
  ...restoreScenarios,
  ...paymentScenarios,
  ...allocationScenarios,
  ...trialScenarios,
  ...haltScenarios,
  ...yearScenarios,
  ...bookScenarios,
});
// Earlier releases have no homes.
const all = values.commit === undefined ? known : Object.keys(scenarios);
const chosen = values.scenario === 'all' ? all : values.scenario?.split(',');
const unknown = chosen?.find((name) => !known.includes(name));
if (unknown !== undefined) refuse(`There is no scenario '${unknown}'. There are: ${known.join(', ')}.`);

const copy = values.commit === undefined ? undefined : sourcesOf(values.commit);
process.on('exit', () => copy?.[Symbol.dispose]());
const checkout = copy?.path ?? values.source;
const seeds = Array.from({ length: Number(values.seeds) }, (_, index) => Number(values.first) + index);
const { verbose } = values;
const jobs: Job[] = (chosen ?? [undefined]).flatMap((scenario) => seeds.map((seed) => ({ seed, scenario, verbose })));
const waiting = jobs.values();
const totals = { failed: 0, virtualMs: 0, events: 0 };
const counts = new Map<string, number>();

async function work(): Promise<void> {
  await using simulator = new Simulator(checkout);
  for (const job of waiting) {
    const outcome = await simulator.run(job);
    const { violations } = outcome;
    totals.virtualMs += outcome.virtualMs;
    totals.events += outcome.events;
    if (violations.length > 0) totals.failed += 1;
    for (const [what, count] of Object.entries(outcome.counts)) counts.set(what, (counts.get(what) ?? 0) + count);
    const title = `${job.scenario ?? 'seed'} ${job.seed}`;
    if (jobs.length === 1) console.log(report(job, outcome));
    else for (const violation of violations) console.log(`${title}: ${violation.split('\n')[0]}`);
  }
}

await Promise.all(Array.from({ length: Math.min(Number(values.threads), jobs.length) }, work));
const { user, system } = process.cpuUsage();
console.log(
  [...counts]
    .toSorted()
    .map(([what, count]) => `${what}: ${count}`)
    .join(', '),
);
console.log(
  `${totals.failed} of ${jobs.length} runs failed. ${process.uptime().toFixed(0)} s, ` +
    `${((user + system) / 1e6 / jobs.length).toFixed(2)} s of processor time a run, ` +
    `${(totals.virtualMs / 1_000).toFixed(0)} s of virtual time, ${totals.events} events.`,
);
process.exit(totals.failed === 0 ? 0 : 1);

/** The share of a year in which three machines serve: what each kind of event costs in virtual time, times its rate. */
import { report, Simulator } from '../../test/simulation/operations/simulator.ts';
import { incidents, probesPerSecond } from '../../test/simulation/operations/year/incidents.ts';

const yearSeconds = 365 * 86_400;

/** Each seed has three events. A rare failure in a daily event weighs most, so those get more seeds. */
const seedsFor = (perYear: number): number => (perYear > 365 ? 4 : 1);

/** Returns the seconds of full outage that would fail as many probes as one such event does. */
async function secondsLost(simulator: Simulator, name: string, seeds: number): Promise<number> {
  let failed = 0;
  let events = 0;
  for (let seed = 1; seed <= seeds; seed++) {
    const job = { scenario: `cost-${name}`, seed };
    const outcome = await simulator.run(job);
    const { violations, counts } = outcome;
    if (violations.length > 0 || !counts['probes'] || !counts['model calls']) throw new Error(report(job, outcome));
    failed += counts['failed probes'] ?? 0;
    events += counts['incidents'] ?? 0;
  }
  return failed / probesPerSecond / events;
}

export async function measureYear(): Promise<Record<string, number>> {
  await using simulator = new Simulator();
  const figures: Record<string, number> = {};
  let yearLostSeconds = 0;
  for (const [name, { perYear }] of Object.entries(incidents)) {
    const seconds = await secondsLost(simulator, name, seedsFor(perYear));
    figures[`${name}LostSeconds`] = seconds;
    yearLostSeconds += perYear * seconds;
  }
  return { ...figures, yearLostSeconds, yearPercent: 100 * (1 - yearLostSeconds / yearSeconds) };
}

/** The simulation of operations can fail: it finds the faults that release bfe389bf is known to have. */
import { afterAll, expect, test } from 'vitest';
import { Simulator, sourcesOf } from '../../simulation/operations/simulator.ts';

const sources = sourcesOf('bfe389bf');
const simulator = new Simulator(sources.path);
afterAll(async () => {
  await simulator[Symbol.asyncDispose]();
  sources[Symbol.dispose]();
});

/** Some faults are races, which not every seed wins. */
const maxSeeds = 25;
/** Where the first seeds lose, the search begins at one that has won. */
const firstSeeds: Readonly<Record<string, number>> = { 'saves-lost-on-redeploy': 10 };

test.each([
  ['first-host-empty-disk', /^tokens: .* after \d+ was granted/],
  ['empty-disk-behind-firewall', /^locks: .* holds the lock while/],
  ['list-reordered', /^identity: .* starts as another node/],
  ['dead-first-host-removed', /^identity: .* starts as another node/],
  ['late-dns', /^liveness: .* knows no validators/],
  ['first-address-announced', /^liveness: .* knows no validators/],
  ['ready-without-validators', /^health: /],
  ['restart-on-full-disk', /^identity: .* in no directory/],
  ['stale-read-after-restart', /^counter: .* read \d+ after/],
  ['stale-map-after-restart', /^register: .* no order/],
  ['step-again-after-restart', /^steps: .* again with token/],
  ['saves-lost-on-redeploy', /^saves: the plain agent lost/],
  ['slow-stop-of-two', /^stop: /],
  ['slow-stop-of-three', /^stop: /],
  ['stopped-in-turn-last-disk-lost', /^liveness: .* sees 0 of 1 validators/],
  ['disks-lost-in-turn', /^tokens: /],
  ['recover-from-backup', /^tasks: .* are lost/],
  ['recover-from-backup', /^workflows: .* is lost/],
])('%s shows %s', async (scenario, fault) => {
  const found: string[] = [];
  const first = firstSeeds[scenario] ?? 1;
  for (let seed = first; seed < first + maxSeeds && !found.some((violation) => fault.test(violation)); seed++) {
    found.push(...(await simulator.run({ scenario, seed })).violations);
  }
  expect(found).toContainEqual(expect.stringMatching(fault));
});

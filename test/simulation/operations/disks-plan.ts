/**
 * One disk loses what it had confirmed. The seed draws which and how, who is away meanwhile, how the hosts end, and in
 * which order they return. The operator then does what health says.
 */
import * as act from './actions.ts';
import { lasting, Stuck, trouble, untilReady, untilRedundant } from './calm.ts';
import type { Deployment, Ending, Host } from './deployment.ts';
import { type HarmName, harms } from './disk-faults.ts';
import { pick, shuffled } from './draws.ts';
import type { Scenario } from './scenarios.ts';
import { type Ledger, ledger } from './workloads/ledger.ts';

/** docs/guide/guarantees.md: a machine that crashes may not have recorded its peers' votes of its last moment. */
const lastMomentMs = { stop: 0, kill: 50, power: 200 };
const dataDir = '/var/lib/quorate/default/node-1';

interface Plot {
  readonly harm: HarmName;
  /** What the host that goes away sees of the bad one, after the copy of that one's disk was taken. */
  readonly seen: 'nothing' | 'votes' | 'a restart';
  /** In which the hosts return. Without one, only the bad host goes down. */
  readonly order: readonly ('bad' | 'intact' | 'away')[] | undefined;
  readonly gapMs: number;
  readonly ending: Ending;
}

const drawEnding = ({ rng }: Deployment): Ending => pick(rng, ['stop', 'kill', 'power']);

function drawPlot(d: Deployment): Plot {
  const { rng } = d;
  const intactLast = [...shuffled(rng, ['bad', 'away'] as const), 'intact'] as const;
  return {
    harm: pick(rng, [...(Object.keys(harms) as HarmName[]), 'the disk is older']),
    seen: pick(rng, ['nothing', 'nothing', 'votes', 'a restart']),
    order: pick(rng, [undefined, shuffled(rng, intactLast), intactLast, intactLast]),
    gapMs: pick(rng, [0, 300, 6_000, 20_000]),
    ending: drawEnding(d),
  };
}

/** Keeps the load up, which slows down while nothing happens. */
async function work(d: Deployment, forMs: number): Promise<void> {
  for (let leftMs = forMs; leftMs > 0; leftMs -= 500) {
    d.load.stir();
    await d.sleep(Math.min(leftMs, 500));
  }
}

const reportsFork = ({ programs }: Host): boolean =>
  programs.some(({ health }) => health?.findings.some(({ found }) => found.includes('confirmed writes may be lost')));

async function play(d: Deployment, change: Partial<Plot>): Promise<void> {
  const { rng, record } = d;
  const book = ledger(record);
  d.load.add('ledger', book);
  const { harm, seen, order, gapMs, ending } = { ...drawPlot(d), ...change };
  const [bad, away, ...intact] = shuffled(rng, d.hosts) as [Host, Host, ...Host[]];
  await act.startAll(d, d.hosts, 100);
  await untilRedundant(d);
  await work(d, 500);
  const goAway = async (): Promise<void> => order && d.end(away, drawEnding(d));
  if (seen === 'nothing') await goAway();
  d.does(`copy the disk of ${bad.name}`);
  const earlier = bad.machine.disk.copy();
  if (seen === 'votes') await work(d, 2_000);
  if (seen === 'a restart') {
    await act.restart(d, bad, pick(rng, ['kill', 'power']), 100);
    await untilRedundant(d);
  }
  if (seen !== 'nothing') await goAway();
  await work(d, 2_000 + rng.below(2_000));
  const endedAt = record.now;
  await act.endAll(d, order === undefined ? [bad] : [bad, ...intact], ending);
  const path = harms[harm]({ disk: bad.machine.disk, earlier, dataDir, rng });
  bad.machine.disk.settle();
  d.does(`on ${bad.name}, ${harm}: ${path}`);
  record.count('bad disks');
  record.count(harm);
  bad.isDamaged = true;
  bad.identities.clear(); // It may have lost its key.
  if (order !== undefined && ending !== 'stop')
    book.excuse('lost in the last moment', endedAt - lastMomentMs[ending], endedAt);
  const harmedAt = record.now;
  const hostsOf = { bad: [bad], away: [away], intact };
  for (const role of order ?? (['bad'] as const)) {
    await act.startAll(d, hostsOf[role]);
    await work(d, gapMs);
  }
  await settle(d, bad);
  const keeper = d.hosts.find(reportsFork);
  if (keeper === undefined) return;
  const isOwnRecordLeft = path !== '/var' && path !== dataDir;
  if (isOwnRecordLeft || seen !== 'nothing' || order?.indexOf('intact') === 0 || d.hosts.length > 3)
    record.violated('votes', `${bad.name} has voted, although a machine that ran knew better`);
  await chooseCopy(d, keeper, book, harmedAt);
}

/** Waits until the mesh is whole, or health asks for a choice. A host that refuses its files gets an empty disk. */
async function settle(d: Deployment, bad: Host): Promise<void> {
  const problem = (): string | undefined => (d.hosts.some(reportsFork) ? undefined : trouble(d));
  const found = await lasting(d, () => (bad.refusals > 0 ? undefined : problem()));
  if (found !== undefined) {
    d.record.violated('liveness', `four minutes after all hosts were back, ${found}`);
    throw new Stuck();
  }
  if (bad.refusals > 0) {
    d.record.count('refused starts');
    await d.end(bad, 'kill');
    d.wipe(bad);
    d.start(bad);
  }
  // Health reports a problem once it has lasted three seconds.
  await d.sleep(5_000);
}

/** Follows the advice of the finding, for either copy. */
async function chooseCopy(d: Deployment, keeper: Host, book: Ledger, harmedAt: number): Promise<void> {
  d.record.count('forks');
  const others = d.hosts.filter((host) => host !== keeper);
  if (d.rng.below(2) === 0) {
    await d.end(keeper, 'stop');
    d.does(`move the folder of the validator away on ${keeper.name}`);
    keeper.machine.disk.name(`${dataDir}/validator`, undefined);
    keeper.machine.disk.settle();
    book.excuse('given up by the operator', 0, harmedAt);
    d.start(keeper);
    return;
  }
  d.record.beginRisk('split');
  await act.endAll(d, d.hosts, 'stop');
  book.excuse('given up by the operator', harmedAt, d.record.now);
  for (const host of others) d.wipe(host);
  await act.recoverInPlace(d, keeper, dataDir);
  d.start(keeper);
  await untilReady(d, [keeper]);
  await act.startAll(d, others);
}

const three = { layout: 'addresses', hosts: [1, 1, 1], busy: 'none', checkpointInterval: 16 } as const;
const intactLast = { order: ['bad', 'away', 'intact'], gapMs: 6_000, seen: 'nothing' } as const;
const scenario = (change: Partial<Plot>, more: Partial<Scenario> = {}): Scenario => ({
  ...three,
  ...more,
  run: (d) => play(d, change),
});

export const diskScenarios: Record<string, Scenario> = {
  'bad-disk': scenario({}),
  'bad-disk-of-four': scenario({}, { hosts: [1, 1, 1, 1] }),
  'log-end-zeroed': scenario(
    { ...intactLast, harm: 'the last blocks of the log read as zeros', ending: 'kill' },
    { checkpointInterval: undefined },
  ),
  'log-folder-lost': scenario({ ...intactLast, harm: 'the folder of the validator is gone' }),
  'older-disk-seen': scenario({ ...intactLast, harm: 'the disk is older', seen: 'a restart' }),
  'older-disk-unseen': scenario({ ...intactLast, harm: 'the disk is older' }),
};

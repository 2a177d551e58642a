/**
 * An encrypted and archived mesh of the last release is upgraded under load, one node at a time. Nothing is lost, nothing
 * has two holders, and the archive restores what was there before and after.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { restoreFromArchive } from '../../src/admin.ts';
import { formats, version } from '../../src/base/version.ts';
import { defineStateMachine } from '../../src/index.ts';
import { defineLedger } from './contents.ts';
import { acknowledgedIn, checkFailures, now, operations, violationsIn } from './history.ts';
import { hosts } from './hosts.ts';
import { lastRelease, releasedPackage } from './releases.ts';
import { RemoteNode } from './remote-node.ts';
import { dateOn, type SlowClock } from './slow-clock.ts';
import { archiveIn, coldBytes, encryptionKey } from './stored.ts';

/** The hosts. `early` is upgraded before the three validators, and `late` after them. */
const names = ['first', 'second', 'third', 'early', 'late'] as const;
type Name = (typeof names)[number];
const validators = names.slice(0, 3);
const pair: readonly Name[] = ['early', 'late'];

/** That of strong ids and of stream writers. */
const longestLeaseMs = 30_000;

async function releasedMesh(clock: SlowClock) {
  const from = await releasedPackage(lastRelease);
  const site = await hosts(names.length, clock);
  const ids = await site.ids();
  const idOf = (name: Name) => ids[names.indexOf(name)] as string;
  const coordination = { validators: validators.map(idOf), changes: 'trust' };
  const archive = archiveIn(site.folder);
  const processes: RemoteNode[] = [];
  const start = (name: Name, release?: string): RemoteNode => {
    const host = names.indexOf(name);
    processes.push(
      site.start(host, release, { name, dataDir: site.dataDirOf(host), coordination, archive, encryptionKey }),
    );
    return processes.at(-1) as RemoteNode;
  };
  const nodes = Object.fromEntries(names.map((name) => [name, start(name, from)])) as Record<Name, RemoteNode>;
  const facts = () => processes.flatMap((one) => one.facts);
  const load = (by: Name) => nodes[by].call('startWorkload', { by, pair });

  /** Waits until every node has had a new answer to each of its operations. */
  async function allProgress(): Promise<void> {
    const since = now();
    const missing = () =>
      names.flatMap((name) =>
        operations
          .filter((operation) => operation !== 'barrier' || pair.includes(name))
          .filter((operation) => !acknowledgedIn(nodes[name].facts, operation).some((answer) => answer.from > since))
          .map((operation) => `${name}: ${operation}`),
      );
    const failures = () => [...checkFailures(facts())];
    await expect.poll(() => (failures().length > 0 ? [] : missing())).toEqual([]);
    expect(failures()).toEqual([]);
  }

  /** Waits for one more stable checkpoint. For that, the validators of both releases must compute the same digest. */
  async function allAgree(): Promise<void> {
    const replicaOf = async (name: Name) => (await nodes[name].call('status')).replica;
    const { executed = 0 } = (await replicaOf('third')) ?? {};
    for (const name of validators)
      await expect.poll(async () => (await replicaOf(name))?.stable).toBeGreaterThan(executed);
    for (const { logged } of processes)
      expect(logged).not.toMatch(/differs from|contradict|malicious|cannot run|has stopped|damaged/);
  }

  async function upgrade(name: Name, end: 'stop' | 'kill'): Promise<void> {
    await nodes[name][end]();
    nodes[name] = start(name);
    await nodes[name].call('hostMail');
    await load(name);
    await Promise.all([allProgress(), allAgree()]);
  }

  /** Starts a node of its own from the archive, as of `at` or of its end. */
  async function restore(at?: number): Promise<RemoteNode> {
    const folder = join(site.folder, `restored-${at ?? 'latest'}`);
    const [dataDir, machines] = [join(folder, 'data'), [defineLedger(defineStateMachine)]];
    const { losses } = await restoreFromArchive(archive.url, dataDir, { at, encryptionKey, machines, full: true });
    expect(losses).toEqual([]);
    // By the real date, the first decisions of a long run would have expired.
    const date = dateOn(clock, Date.now());
    return new RemoteNode({ state: join(folder, 'state'), options: { dataDir, encryptionKey }, now: date });
  }

  return {
    nodes,
    restore,
    idOf,
    facts,
    load,
    allProgress,
    allAgree,
    upgrade,
    [Symbol.asyncDispose]: site[Symbol.asyncDispose],
  };
}

test('a mesh of the last release is upgraded under load, one node at a time', { timeout: 900_000 }, async () => {
  const clock = { since: Date.now(), factor: 3 };
  await using mesh = await releasedMesh(clock);
  const { nodes, idOf } = mesh;
  const waitedFor = async () => (await nodes.first.call('notUpgraded')).sort();
  await Promise.all(names.map((name) => nodes[name].call('hostMail')));
  await nodes.first.call('fillWork');
  await nodes.first.call('openMail', 'old');
  await nodes.second.call('fillRows', 50);
  await nodes.third.call('fillValue', coldBytes);
  const ofOldMesh = await nodes.late.call('openCalls', 'old');
  await nodes.third.call('awaitArchive');
  await Promise.all(names.map(mesh.load));
  const ofOldClient = await nodes.late.call('hold', { tag: 'old', leaseMs: 10_000 });
  await mesh.allProgress();
  const beforeUpgrade = dateOn(clock, Date.now());

  // A new client among old validators.
  await mesh.upgrade('early', 'stop');
  const ofNewClient = await nodes.early.call('hold', { tag: 'new', leaseMs: 10_000 });
  await Promise.all([nodes.early.call('contend', ofOldClient), nodes.late.call('contend', ofNewClient)]);
  const checkHolders = () =>
    Promise.all([nodes.early.call('checkHolder', ofOldClient), nodes.late.call('checkHolder', ofNewClient)]);
  const announced = async (at: Name, of: Name) => (await nodes[at].call('members')).find(({ id }) => id === idOf(of));
  expect(await announced('late', 'early')).toMatchObject({ state: 'alive', version });
  expect(await announced('early', 'late')).toMatchObject({ state: 'alive', version: '0.6.0' });

  await mesh.upgrade('first', 'kill');
  await expect.poll(waitedFor).toEqual([idOf('second'), idOf('third')].sort());
  expect(await announced('first', 'early')).toMatchObject({ formats, commit: expect.stringMatching(/^[0-9a-f]{8}/) });
  await mesh.upgrade('second', 'stop');
  await expect.poll(waitedFor).toEqual([idOf('third')]);
  await checkHolders();
  const ofMixedMesh = await nodes.early.call('openCalls', 'mixed');
  await nodes.early.call('openMail', 'mixed');
  // Validators of both releases must compute the same for a rerun and the end of a round.
  await nodes.early.call('finishMailWhileMixed', 'old');
  await mesh.allAgree();

  // With the last validator, the group moves to the newest format, which that release cannot run.
  await mesh.upgrade('third', 'kill');
  await expect.poll(waitedFor).toEqual([]);
  const leasesOver = pause((longestLeaseMs + 3_000) * clock.factor);
  await expect(nodes.first.call('addValidator', idOf('late'))).rejects.toMatchObject({
    code: 'NOT_PERMITTED',
    message: expect.stringMatching(/earlier release.*Upgrade it first/),
  });
  await nodes.third.call('checkRows', 50);
  await nodes.first.call('checkWork');
  await nodes.first.call('checkValue', coldBytes);
  await Promise.all([nodes.early.call('finishCalls', ofOldMesh), nodes.late.call('finishCalls', ofMixedMesh)]);
  await nodes.late.call('finishMail', 'mixed');
  const afterSwitch = await nodes.late.call('hold', { tag: 'after', leaseMs: 10_000 });
  await nodes.second.call('contend', afterSwitch);
  await leasesOver;

  await Promise.all([checkHolders(), nodes.second.call('checkHolder', afterSwitch)]);
  for (const [tag, holder, contender] of [
    ['old', 'late', 'early'],
    ['new', 'early', 'late'],
    ['after', 'late', 'second'],
  ] as const) {
    await nodes[holder].call('release', tag);
    await nodes[contender].call('inherit', tag);
  }
  await mesh.allProgress();
  await mesh.upgrade('late', 'kill');

  await Promise.all(names.map((name) => nodes[name].call('stopWorkload')));
  const keysOf = (operation: 'task' | 'run' | 'vote') =>
    acknowledgedIn(mesh.facts(), operation).map(({ value }) => String(value));
  const keys = { task: keysOf('task'), run: keysOf('run'), vote: keysOf('vote') };
  const remains = await nodes.late.call('remains', keys);
  expect(violationsIn(mesh.facts(), remains)).toEqual([]);
  await Promise.all(pair.map((name) => nodes[name].stop()));
  await Promise.all(validators.map((name) => nodes[name].stop()));

  await using earlier = await mesh.restore(beforeUpgrade);
  await earlier.call('checkRows', 50);
  await earlier.call('checkValue', coldBytes);
  await earlier.call('checkWork');
  await earlier.call('finishCalls', ofOldMesh);
  await using latest = await mesh.restore();
  await latest.call('serve');
  // Reading the sequence has taken a number.
  expect(await latest.call('remains', keys)).toEqual({ ...remains, sequence: remains.sequence + 1 });
});

/** Real validators that lose their quorum for good. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { backupDataDir, ensureNodeKey, recoverDataDir, restoreDataDir } from '../../src/admin.ts';
import { defineStateMachine, type MeshOptions } from '../../src/index.ts';
import { beside, directory, failure, node } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

const sum = defineStateMachine({
  name: 'sum',
  version: 1,
  initial: () => 0,
  apply: (state: number, by: number) => ({ state: state + by, result: state + by }),
});

/** Three named validators. Each of them has every command that is acknowledged while `c` is stopped. */
async function threeValidators(more: MeshOptions['coordination'] = {}) {
  const root = await directory();
  const dirs = ['a', 'b', 'c'].map((name) => join(root, name)) as [string, string, string];
  const coordination = { validators: await Promise.all(dirs.map(ensureNodeKey)), timeoutMs: 120_000, ...more };
  const a = await node({ dataDir: dirs[0], coordination });
  const b = await beside([a], { dataDir: dirs[1], coordination });
  return { root, dirs, coordination, a, b };
}

it('continues from one backup, with rising tokens, also for the other hosts and for a second time', async () => {
  const { root, dirs, coordination, a, b } = await threeValidators();
  // Past a checkpoint.
  for (let count = 0; count < 140; count++) await a.coordination.counter('n').add(1);
  await a.coordination.tasks('jobs').add({ key: 'one', input: 7 });
  const [ofA, ofB] = [join(root, 'a.backup'), join(root, 'b.backup')];
  await Promise.all([backupDataDir(dirs[0], ofA), backupDataDir(dirs[1], ofB)]);
  await a.coordination.counter('n').add(1_000);
  let { token } = await a.coordination.lock('after the backup');
  await Promise.all([a.stop(), b.stop()]);

  for (const round of [1, 2]) {
    const [dataDir, other] = [join(root, `recovered-${round}`), join(root, `restored-${round}`)];
    const recovered = await recoverDataDir(dataDir, { backup: ofB });
    expect(recovered).toMatchObject({ mesh: 'default', zone: undefined });
    expect(Math.abs(Date.now() - recovered.asOf)).toBeLessThan(3_600_000);
    // Its options still name the founders.
    await using first = await node({ dataDir, coordination });
    expect(first.coordination.validators.list()).toMatchObject({ group: recovered.group, validators: [recovered.id] });
    await restoreDataDir(ofA, other, { validator: 'new' });
    await using second = await beside([first], { dataDir: other });
    await pollUntil(() => second.status().coordination.group === recovered.group);
    await first.coordination.validators.add(second.id);
    await pollUntil(() => second.status().coordination.present.length === 2);
    expect(await second.coordination.counter('n').add(1, { timeoutMs: 120_000 })).toBe(141);
    expect((await second.coordination.tasks('jobs').take())?.input).toBe(7);
    const lock = await second.coordination.lock('after the backup');
    expect(lock.token).toBeGreaterThan(token);
    token = lock.token;
    await lock.release();
  }
});

it('continues from a surviving disk, with the commands of state machines', async () => {
  const { dirs, coordination, a, b } = await threeValidators({ machines: [sum] });
  const c = await beside([a], { dataDir: dirs[2], coordination });
  await c.coordination.stateMachine(sum).ready();
  await c.coordination.stateMachine(sum).submit(40);
  await c.stop();
  await a.coordination.stateMachine(sum).submit(1);
  await failure(recoverDataDir(dirs[1]), 'DATA_DIR_LOCKED');
  await Promise.all([a.stop(), b.stop()]);

  expect((await failure(recoverDataDir(dirs[1]), 'STATE_MACHINE_MISSING')).message).toContain('--load');
  expect(await ensureNodeKey(dirs[1])).toBe(b.id);
  const { id } = await recoverDataDir(dirs[1], { machines: [sum] });
  const again = await node({ dataDir: dirs[1], coordination });
  expect([again.id, await again.coordination.stateMachine(sum).submit(1)]).toEqual([id, 42]);
});

it('leaves a validator that has more than the backup where it is, until it is asked', async () => {
  const { root, dirs, coordination, a, b } = await threeValidators();
  await a.coordination.counter('n').add(1);
  await backupDataDir(dirs[0], join(root, 'backup'));
  await a.coordination.counter('n').add(10);
  await Promise.all([a.stop(), b.stop()]);
  const { group } = await recoverDataDir(join(root, 'new'), { backup: join(root, 'backup') });
  const recovered = await node({ dataDir: join(root, 'new') });
  const survivor = await beside([recovered], { dataDir: dirs[1] });
  await failure(survivor.coordination.counter('n').add(1), 'REJECTED');
  await survivor.stop();

  const named = await beside([recovered], { dataDir: dirs[1], coordination });
  await pollUntil(() => named.status().coordination.rival !== undefined);
  await named.coordination.validators.follow(group);
  expect(await named.coordination.counter('n').add(1)).toBe(2);
});

it('refuses what it cannot recover from, and changes nothing', async () => {
  const { root, dirs, a } = await threeValidators();
  const client = await beside([a], { dataDir: join(root, 'client') });
  await client.coordination.counter('n').add(1);
  await client.stop();
  const backup = join(root, 'backup');
  await backupDataDir(dirs[0], backup);
  expect((await failure(recoverDataDir(join(root, 'client')), 'INVALID_ARGUMENT')).message).toContain(
    'not a validator',
  );
  await failure(recoverDataDir(join(root, 'client'), { backup }), 'DATA_DIR_UNUSABLE');
  expect(await ensureNodeKey(join(root, 'client'))).toBe(client.id);
  await failure(recoverDataDir(join(root, 'typo')), 'DATA_DIR_UNUSABLE');
  expect(existsSync(join(root, 'typo'))).toBe(false);
  const joined = join(root, 'joined', 'node-1');
  await ensureNodeKey(joined);
  for (const near of [root, join(root, 'node-1')]) {
    expect((await failure(recoverDataDir(near), 'DATA_DIR_UNUSABLE')).message).toContain(joined);
  }

  await a.stop();
  using _ = vi.spyOn(Date, 'now').mockReturnValue(0);
  expect((await failure(recoverDataDir(dirs[0]), 'INVALID_ARGUMENT')).message).toContain('clock');
});

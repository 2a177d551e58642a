/** Agents of real nodes go on with their last save, although the node that stopped last does not come back. */
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ensureNodeKey, recoverDataDir } from '../../src/admin.ts';
import { add, hostCounters } from './counters.ts';
import { beside, directory, meet, node } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

it('the first process of a machine has the saves of the process that stopped last', async () => {
  vi.stubEnv('QUORATE_STATE_DIR', await directory());
  onTestFinished(() => void vi.unstubAllEnvs());
  const [first, second] = [hostCounters(await node()), await node()];
  // Only the second process has the save that is made while it stops.
  hostCounters(second, { savesAtEnd: true });
  await meet(first, second);
  expect(await add(first)).toBe(1);
  await first.stop();
  const last = await add(second);
  await second.stop();
  const again = hostCounters(await node());
  expect(again.id).toBe(first.id);
  expect(await add(again)).toBe(last + 2);
});

it('a recovered node runs agents, and so does a survivor that waited for a lost host', async () => {
  const root = await directory();
  const dirs = ['a', 'b', 'c'].map((name) => join(root, name)) as [string, string, string];
  const coordination = { validators: await Promise.all(dirs.map(ensureNodeKey)) };
  const a = await node({ dataDir: dirs[0], coordination });
  const [b, lost] = [
    await beside([a], { dataDir: dirs[1], coordination }),
    await beside([a], { dataDir: dirs[2], coordination }),
  ];
  await meet(a, b, lost);
  expect(await add(hostCounters(b))).toBe(1);
  await a.coordination.counter('n').add(1, { timeoutMs: 120_000 });
  await pollUntil(() => a.agents.list().length === 1);
  for (const each of [b, a, lost]) await each.stop();

  await recoverDataDir(dirs[0]);
  const survivor = hostCounters(await node({ dataDir: dirs[1], coordination }));
  expect(survivor.agents.list()).toMatchObject([{ state: 'waiting', error: expect.stringContaining('heard from') }]);
  await beside([survivor], { dataDir: dirs[0], coordination });
  expect(await add(survivor)).toBe(2);
});

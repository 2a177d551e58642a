/** What the last release has counted of budgets and strict rates is kept by an upgrade, and its hosts go on using them. */
import { expect, it } from 'vitest';
import type { Mesh } from '../../src/index.ts';
import { addressOf, directory, meet, node } from '../mesh/mesh-nodes.ts';
import { released } from './released-mesh.ts';

const budgetOf = (mesh: Mesh) => mesh.infrastructure.rateLimiter({ id: 'b', total: 100, per: 'month', strict: true });
const rateOf = (mesh: Mesh) =>
  mesh.infrastructure.rateLimiter({ id: 'r', requestsPerSecond: 0.001, burst: 10, strict: true });
const totalOf = async (mesh: Mesh) => (await mesh.infrastructure.limits()).find(({ id }) => id === 'b')?.total;
const limited = { code: 'RATE_LIMITED' };

it('keeps what was spent, reserved and taken', async () => {
  const options = { dataDir: await directory(), coordination: { validators: ['self' as const] } };
  const before = await released(options);
  const host = await released({ bootstrap: [addressOf(before)] });
  await budgetOf(host).acquire({ key: 'ada', tokens: 70, timeoutMs: 30_000 });
  await budgetOf(host).acquire({ tokens: 30 });
  const running = await budgetOf(host).reserve({ tokens: 50 });
  await rateOf(before).acquire({ key: 'ada', tokens: 9 });
  await before.stop();

  const after = await node({ ...options, bootstrap: [addressOf(host)] });
  await meet(host, after);
  const stored = async () => (await after.coordination.storage()).largest.map(({ name }) => name);
  await expect.poll(stored).toEqual(expect.arrayContaining(['b', 'r']));
  await expect.poll(() => totalOf(after)).toMatchObject({ spent: 30, reserved: 50 });
  for (const mesh of [after, host]) {
    await budgetOf(mesh).acquire({ key: 'ada', tokens: 15, timeoutMs: 30_000 });
    await expect(rateOf(mesh).acquire({ key: 'ada', tokens: 2 })).rejects.toMatchObject(limited);
  }
  await expect(budgetOf(host).acquire({ key: 'ada' })).rejects.toMatchObject(limited);
  running.settle(10);
  await expect.poll(() => totalOf(after)).toMatchObject({ spent: 40, reserved: 0 });
  expect((await host.coordination.storage()).level).toBe('ok');
});

/** What 0.4.0 has counted of budgets and strict rates is kept when they become rows. */
import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { directory, node } from '../../mesh/mesh-nodes.ts';
import { released } from '../released-mesh.ts';

const budgetOf = (mesh: Mesh) => mesh.infrastructure.rateLimiter({ id: 'b', total: 100, per: 'month', strict: true });
const rateOf = (mesh: Mesh) =>
  mesh.infrastructure.rateLimiter({ id: 'r', requestsPerSecond: 0.001, burst: 10, strict: true });
const limited = { code: 'RATE_LIMITED' };

it('keeps what was spent and taken', async () => {
  const options = { dataDir: await directory(), coordination: { validators: ['self' as const] } };
  const before = await released(options, 'da49738e');
  await budgetOf(before).acquire({ key: 'ada', tokens: 70, timeoutMs: 30_000 });
  await rateOf(before).acquire({ key: 'ada', tokens: 9 });
  await before.stop();

  const after = await node(options);
  await expect(rateOf(after).acquire({ key: 'ada', tokens: 2 })).rejects.toMatchObject(limited);
  await budgetOf(after).acquire({ key: 'ada', tokens: 30, timeoutMs: 30_000 });
  await expect(budgetOf(after).acquire({ key: 'ada' })).rejects.toMatchObject(limited);
});

/** An agent whose handlers hang is passed over by the whole mesh, until they answer again. */
import { expect, it } from 'vitest';
import type { Mesh } from '../../src/node/mesh.ts';
import { beside, meet, node } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

it('sends calls by capability to others while an agent hangs, and to it again when it answers', async () => {
  const first = await node();
  const [second, caller] = [await beside([first]), await beside([first])];
  await meet(first, second, caller);
  const release = Promise.withResolvers<string>();
  first.setAgentLimits('hangs', { concurrency: 1 });
  let runs = 0;
  const handler = (): Promise<string> => {
    runs += 1;
    return release.promise;
  };
  const registration = await first.registry.register('hangs', handler, { capabilities: ['work'] });
  const healthAt = (mesh: Mesh): string | undefined => mesh.registry.lookup('hangs')?.health;
  await pollUntil(() => healthAt(caller) === 'healthy');
  // On a busy machine the first call may end before it gets there.
  while (runs === 0) await expect(caller.call({ capabilities: 'work' }, 1, { timeoutMs: 200 })).rejects.toThrow();
  await second.registry.register('answers', () => 'answered', { capabilities: ['work'] });
  await pollUntil(() => healthAt(caller) === 'degraded' && caller.registry.lookup('answers') !== undefined);
  // What its owner says of it meanwhile does not hide it.
  await registration.update({ health: 'healthy', version: '2' });
  await pollUntil(() => caller.registry.lookup('hangs')?.version === '2');
  const calls = Array.from({ length: 50 }, () => caller.call({ capabilities: 'work' }, 1, { timeoutMs: 30_000 }));
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['answered']));
  release.resolve('late');
  await pollUntil(() => healthAt(caller) === 'healthy');
  expect(await caller.call('hangs', 1, { timeoutMs: 30_000 })).toBe('late');
});

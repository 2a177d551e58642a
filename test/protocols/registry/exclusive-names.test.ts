/** What the validators granted is given back when its registration ends, however it does. */
import { expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { HybridClock } from '../../../src/base/runtime/hlc.ts';
import type { ExclusiveNames } from '../../../src/protocols/registry/exclusive-names.ts';
import { LocalRegistry } from '../../../src/protocols/registry/local-registry.ts';
import { rethrow } from './harness.ts';

const strong = { consistency: 'strong' } as const;

function registryWithNames(): { readonly registry: LocalRegistry; readonly granted: Set<string> } {
  const granted = new Set<string>();
  const names: ExclusiveNames = {
    claim: async (id) => {
      granted.add(id);
      return { token: 1, proof: new Uint8Array(1), signal: new AbortController().signal };
    },
    release: async (id) => {
      await undefined;
      granted.delete(id);
    },
    verify: () => true,
  };
  const registry = new LocalRegistry({
    self: createIdentity().id,
    zone: 'test',
    hlc: new HybridClock(() => 1_000),
    rng: seededRng(1),
    maxAgents: 10,
    names: () => names,
    onListenerError: rethrow,
  });
  return { registry, granted };
}

it('by unregistering alone or in a batch, and not by what is undone', async () => {
  const { registry, granted } = registryWithNames();
  for (const id of ['a', 'b', 'c', 'd']) await registry.register(id, () => 1, { capabilities: [] }, strong);
  await registry.register('plain', () => 1, { capabilities: [] });
  const a = registry.lookup('a');
  expect(a?.strong?.token).toBe(1);
  const unregister = (id: string) => ({ op: 'unregister', id }) as const;
  expect((await registry.batch([unregister('a'), unregister('plain')])).status).toBe('complete');
  expect([...granted]).toEqual(['b', 'c', 'd']);
  const undone = await registry.batch([unregister('b'), unregister('nobody')], { onError: 'rollback' });
  expect(undone.status).toBe('rolledBack');
  expect([...granted]).toEqual(['b', 'c', 'd']);
  await registry.batch([unregister('b')], { onError: 'rollback' });
  await registry.batch([unregister('c'), unregister('nobody'), unregister('d')], { onError: 'stop' });
  expect([...granted]).toEqual(['d']);
});

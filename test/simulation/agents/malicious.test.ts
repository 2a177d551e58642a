/** A member that writes the entries of agents by hand. */
import { expect, it, vi } from 'vitest';
import { SpecStore } from '../../../src/agents/supervised/specs/spec-store.ts';
import { msToStamp } from '../../../src/base/runtime/hlc.ts';
import type { CallContext, Mesh } from '../../../src/index.ts';
import { FeedEntries } from '../../../src/protocols/sharing/feed-entries.ts';
import { simulateMesh } from '../../../src/testing.ts';

/** Starts the agent `acme` on the host. Returns the entries of the liar, and the present stamp. */
async function prepare(host: Mesh, liar: Mesh) {
  using set = vi.spyOn(FeedEntries.prototype, 'set');
  liar.agents.define('other', () => () => undefined);
  const entries = set.mock.contexts[0] as FeedEntries;
  host.agents.define('account', () => () => 'here');
  await host.agents.start('account', { id: 'acme' });
  const [, spec] = set.mock.calls.findLast(([key]) => key === 'agent acme') ?? [];
  return { entries, at: (spec as { readonly at: number }).at };
}

it.each(['avoid a node', 'name their host'])('the work for agents that %s is not quadratic', async (sort) => {
  await using mesh = await simulateMesh({ nodes: 2, seed: 1 });
  const [host, liar] = mesh.nodes;
  const { entries, at } = await prepare(host, liar);
  const spec = sort === 'avoid a node' ? { host: liar.id, avoid: [liar.id] } : { host: host.id };
  const count = 300;
  using newest = vi.spyOn(SpecStore.prototype, 'newest');
  for (let n = 0; n < count; n++) entries.set(`agent ${n}`, { kind: 'account', at, born: at, term: 256, ...spec });
  await mesh.advance(1_000);
  expect(host.registry.count({ kind: 'account' })).toBe(count + 1);
  expect(newest.mock.calls.length / count).toBeLessThan(100);
});

it.each([
  ['the highest term', (at: number) => ({ at, born: at, term: 2 ** 52 })],
  ['a high term', (at: number) => ({ at, born: at, term: at })],
  ['an ending in the future', (at: number) => ({ at: at + msToStamp(3_600_000), term: 2 ** 51, ending: 'stopped' })],
])('an agent can be stopped and started after a spec with %s', async (_, forged) => {
  await using mesh = await simulateMesh({ nodes: 2, seed: 1 });
  const [host, liar] = mesh.nodes;
  const { entries, at } = await prepare(host, liar);
  entries.set('agent acme', { kind: 'account', ...forged(at) });
  await mesh.advance(1_000);
  await host.agents.stop('acme');
  await host.agents.start('account', { id: 'acme' });
  expect(await host.call('acme', null)).toBe('here');
});

it.each([
  ['a stamp years ahead', (at: number) => ({ at: at + 2 ** 50, born: at, term: 2 ** 52 })],
  [
    'many failures',
    (at: number, host: string) => ({ at, born: at, term: 2 ** 25, aside: 2 ** 52, failures: 99, host }),
  ],
])('an agent can be stopped, started and moved after a spec with %s', async (_, forged) => {
  await using mesh = await simulateMesh({ nodes: 3, seed: 1 });
  const [host, other, liar] = mesh.nodes;
  const { entries, at } = await prepare(host, liar);
  other.agents.define('account', () => () => 'there');
  entries.set('agent acme', { kind: 'account', ...forged(at, host.id) });
  await mesh.advance(1_000);
  mesh.crash(liar);
  await mesh.advance(60_000);
  await other.agents.stop('acme');
  await mesh.advance(1_000);
  expect(host.registry.lookup('acme')).toBeUndefined();
  await other.agents.start('account', { id: 'acme', timeoutMs: 9_000 });
  for (const { id } of [host, other, host]) {
    await other.agents.move('acme', { to: id });
    await mesh.advance(1_000);
  }
  expect(await other.call('acme', null)).toBe('here');
});

it('a kind with very long rules has no host', async () => {
  await using mesh = await simulateMesh({ nodes: 2, seed: 1 });
  const [host, liar] = mesh.nodes;
  const { entries } = await prepare(host, liar);
  for (const length of [32, 33]) {
    const names = Array.from({ length }, (_, n) => `r${n}`);
    const requires = Object.fromEntries(names.map((name) => [name, 0]));
    for (const rules of [{ near: names }, { apart: names }, { requires }]) {
      entries.set('kind other', { isLeaving: false, isMeasured: false, rules });
      await mesh.advance(1_000);
      expect(host.agents.plan('other')[0]?.node).toBe(length === 32 ? liar.id : undefined);
    }
  }
});

it('a cast that follows its agent does not come in the name of the former host', async () => {
  await using mesh = await simulateMesh({ nodes: 3, seed: 1 });
  const [former, next, liar] = mesh.nodes;
  const callers: string[] = [];
  const handler = async (_: unknown, { callerNode }: CallContext): Promise<void> => {
    callers.push(callerNode);
    await mesh.advance(2_000);
  };
  former.agents.define('account', () => handler);
  await former.agents.start('account', { id: 'acme' });
  next.agents.define('account', () => handler);
  await mesh.advance(1_000);
  await liar.cast('acme', 'keeps it busy');
  const moved = liar.agents.move('acme', { to: next.id });
  await mesh.advance(1_000);
  await liar.cast('acme', 'waits in the mailbox');
  await moved;
  await mesh.advance(5_000);
  expect(callers).toEqual([liar.id, `via ${former.id}`]);
});

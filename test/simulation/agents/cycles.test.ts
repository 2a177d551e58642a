/** Calls that wait for each other, between agents on two nodes. */
import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

it('a cycle of actions fails and is named, one of queries is logged, and a slow chain is left alone', async () => {
  const logged: string[] = [];
  const [quiet, log] = [() => {}, (text: string) => void logged.push(text)];
  const logger = { debug: quiet, info: quiet, warn: log, error: log };
  await using sim = await simulateMesh({ nodes: [{ logger }, { logger }], validators: 1 });
  const [a, b] = sim.nodes.map((mesh, at) => {
    const relay = async (method: string, [kind, ...rest]: string[]): Promise<unknown> =>
      kind === undefined ? sim.advance(3_000) : mesh.agents.get(kind, '1')[method]?.(rest, { timeoutMs: 5_000 });
    const kind = defineAgent({
      name: at ? 'b' : 'a',
      actions: { ask: ({ flow }, path: string[]) => flow.step('relay', () => relay('ask', path)) },
      queries: { plain: (_, path: string[]) => relay('plain', path) },
    });
    return mesh.agents.host(kind, { idleMs: 9_000, concurrency: 1 }).get('1');
  });
  await sim.advance(2_000);
  await Promise.all([a?.ask(['b']), b?.plain(['a'])]);
  const began = sim.now;
  await expect(a?.ask(['b', 'a'])).rejects.toThrow('cycle: b/1 → a/1.ask → b/1.ask');
  await expect(a?.ask(['a'])).rejects.toThrow('cycle: a/1 → a/1.ask');
  expect(sim.now - began).toBeLessThan(1_000);
  expect([await sim.nodes[0].workflows.list({ open: true }), logged]).toEqual([[], []]);
  await expect(a?.plain(['b', 'a'])).rejects.toThrow('No answer');
  expect(logged).toEqual([expect.stringContaining('cycle: b/1 → a/1.plain → b/1.plain')]);
});

it.each([
  ['result', 'a/1 → a/1.end'],
  ['plain', 'a/1 → a/2.relay → a/1.end'],
  ['child', 'a/1 → a/1.end'],
])('a cycle through a %s fails, and the same way to another agent does not', async (way, cycle) => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [mesh, worker] = sim.nodes;
  const get = (key: string, on = mesh) => on.agents.get('a', key) as unknown as ReturnType<typeof ends.get>;
  const kind = defineAgent({
    name: 'a',
    actions: {
      end: ({ flow }) => flow.sleep(3_000).then(() => 'ended'),
      ask({ flow }, key: string): Promise<string> {
        if (way === 'child') return flow.child('relay', key);
        return flow.step(way, async () =>
          way === 'plain' ? get('2').relay(key) : (await get(key).end.start()).result(),
        );
      },
    },
    queries: { relay: (_, key: string): Promise<string> => get(key).end() },
  });
  const ends = mesh.agents.host(kind, { idleMs: 9_000, concurrency: 8 });
  worker.workflows.define('relay', (flow, key: string) => flow.step('call', () => get(key, worker).end()));
  await sim.advance(2_000);
  expect(await get('1').ask('3')).toBe('ended');
  const began = sim.now;
  await expect(get('1').ask('1')).rejects.toThrow(`cycle: ${cycle}.`);
  expect(sim.now - began).toBeLessThan(1_000);
  expect(await mesh.workflows.list({ open: true })).toEqual([]);
});

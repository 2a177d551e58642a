/** Code that runs in a client has no dry run. So it gets one real try at each stuck run, whenever that got stuck. */
import { expect, it } from 'vitest';
import { describeThrown } from '../../../src/base/thrown.ts';
import { ServingSession } from '../../../src/control/serving/session.ts';
import { Worker } from '../../../src/control/serving/worker.ts';
import type { Mesh } from '../../../src/index.ts';
import { probing } from './probe.ts';

const shelf = { type: 'kind', name: 'shelf', idleMs: 86_400_000, methods: { take: { durable: true } } } as const;

/** Serves a shelf that takes only these items. It judges each once `mayAnswer` has resolved. */
async function serve(mesh: Mesh, items: string[], mayAnswer?: Promise<void>) {
  const worker = new Worker(undefined, []);
  const session = new ServingSession(mesh, worker);
  const tried: string[] = [];
  worker.send = async (message) => {
    const { type, id, input } = message as { type: string; id: number; input: string };
    if (type !== 'run') return;
    tried.push(input);
    await mayAnswer;
    const end = items.includes(input) ? { value: input } : { error: describeThrown(new Error('no')), misfit: true };
    session.receive([{ type: 'turn', id, calls: [{ type: 'end', ...end }] }]);
  };
  await session.serve([shelf]);
  return { tried, drain: () => session.receive([{ type: 'drain' }]) };
}

async function shop(nodes: number) {
  const scene = await probing({ nodes });
  const { sim, mesh, agent } = scene;
  return {
    ...scene,
    async order(item: string) {
      await agent(item, ({ send }) => send('shelf', 'all')['take']?.(item)).run();
      await sim.advance(5_000);
    },
    async statesAfter(ms: number) {
      await sim.advance(ms);
      return (await mesh.workflows.list({ agent: 'shelf/all' })).map(({ state }) => state);
    },
  };
}

it('a message that old code refuses goes on in new code that another node has served all along', async () => {
  await using scene = await shop(2);
  const { sim, mesh, host, order, statesAfter } = scene;
  await serve(host, ['tea']);
  await order('tea');
  const fixed = await serve(mesh, ['tea', 'rum']);
  await sim.advance(5_000);
  await order('rum');
  expect(await statesAfter(5_000)).toEqual(['done', 'done']);
  expect(fixed.tried).toEqual(['rum']);
});

it('a message goes on in the client that stays, if another refuses it just as that one leaves', async () => {
  await using scene = await shop(1);
  const { sim, host, order, statesAfter } = scene;
  const slow = Promise.withResolvers<void>();
  const old = await serve(host, ['tea'], slow.promise);
  await order('rum');
  const fixed = await serve(host, ['tea', 'rum']);
  await sim.advance(1_000);
  sim.slowDisk(host, 100);
  old.drain();
  slow.resolve();
  expect(await statesAfter(5_000)).toEqual(['done']);
  expect(fixed.tried).toEqual(['rum']);
});

it.each([1, 3])('a message that fits nowhere is tried once by each of %i hosts, and then rests', async (count) => {
  await using scene = await shop(count + 1);
  const { sim, order, statesAfter } = scene;
  const hosts = await Promise.all(sim.nodes.slice(1).map((node) => serve(node, ['tea'])));
  await sim.advance(5_000);
  await order('rum');
  expect(await statesAfter(720_000)).toEqual(['stuck']);
  expect(hosts.map(({ tried }) => tried)).toEqual(Array(count).fill(['rum']));
});

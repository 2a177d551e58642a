/** An action gets the result of a step before it is stored. Each step returns something new, so a lost result shows. */
import { expect, it, vi } from 'vitest';
import { FencedStore } from '../../../src/agents/shared/states/fenced-store.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import { type ActionContext, defineAgent, type Flow, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { count } from '../round-trips/count.ts';
import { costly, seeds } from '../seeds.ts';

type Context = ActionContext<{ kept: unknown[] }>;
const agentWith = <Result>(run: (context: Context, n: number) => Promise<Result>) =>
  defineAgent({
    name: 'agent',
    state: { kept: [] as unknown[] },
    actions: { run },
    queries: { kept: ({ state }) => state.kept },
  });

it.each(seeds(costly(3)))('others hear only of results that the history keeps, seed %i', async (seed) => {
  await using mesh = await simulateMesh({ nodes: 3, validators: 1, seed });
  const [first, ...hosts] = mesh.nodes;
  const told: number[] = [];
  const hear = (_: unknown, id: number): number => told.push(id);
  const listener = first.agents.host(defineAgent({ name: 'listener', actions: { hear } })).get('a');
  first.workflows.define('hears', hear);
  // These go through a node that stays connected, so only their wait for the journal holds them back.
  const effects: ((flow: Flow, id: number) => unknown)[] = [
    () => undefined,
    (flow, id) => flow.step('tell', () => told.push(id)),
    (flow, id) => flow.child('hears', id),
    (_, id) => first.workflows.start('hears', id),
    (_, id) => listener.hear.start(id, { idempotencyKey: `${id}` }),
    (_, id) =>
      first.streams
        .get('ids')
        .append(id)
        .then(() => told.push(id)),
    (_, id) =>
      first.coordination
        .counter('ids')
        .add(id)
        .then(() => told.push(id)),
  ];
  const attempts = effects.map(() => 0);
  let ids = 0;
  const on = (node: Mesh) =>
    agentWith(async ({ flow, state }, n) => {
      const id = await flow.step('draw', () => {
        attempts[n] = (attempts[n] ?? 0) + 1;
        const cut = () =>
          mesh.partition(
            [node],
            mesh.nodes.filter((other) => other !== node),
          );
        if (attempts[n] === 1) void ((n + seed) % 3 === 0 ? mesh.advance(1 + (seed % 7)).then(cut) : cut());
        return ++ids;
      });
      await effects[n]?.(flow, id);
      state.kept.push(id);
      return id;
    });
  for (const node of hosts) node.agents.host(on(node));
  const agent = first.agents.get(on(first), 'a');
  const results: number[] = [];
  for (const n of effects.keys()) {
    await mesh.advance(10_000);
    const run = await agent.run.start(n);
    results.push(await run.result());
    expect((await run.steps())[0]?.result).toBe(results[n]);
    await mesh.advance(100);
    mesh.heal();
  }
  await mesh.advance(10_000);
  expect([await agent.kept(), [...new Set(told)]]).toEqual([results, results.slice(1)]);
  expect(Math.max(...attempts)).toBe(2);
});

it('an action whose code ends two processes runs the step before it twice', async () => {
  await using mesh = await simulateMesh({ nodes: 4, validators: 1 });
  const [first, ...hosts] = mesh.nodes;
  let [steps, crashes] = [0, 0];
  for (const node of hosts) {
    const code = async (flow: Flow): Promise<void> => {
      await flow.step('count', () => ++steps);
      if (crashes++ < 2) await new Promise(() => mesh.crash(node));
    };
    node.agents.host(agentWith(({ flow }) => code(flow)));
  }
  await mesh.advance(2_000);
  await (
    await first.agents
      .get(
        agentWith(async () => 0),
        'a',
      )
      .run.start(0)
  ).result();
  expect([steps, crashes]).toEqual([2, 3]);
});

async function hosted<Result>(action: (context: Context, host: Mesh) => Promise<Result>) {
  const mesh = await simulateMesh({ nodes: 2, validators: 1, latency: 1 });
  const [, host] = mesh.nodes;
  const agent = host.agents.host(agentWith((context) => action(context, host))).get('a');
  await agent.kept();
  return { mesh, agent, [Symbol.asyncDispose]: () => mesh[Symbol.asyncDispose]() };
}

it.each(['hangs', 'finds no room for its state'])('the result is stored at once if the code then %s', async (how) => {
  await using all = await hosted(async ({ flow, state }) => {
    state.kept.push(await flow.step('one', () => 1));
    if (how === 'hangs') await new Promise(() => undefined);
  });
  using _ = vi
    .spyOn(FencedStore.prototype, 'write')
    .mockRejectedValue(new QuorateError('LIMIT_EXCEEDED', 'No room.', { what: 'storage' }));
  const run = await all.agent.run.start(0);
  await all.mesh.advance(20);
  expect([await run.steps(), await all.agent.kept()]).toMatchObject([[{ state: 'done', result: 1 }], []]);
});

it('the result does not wait for the upload of a large state', async () => {
  await using all = await hosted(async ({ flow, state }) =>
    state.kept.push('x'.repeat(await flow.step('size', () => 100_000))),
  );
  expect((await count(() => all.agent.run(0))).commands).toMatchObject({ 'journal.append': 1, 'states.write': 1 });
});

it('a cancellation that overtakes the last step keeps its result, and drops the state', async () => {
  await using all = await hosted(async ({ flow, state }, host) => {
    state.kept.push(await flow.step('cancel', () => void host.workflows.get(flow.id).cancel()));
  });
  const run = await all.agent.run.start(0);
  await expect(run.result()).rejects.toMatchObject({ data: { state: 'cancelled' } });
  expect([await run.steps(), await all.agent.kept()]).toMatchObject([[{ state: 'done' }], []]);
});

it('the end does not overtake a child that is not awaited', async () => {
  await using all = await hosted(
    async ({ flow }) => void flow.child('echo', await flow.step('one', () => 1), { id: 'child' }),
  );
  const [{ workflows }] = all.mesh.nodes;
  workflows.define('echo', (_, n: number) => n);
  await all.agent.run(0);
  expect(await workflows.get('child').result()).toBe(1);
});

it('an agent with an open writer gets a result only when it is stored', async () => {
  await using all = await hosted(async ({ flow, streams }, host) => {
    await flow.step('open', async () => void (await streams.get('out').open()));
    return host.workflows.get(flow.id).steps();
  });
  expect(await all.agent.run(0)).toMatchObject([{ state: 'done' }]);
});

it('a start that would not wait for the journal is refused outside of a step', async () => {
  await using all = await hosted((_, host) => host.call('agent/b', 0, { method: 'run.start', idempotencyKey: 'k' }));
  await expect(all.agent.run(0)).rejects.toMatchObject({ cause: { data: { reason: 'outside-of-step' } } });
});

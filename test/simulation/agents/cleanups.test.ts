/** `onDelete` in a mesh. The contract has the homes and Python. */
import { expect, it, vi } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { type DeleteContext, defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { half, seeds } from '../seeds.ts';

const minute = 60_000;
const state = { sandbox: '', notes: [] as string[] };
type OnDelete = (context: DeleteContext<typeof state>) => unknown;

const coderWith = (onDelete: OnDelete | undefined, options: object = {}) =>
  defineAgent({
    name: 'coder',
    idleMs: 1_000,
    state,
    actions: {
      open({ state }, sandbox: string) {
        state.sandbox = sandbox;
      },
      note: ({ state }, text: string) => state.notes.push(text),
      touch: () => undefined,
      quit: ({ flow, agents, id }) => flow.step('quit', () => agents.delete(id)),
    },
    queries: { sandbox: ({ state }) => state.sandbox },
    ...(onDelete && { onDelete }),
    ...options,
  });

/** `mesh` is the validator, and hosts nothing. */
async function workshop(options: object = {}) {
  const logger = { ...quiet, error: vi.fn() };
  const sim = (await simulateMesh({ nodes: [{ logger: quiet }, { logger }], validators: 1 })) as SimulatedMesh<
    readonly [Mesh, Mesh]
  >;
  const [mesh, host] = sim.nodes;
  const ended: string[] = [];
  const provider = { end: (_: DeleteContext<typeof state>): unknown => undefined };
  const coder = coderWith(async (context) => {
    await context.flow.step('end', () => provider.end(context));
    await context.flow.step('note', () => ended.push(`${context.key}:${context.state.sandbox}`));
  }, options);
  return {
    ...{ sim, mesh, host, coder, provider, logger },
    hosted: host.agents.host(coder),
    get: (key: string) => mesh.agents.get(coder, key),
    cleanups: () => mesh.workflows.list({ workflow: 'coder.$onDelete' }),
    async endedAfter(ms: number): Promise<string[]> {
      await sim.advance(ms);
      return ended.splice(0).sort();
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}

it('gives up a step that hangs, and logs that', async () => {
  await using shop = await workshop();
  shop.provider.end = () => new Promise(() => {});
  await shop.get('ada').open('box');
  await shop.mesh.agents.delete('coder/ada');
  await shop.sim.advance(11 * minute);
  expect(await shop.cleanups()).toMatchObject([{ state: 'failed' }]);
  expect(shop.logger.error).toHaveBeenCalledOnce();
});

const fail = (): never => {
  throw new Error('The provider is down.');
};

it('runs once for each way in which an agent ends, awake or asleep, and then keeps nothing', async () => {
  await using scene = await workshop({ deleteAfterIdleMs: 20_000 });
  const { mesh, get, endedAfter, cleanups, logger } = scene;
  for (const key of ['asleep', 'all/1', 'selected', 'idle']) await get(key).open('old');
  await get('ada').open('old', { subject: 'ada' });
  await endedAfter(3_000);
  for (const key of ['awake', 'all/2', 'self']) await get(key).open('new');
  await get('stateless').touch();
  await get('read').sandbox();

  for (const key of ['asleep', 'awake', 'awake', 'stateless', 'read', 'unknown'])
    await mesh.agents.delete(`coder/${key}`);
  expect(await endedAfter(500)).toEqual(['asleep:old', 'awake:new', 'stateless:']);
  await mesh.agents.deleteAll('coder', { prefix: 'all/' });
  expect(await endedAfter(500)).toEqual(['all/1:old', 'all/2:new']);
  await get('self').quit.start();
  expect(await endedAfter(500)).toEqual(['self:new']);
  await mesh.agents.select({ id: 'coder/selected' }).delete();
  expect(await endedAfter(500)).toEqual(['selected:old']);
  expect(await mesh.access.erase('ada')).toMatchObject({ kept: [] });
  expect(await endedAfter(0)).toEqual(['ada:old']);
  expect((await cleanups()).filter(({ id }) => id.includes('ada'))).toEqual([]);
  expect(await endedAfter(30_000)).toEqual(['idle:old']);

  expect(await endedAfter(2 * minute)).toEqual([]);
  expect(await mesh.workflows.list()).not.toContainEqual(expect.objectContaining({ workflow: 'coder.$onDelete' }));
  await expect(mesh.workflows.start('coder.$onDelete')).rejects.toThrow(/only the deletion of an agent/);
  expect(logger.error).not.toHaveBeenCalled();
});

it.each([100, 10_000, 200_000])(
  'gets a state of %i bytes with its latest changes, as new code reads it',
  async (size) => {
    await using scene = await workshop();
    const { sim, mesh, host, get, hosted } = scene;
    const notes = ['x'.repeat(size), 'a', 'y'.repeat(size / 5), 'b'];
    for (const text of notes) await get('ada').note(text);
    await hosted[Symbol.asyncDispose]();
    await mesh.agents.delete('coder/ada');
    await sim.advance(3 * minute);

    const seen = vi.fn();
    const migrate = (old: typeof state) => ({ ...old, sandbox: 'migrated' });
    host.agents.host(
      coderWith(({ flow, state }) => flow.step('see', () => void seen(state)), { stateVersion: 2, migrate }),
    );
    await sim.advance(5_000);
    expect(seen.mock.calls).toEqual([[{ sandbox: 'migrated', notes }]]);
  },
);

it('leaves the next agent with its key alone, and is not ended by the deletion of that', async () => {
  await using scene = await workshop();
  const { mesh, get, provider, endedAfter } = scene;
  const slow = Promise.withResolvers<void>();
  provider.end = () => slow.promise;
  await get('ada').open('first');
  await mesh.agents.delete('coder/ada');
  expect(await get('ada').sandbox()).toBe('');
  await get('ada').open('second');
  await mesh.agents.delete('coder/ada');
  await get('ada').open('third');
  slow.resolve();
  expect(await endedAfter(500)).toEqual(['ada:first', 'ada:second']);
  expect(await get('ada').sandbox()).toBe('third');
});

it('waits for a host, which health says, and stops with a deploy that removes it', async () => {
  await using scene = await workshop();
  const { sim, mesh, host, coder, get, hosted, endedAfter, cleanups } = scene;
  await get('ada').open('box');
  await get('stateless').touch();
  await hosted[Symbol.asyncDispose]();
  const stranger = await sim.add({ logger: quiet });
  for (const key of ['ada', 'stateless']) expect(await stranger.agents.delete(`coder/${key}`)).toBe(true);
  await sim.advance(2 * minute);
  expect(JSON.stringify(mesh.health())).toMatch(/run 'coder\/ada\/onDelete-\d+' and 1 more cannot go on/);
  host.agents.host(coder);
  expect(await endedAfter(2 * minute)).toEqual(['ada:box', 'stateless:']);

  await get('bo').open('box');
  host.agents.host(coderWith(undefined), { replace: true });
  await sim.advance(5_000);
  await mesh.agents.delete('coder/bo');
  expect(await cleanups()).toEqual([]);
});

it('logs a failure, and keeps the state for a rerun until its user is erased', async () => {
  await using scene = await workshop();
  const { mesh, get, provider, endedAfter, cleanups, logger } = scene;
  provider.end = fail;
  for (const key of ['ada/1', 'bo/1']) await get(key).open('box');
  expect(await mesh.agents.deleteAll('coder')).toBe(2);
  expect(await endedAfter(2 * minute)).toEqual([]);
  expect(String(logger.error.mock.calls)).toMatch(
    /onDelete in run 'coder\/ada\/1\/onDelete-\d+'.*The provider is down/s,
  );

  const [bo, ada] = await cleanups();
  await expect((await mesh.workflows.get(ada!.id).rerun()).result()).rejects.toThrow(/is down/);
  await expect(mesh.workflows.get(ada!.id).rerun({ id: 'elsewhere' })).rejects.toThrow(/must begin with/);
  expect(await mesh.access.erase('ada')).toEqual({ erased: 2, kept: [] });
  expect(await cleanups()).toMatchObject([{ id: bo!.id, state: 'failed' }]);
  provider.end = () => undefined;
  await mesh.workflows.get(bo!.id).rerun({ from: 1 });
  expect(await endedAfter(500)).toEqual(['bo/1:box']);
});

it.each(half(['hangs', 'has no host']))(
  'is reported by an erasure if it %s, and deleted after an hour',
  async (trouble) => {
    await using scene = await workshop();
    const { sim, mesh, get, provider, hosted, cleanups } = scene;
    provider.end = () => new Promise(() => undefined);
    await get('ada').open('box', { subject: 'ada' });
    if (trouble === 'has no host') await hosted[Symbol.asyncDispose]();
    await mesh.access.ban('ada');
    const { kept } = await mesh.access.erase('ada');
    expect(kept).toEqual([{ type: 'run', name: expect.stringMatching(/^coder\/ada\/onDelete-/), reason: 'open' }]);
    expect(await mesh.agents.inspect('coder/ada')).toBeUndefined();
    await sim.advance(59 * minute);
    expect(await cleanups()).toHaveLength(1);
    await sim.advance(minute);
    expect(await cleanups()).toEqual([]);
  },
);

it.each(seeds(6))(
  'tells another agent of each deleted sandbox once, through crashes and deploys (seed %i)',
  async (seed) => {
    const rng = seededRng(seed);
    const errors = vi.fn();
    const nodes = Array.from({ length: 4 }, () => ({ logger: { ...quiet, error: errors } }));
    await using sim = await simulateMesh({ seed, nodes, validators: 4 });
    const ledger = defineAgent({
      name: 'ledger',
      state: { ended: [] as string[] },
      actions: { add: ({ state }, sandbox: string) => state.ended.push(sandbox) },
      queries: { ended: ({ state }) => state.ended },
    });
    const coder = coderWith(async ({ flow, state }) => {
      await flow.step('stop', () => undefined);
      await flow.sleep(1_500);
      await flow.call(ledger, 'main').add(state.sandbox);
    });
    const deploy = (node: Mesh): Mesh => {
      node.agents.host(ledger);
      node.agents.host(coder);
      return node;
    };
    const [mesh, ...others] = sim.nodes as [Mesh, ...Mesh[]];
    const hosts = others.map(deploy);
    const opened: string[] = [];
    for (let round = 0; round < 8; round++) {
      for (const key of ['ada', 'bo', 'cy']) {
        opened.push(`${key} ${round}`);
        await mesh.agents.get(coder, key).open(`${key} ${round}`, { timeoutMs: 2 * minute });
      }
      await sim.advance(rng.below(2_000));
      if (rng.below(2) === 0) await mesh.agents.deleteAll('coder');
      else for (const key of ['ada', 'bo', 'cy']) await mesh.agents.delete(`coder/${key}`);
      await sim.advance(rng.below(2) * rng.below(1_600) + rng.below(30));
      const at = rng.below(hosts.length);
      if (rng.below(3) === 0) await hosts[at]!.stop();
      else sim.crash(hosts[at]!);
      hosts[at] = deploy(await sim.restart(hosts[at]!));
    }
    await sim.advance(minute);
    expect((await mesh.agents.get(ledger, 'main').ended()).toSorted()).toEqual(opened.sort());
    expect(await mesh.workflows.list({ open: true })).toEqual([]);
    expect(errors.mock.calls).toEqual([]);
  },
);

import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { type AgentContext, type AgentKindOptions, defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { costly, seeds } from '../seeds.ts';

interface Instance {
  readonly id: string;
  readonly node: Mesh;
  readonly signal: AbortSignal;
  /** Resolves with whether the save was acknowledged. */
  add(line: string): Promise<boolean>;
}

/** Diaries, with a checker: every run must begin with all lines that any run has had acknowledged. */
async function diaries(nodes: number, seed: number, options: AgentKindOptions<string[]> = { consistency: 'strong' }) {
  const mesh = (await simulateMesh({ nodes, seed })) as SimulatedMesh;
  const acknowledged = new Map<string, string[]>();
  const instances: Instance[] = [];
  const lost: string[] = [];
  const define = (node: Mesh, given = options) =>
    node.agents.define(
      'diary',
      ({ id, state: lines = [], save, signal }: AgentContext<string[]>) => {
        const known = acknowledged.get(id) ?? [];
        acknowledged.set(id, known);
        lost.push(...known.filter((line) => !lines.includes(line)));
        const add = async (line: string) => {
          lines.push(line);
          const isSaved = await save(lines).then(
            () => true,
            () => false,
          );
          if (isSaved) known.push(line);
          return isSaved;
        };
        instances.push({ id, node, signal, add });
        return { add, read: () => lines };
      },
      given,
    );
  const kinds = mesh.nodes.map((node) => define(node));
  await mesh.advance(2_000);
  const start = async (id = 'ada') => {
    await (mesh.nodes[0] as Mesh).agents.start('diary', { id });
    return instances.at(-1) as Instance;
  };
  const read = (node: Mesh, id = 'ada') => node.call<string[]>(id, null, { method: 'read', timeoutMs: 120_000 });
  const beside = ({ node }: Instance) => mesh.nodes.find((other) => other !== node) as Mesh;
  return { mesh, acknowledged, instances, lost, define, kinds, start, read, beside };
}

it('an instance that is cut off acknowledges no save', async () => {
  const { mesh, start, read, beside, instances } = await diaries(4, 1);
  await using _ = mesh;
  const first = await start();
  await first.add('before');
  mesh.partition([first.node]);
  const saves = [];
  for (let count = 0; count < 13; count++) {
    saves.push(first.add(`cut off ${count}`));
    await mesh.advance(1_000);
  }
  expect([await Promise.all(saves), first.signal.aborted]).toEqual([Array(13).fill(false), true]);
  await mesh.advance(25_000);
  expect(await instances.at(-1)?.add('after')).toBe(true);
  mesh.heal();
  await mesh.advance(10_000);
  expect(await read(beside(first))).toEqual(['before', 'after']);
});

it('an instance that was paused does not save beside its successor', async () => {
  const { mesh, start, read, beside, instances } = await diaries(4, 1);
  await using _ = mesh;
  const first = await start();
  await first.add('before');
  mesh.pause(first.node);
  await mesh.advance(40_000);
  expect(await instances.at(-1)?.add('successor')).toBe(true);
  const late = first.add('late');
  mesh.resume(first.node);
  expect(await late).toBe(false);
  await mesh.advance(10_000);
  expect(await read(beside(first))).toEqual(['before', 'successor']);
});

it('the agents and names of a killed process are free within two seconds', async () => {
  const { mesh, start, read, beside } = await diaries(4, 1);
  await using _ = mesh;
  const first = await start();
  const large = 'x'.repeat(100_000);
  await first.add(large);
  await first.node.registry.register('billing', () => 1, {}, { consistency: 'strong' });
  const killedAt = mesh.now;
  mesh.crash(first.node);
  await mesh.advance(500);
  expect(await read(beside(first))).toEqual([large]);
  await beside(first).registry.register('billing', () => 2, {}, { consistency: 'strong' });
  expect(mesh.now - killedAt).toBeLessThan(2_000);
});

it('a kind keeps its states when a deploy changes its consistency, there and back', async () => {
  const { mesh, start, read, instances, define, kinds, lost } = await diaries(4, 1, { consistency: 'eventual' });
  await using _ = mesh;
  await (await start()).add('first');
  for (const consistency of [undefined, 'eventual', 'strong'] as const) {
    for (const [index, node] of mesh.nodes.entries()) {
      await kinds[index]?.[Symbol.asyncDispose]();
      kinds[index] = define(node, consistency === undefined ? {} : { consistency });
      await mesh.advance(2_000);
      expect(await instances.at(-1)?.add(`${consistency} ${instances.length} ${index}`)).toBe(true);
    }
  }
  expect([(await read(mesh.nodes[0] as Mesh)).length, lost]).toEqual([13, []]);
});

it('an eventual instance on the larger side does not displace the saves of a strong one', async () => {
  const merge = (one: string[] | undefined, other: string[]) => [...new Set([...(one ?? []), ...other])];
  const mesh = await simulateMesh({ nodes: 3, seed: 1, validators: 1 });
  await using _ = mesh;
  const [validator, b, c] = mesh.nodes;
  const diary = ({ state: lines = [], save }: AgentContext<string[]>) => ({
    add: (line: string) => {
      lines.push(line);
      return save(lines);
    },
    read: () => lines,
  });
  const kind = b.agents.define('diary', diary, { merge });
  const ada = await b.agents.start<ReturnType<typeof diary>>('diary', { id: 'ada' });
  await ada.add('shared');
  validator.agents.define('diary', diary, { consistency: 'strong', merge });
  await mesh.advance(2_000);
  mesh.partition([validator], [b, c]);
  await mesh.advance(20_000);
  await validator.ref<ReturnType<typeof diary>>('ada').add('strong');
  await ada.add('eventual');
  mesh.heal();
  await mesh.advance(40_000);
  expect(await ada.read()).toEqual(['shared', 'strong', 'eventual']);
  await kind[Symbol.asyncDispose]();
  expect(await ada.read()).toEqual(['shared', 'strong', 'eventual']);
});

it('a definition merges what its kind has saved beyond a partition while it was eventual', async () => {
  type Diary = { lines: string[] };
  await using mesh = await simulateMesh({ nodes: 3, seed: 1, validators: 1 });
  const [validator, b, c] = mesh.nodes;
  const diary = ({ state = { lines: [] }, save }: AgentContext<Diary>) => ({
    add(line: string) {
      state.lines.push(line);
      return save(state);
    },
  });
  const eventual = b.agents.define('diary', diary, { consistency: 'eventual' });
  await eventual.get('ada').add('shared');
  const definition = defineAgent({
    name: 'diary',
    state: { lines: [] } as Diary,
    merge: (one, other) => ({ lines: [...new Set([...(one?.lines ?? []), ...other.lines])] }),
    actions: { add: ({ state }, line: string) => void state.lines.push(line) },
    queries: { read: ({ state }) => state.lines },
  });
  const ada = validator.agents.host(definition).get('ada');
  await mesh.advance(2_000);
  mesh.partition([validator], [b, c]);
  await mesh.advance(20_000);
  await ada.add('durable');
  await b.ref<ReturnType<typeof diary>>('diary/ada').add('eventual');
  // So only the definition can merge.
  await eventual[Symbol.asyncDispose]();
  mesh.heal();
  await mesh.advance(40_000);
  expect(await ada.read()).toEqual(['shared', 'durable', 'eventual']);
});

it.each(seeds(costly(4)))(
  'seed %i: no acknowledged save is lost in kills, pauses, partitions and moves',
  async (seed) => {
    const { mesh, start, read, instances, define, acknowledged, lost } = await diaries(4, seed);
    await using _ = mesh;
    const rng = seededRng(seed);
    const ids = ['ada', 'bob', 'eve'];
    for (const id of ids) await start(id);
    let lines = 0;
    // Instances that have been replaced go on saving too.
    const work = async (ms: number) => {
      for (const until = mesh.now + ms; mesh.now < until; await mesh.advance(rng.below(1_500))) {
        const instance = instances[Math.max(0, instances.length - 1 - rng.below(6))];
        void instance?.add(`line ${++lines} `.padEnd(rng.below(30) === 0 ? 20_000 : 0, '.'));
      }
    };
    for (let round = 0; round < 6; round++) {
      const [victim, other] = [rng.below(4), rng.below(4)].map((index) => mesh.nodes[index]) as [Mesh, Mesh];
      const faultMs = [500, 8_000, 35_000][rng.below(3)] as number;
      const fault = (seed + round) % 4;
      for (const instance of instances.slice(-3)) void instance.add(`line ${++lines}`);
      await mesh.advance(rng.below(10));
      if (fault === 0) mesh.crash(victim);
      else if (fault === 1) mesh.pause(victim);
      else if (fault === 2) mesh.partition([...new Set([victim, other])]);
      else await victim.agents.move(ids[round % 3] as string).catch(() => undefined);
      await work(faultMs);
      if (fault === 0) define(await mesh.restart(victim));
      else if (fault === 1) mesh.resume(victim);
      else mesh.heal();
      await work(5_000);
    }
    await mesh.advance(35_000);
    for (const id of ids)
      expect(await read(mesh.nodes[0] as Mesh, id)).toEqual(expect.arrayContaining(acknowledged.get(id) ?? []));
    expect(lost).toEqual([]);
    expect([[...acknowledged.values()].flat().length > 20, instances.length > ids.length]).toEqual([true, true]);
  },
);

describe('without the option', () => {
  it.each(['before', 'after'])('a host that is cut off %s the first save confirms nothing', async (when) => {
    const { mesh, instances, lost, start } = await diaries(3, 1, {});
    await using _ = mesh;
    await start();
    const first = instances[0] as Instance;
    if (when === 'after') expect(await first.add('early')).toBe(true);
    mesh.partition([first.node]);
    expect(await first.add('aside')).toBe(false);
    await mesh.advance(60_000);
    const other = mesh.nodes.find((node) => node !== first.node) as Mesh;
    expect(await other.call('ada', 'during', { method: 'add' })).toBe(true);
    mesh.heal();
    await mesh.advance(60_000);
    const lines = await first.node.call('ada', null, { method: 'read' });
    expect([lines, lost]).toEqual([when === 'after' ? ['early', 'during'] : ['during'], []]);
  });

  it('a first save survives a crash at once, a move and a stop', async () => {
    const { mesh, instances, lost, start } = await diaries(4, 1, {});
    await using _ = mesh;
    for (const how of ['move', 'stop', 'crash']) {
      await start(how);
      const { node, add } = instances.at(-1) as Instance;
      const other = mesh.nodes.find((one) => one !== node) as Mesh;
      expect(await Promise.all([add('one'), add('two')])).toEqual([true, true]);
      if (how === 'crash') mesh.crash(node);
      else await other.agents[how as 'move' | 'stop'](how);
      if (how === 'stop') await start(how);
      await mesh.advance(40_000);
      expect(await other.call(how, null, { method: 'read' })).toEqual(['one', 'two']);
    }
    expect(lost).toEqual([]);
  });

  it('an agent needs no quorum until it saves, and then says how to do without', async () => {
    await using mesh = await simulateMesh({ nodes: 2, validators: 1, seed: 1 });
    const [validator, host] = mesh.nodes as [Mesh, Mesh];
    const notes = host.agents.define('note', ({ save }: AgentContext<string>) => ({
      put: (text: string) => save(text).catch((error: Error) => error.message),
      ping: () => 'here',
    }));
    mesh.crash(validator);
    await mesh.advance(30_000);
    const note = await notes.start({ id: 'a' });
    expect(await note.ping()).toBe('here');
    expect(await note.put('lost')).toContain("consistency: 'eventual'");
    await mesh.restart(validator);
    await mesh.advance(30_000);
    expect(await note.put('kept')).toBeUndefined();
  });
});

it("at a site, the site's own validators keep the saves", async () => {
  const device = { zone: 'shop', link: { grant: {} } };
  await using mesh = await simulateMesh({ nodes: [{}, device, device, device], seed: 1 });
  const [hub, ...tills] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
  for (const { agents } of tills) {
    agents.define('tickets', ({ state: last = 0, save }: AgentContext<number>) => async () => {
      const next = ++last;
      await save(next);
      return next;
    });
  }
  await mesh.advance(30_000);
  mesh.crash(hub);
  const next = (node: Mesh) => node.call('desk', null, { timeoutMs: 15_000 }).catch(() => 'refused');
  await tills[0].agents.start('tickets', { id: 'desk' });
  expect(await next(tills[0])).toBe(1);
  const host = tills.find(({ id }) => id === tills[0].registry.lookup('desk')?.node) as Mesh;
  const other = tills.find((till) => till !== host) as Mesh;
  mesh.partition([host]);
  await mesh.advance(60_000);
  expect([await next(host), await next(other)]).toEqual(['refused', 2]);
  mesh.heal();
  await mesh.advance(30_000);
  expect(await next(host)).toBe(3);
  expect(await other.agents.delete('desk')).toBe(true);
  await other.agents.start('tickets', { id: 'desk' });
  expect(await next(other)).toBe(1);
});

// biome-ignore-all lint/suspicious/noExplicitAny: the values are of every type
/** The same values along every path, in one process and in a simulated cluster. */
import { deepStrictEqual } from 'node:assert/strict';
import * as fc from 'fast-check';
import * as v from 'valibot';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createMesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { quiet } from '../mesh/mesh-nodes.ts';
import { costly, seeds } from '../simulation/seeds.ts';
import { Answer, usersValue } from '../values.ts';

/** `here` sends and reads, and `there` does the work. */
const modes = {
  'one process': async () => {
    const mesh = await createMesh({ logger: quiet });
    onTestFinished(() => mesh.stop());
    return { here: mesh, there: mesh, settle: async () => undefined };
  },
  'a cluster': async () => {
    const mesh = await simulateMesh({ nodes: 2, seed: 1 });
    onTestFinished(() => mesh[Symbol.asyncDispose]());
    return { here: mesh.nodes[0], there: mesh.nodes[1], settle: () => mesh.advance(2_000) };
  },
};

/** Each path returns what has arrived. Code on `there` sends `given` itself, and says what it has got in `got`. */
async function pathsIn(mode: keyof typeof modes) {
  const { here, there, settle } = await modes[mode]();
  let given: any;
  let got = Promise.withResolvers<any>();
  let count = 0;
  const note = (value: unknown) => void got.resolve([value]);
  const noted = async (send: () => Promise<unknown>) => {
    got = Promise.withResolvers();
    await send();
    return (await got.promise)[0];
  };
  await there.registry.register('agent', {
    note,
    reply: () => given,
    async *items() {
      yield given;
    },
  });
  there.workflows.define('step', async (flow) => note(await flow.step('make', () => given)));
  there.workflows.define('input', async (_, input) => note(input));
  there.workflows.define('result', async () => given);
  there.workflows.define('signal', async (flow) => note(await flow.event('go')));
  there.workflows.define('parent', async (flow) => flow.child('input', given));
  for (const consistency of ['eventual', 'strong'] as const) {
    const agent = ({ input, state, save }: any) => ({
      keep: () => save(given),
      state: () => note(state),
      input: () => note(input),
    });
    there.agents.define(consistency, agent, { consistency });
  }
  await settle();
  const run = async (name: string, input?: unknown) =>
    (await here.workflows.start(name, input, { id: `run ${count++}` })).result();
  const saved = async (kind: string) => {
    const id = `agent-${count++}`;
    await (await here.agents.start<Record<'keep' | 'state' | 'input', () => void>>(kind, { id })).keep();
    await here.agents.stop(id);
    return noted(async () =>
      (await here.agents.start<Record<'keep' | 'state' | 'input', () => void>>(kind, { id })).state(),
    );
  };
  const taken = async (input: unknown) => {
    const key = await here.coordination.tasks('work').add({ input, key: `task ${count++}` } as never);
    return { key, task: (await there.coordination.tasks<any, any>('work').take())! };
  };
  const paths: Record<string, () => Promise<any>> = {
    call: () => noted(() => here.call('agent', given, { method: 'note' })),
    cast: () => noted(() => here.cast('agent', given, { method: 'note' })),
    reply: () => here.call('agent', 0, { method: 'reply' }),
    'keyed reply': async () => {
      const options = { method: 'reply', idempotencyKey: `key ${count++}` };
      await here.call('agent', 0, options);
      return here.call('agent', 0, options);
    },
    stream: async () => (await Array.fromAsync(here.stream('agent', 0, { method: 'items' })))[0],
    step: () => noted(() => run('step')),
    'run input': () => noted(() => run('input', given)),
    'child input': () => noted(() => run('parent')),
    'run result': () => run('result'),
    signal: () => noted(async () => (await here.workflows.start('signal')).signal('go', given)),
    'task input': async () => {
      const { task } = await taken(given);
      await task.finish();
      return task.input;
    },
    'task result': async () => {
      const { key, task } = await taken(0);
      await task.finish(given);
      return here.coordination.tasks('work').result(key);
    },
    map: async () => {
      await here.coordination.map('map').set('key', given);
      return (await there.coordination.map('map').get('key'))?.value;
    },
    'agent input': () =>
      noted(async () =>
        (await here.agents.start<Record<'keep' | 'state' | 'input', () => void>>('eventual', { input: given })).input(),
      ),
    'eventual save': () => saved('eventual'),
    'strong save': () => saved('strong'),
    'durable stream': async () => {
      const name = `stream ${count++}`;
      await here.streams.get(name).pipeFrom([given] as never);
      return (await Array.fromAsync(there.streams.get(name).items()))[0]?.value;
    },
  };
  const along = Object.entries(paths).map(([name, path]) => ({
    name,
    send(value: unknown) {
      given = value;
      return path();
    },
  }));
  return { here, there, along };
}

const json = (value: unknown) =>
  JSON.stringify(value, (_, part) => (part instanceof Map ? [...part] : typeof part === 'bigint' ? `${part}n` : part));

const nested = (levels: number): unknown => (levels === 0 ? 1n : [nested(levels - 1)]);

describe.each(Object.keys(modes) as (keyof typeof modes)[])('in %s', (mode) => {
  it.each(seeds(costly(5)))('values arrive as they were sent (seed %i)', async (seed) => {
    const { along } = await pathsIn(mode);
    const odd = [
      { zebra: 1, a: { yy: -0, x: Number.NaN, gone: undefined }, 10: 'ten', 2: new Map([[2, 0]]).set(1, 0) },
      JSON.parse('{"z": "cut \\ud83d", "__proto__": {"admin": true}, "\\udc00": 1}'),
      nested(56),
    ];
    const small = usersValue.filter((value) => (json(value)?.length ?? 0) < 2_000);
    for (const value of [...odd, ...(await fc.sample(fc.tuple(small, small, small), { seed, numRuns: 3 }))]) {
      for (const { name, send } of along) {
        const arrived = await send(value);
        deepStrictEqual({ [name]: arrived }, { [name]: value });
        expect(json(arrived), name).toBe(json(value));
      }
    }
    expect(({} as { admin?: boolean }).admin).toBeUndefined();
  });

  it('getters, errors and holes arrive alike', async () => {
    const { along } = await pathsIn(mode);
    const error = Object.assign(new TypeError('no', { cause: new Error('why') }), { status: 404 });
    for (const { name, send } of along) {
      // What has arrived is sent on.
      const answer = await send(await send(new Answer('hello')));
      expect([answer.text, answer.last.text, json(answer)], name).toEqual([
        'hello',
        'hello',
        json(new Answer('hello')),
      ]);
      expect(() => answer.output, name).toThrow(RangeError);
      expect(() => answer.tags, name).toThrow('tags is a Set');
      const arrived = await send({ error, holes: Array(2) });
      expect(arrived.error, name).toBeInstanceOf(TypeError);
      expect(arrived.error, name).toMatchObject({ message: 'no', status: 404, cause: { message: 'why' } });
      deepStrictEqual(arrived.holes, [undefined, undefined]);
    }
  });

  it('what cannot arrive is refused, with its path', async () => {
    const { along } = await pathsIn(mode);
    const refused = [
      [{ steps: [{ response: { body: new Set() } }] }, 'steps[0].response.body is a Set'],
      [{ 'a b': new Map([['f', () => 1]]) }, '["a b"].get("f") is a function'],
      [nested(64), 'nests deeper than 64 levels'],
    ] as const;
    for (const { name, send } of along) {
      for (const [value, text] of refused) await expect(send(value), name).rejects.toThrow(text);
    }
  });

  it('inputs that differ only in the order of keys are the same', async () => {
    const { here, there } = await pathsIn(mode);
    for (const text of ['a', 'cut \ud83d', 'long'.repeat(10_000)]) {
      const [first, again, other] = [
        { text, b: { y: 1, x: 2 } },
        { b: { x: 2, y: 1 }, text },
        { text, b: { y: 2, x: 1 } },
      ];
      const id = `id ${text.length}`;
      const adders = [
        (mesh: typeof here, input: any) => mesh.coordination.tasks('same').add({ key: id, input }),
        (mesh: typeof here, input: any) => mesh.workflows.start('signal', input, { id }),
      ];
      for (const add of adders) {
        await add(here, first);
        await add(there, again);
        await expect(add(there, other)).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
      }
      expect(json((await there.coordination.tasks('same').get(id))?.input)).toBe(json(first));
      const set = (input: any) => here.schedules.set(id, { everyMs: 86_400_000, queue: 'ticks', input });
      expect([await set(first), await set(again), await set(other)]).toEqual(['created', 'unchanged', 'changed']);
    }
  });

  it('variables keep the order of keys', async () => {
    const { here, there, settle } = await modes[mode]();
    const options = { schema: v.record(v.string(), v.number()), default: {} };
    const [written, read] = [here, there].map((mesh) => mesh.variables.composite('v', options));
    await written!.set({ z: 1, a: 2 });
    await settle();
    expect(json(read!.value)).toBe('{"z":1,"a":2}');
  });

  it('400 embeddings of 1,536 numbers arrive', { tags: ['large'] }, async () => {
    const { along } = await pathsIn(mode);
    const embeddings = Array.from({ length: 400 }, (_, row) =>
      Array.from({ length: 1_536 }, (_, at) => Math.sin(row + at)),
    );
    for (const { name, send } of along) {
      if (name !== 'agent input') deepStrictEqual(await send(embeddings), embeddings, name);
    }
  });
});

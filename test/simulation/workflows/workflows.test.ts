/** Runs of workflows whose owners are killed, cut off and stopped: each effect once, and a history that tells what happened. */
import { describe, expect, it } from 'vitest';
import type { Flow, Mesh, WorkflowRun } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { costly, seeds } from '../seeds.ts';

const numbers = (count: number): number[] => [...Array(count).keys()];

async function until(mesh: SimulatedMesh, isSo: () => boolean | Promise<boolean>): Promise<void> {
  for (let waited = 0; !(await isSo()); waited += 100) {
    if (waited > 600_000) throw new Error(`Not so after ten minutes: ${isSo}`);
    await mesh.advance(100);
  }
}

/** What steps change: it takes each key once, and refuses those who are not the owner any more. */
class Sink {
  readonly effects = new Map<string, number>();
  refused = 0;
  #highest = 0;

  write({ key, token }: { readonly key: string; readonly token: number }): void {
    if (token < this.#highest) {
      this.refused += 1;
      throw new Error('late');
    }
    this.#highest = token;
    this.effects.set(key, (this.effects.get(key) ?? 0) + (this.effects.has(key) ? 0 : 1));
  }
}

const ownerOf = async (mesh: SimulatedMesh, run: WorkflowRun): Promise<Mesh | undefined> => {
  const { node } = await run.status();
  return mesh.nodes.find(({ id }) => id === node);
};

describe.each(seeds(costly(2)))('seed %i', (seed) => {
  it('200 steps whose owner is killed three times', async () => {
    await using mesh = await simulateMesh({ nodes: 7, seed });
    const sink = new Sink();
    let begun = 0;
    const code = async (flow: Flow): Promise<number> => {
      let sum = 0;
      for (const step of numbers(200)) {
        sum += await flow.step(`step ${step}`, async (context) => {
          begun += 1;
          await mesh.advance(20);
          sink.write(context);
          return step;
        });
      }
      return sum;
    };
    const define = (node: Mesh) => node.workflows.define('long', code);
    for (const node of mesh.nodes.slice(4)) define(node);
    const first = mesh.nodes[0] as Mesh;
    const run = await first.workflows.start<number>('long', undefined, { id: 'one' });
    const killed: string[] = [];
    for (const after of [30, 90, 150]) {
      await until(mesh, async () => (await run.status()).steps >= after);
      const victim = (await ownerOf(mesh, run)) as Mesh;
      killed.push(victim.id);
      mesh.crash(victim);
      define(await mesh.restart(victim));
    }
    expect(await run.result()).toBe(19_900);
    expect([...sink.effects.values()]).toEqual(numbers(200).map(() => 1));
    // A step that was under way when its owner died ran again.
    expect(begun).toBeLessThanOrEqual(203);
    const history = await run.history();
    const told = (what: string) => history.filter((event) => event.what === what);
    expect(told('done').map(({ name }) => name)).toEqual(numbers(200).map((step) => `step ${step}`));
    expect(told('lost').map(({ node }) => node)).toEqual(killed);
    expect(told('taken')).toHaveLength(4);
    expect([history[0]?.what, history.at(-1)?.what]).toEqual(['started', 'ended']);
  });

  it('100 runs on four nodes, one of which is killed every 5 s', { tags: ['large'] }, async () => {
    await using mesh = await simulateMesh({ nodes: 8, seed });
    const effects = new Map<string, number>();
    const code = async (flow: Flow, input: number): Promise<number> => {
      const parts = await flow.map(numbers(6), (n) =>
        flow.step(`part ${n}`, async ({ key }) => {
          await mesh.advance(300 * (1 + ((input + n) % 5)));
          effects.set(key, (effects.get(key) ?? 0) + 1);
          return n;
        }),
      );
      await flow.sleep(2_000);
      return flow.step('sum', () => parts.reduce((sum, n) => sum + n, input));
    };
    for (const node of mesh.nodes.slice(4)) node.workflows.define('many', code);
    const first = mesh.nodes[0] as Mesh;
    const runs = await Promise.all(numbers(100).map((n) => first.workflows.start<number>('many', n)));
    const results = Promise.all(runs.map((run) => run.result()));
    for (const round of numbers(6)) {
      await mesh.advance(3_000);
      const victim = mesh.nodes[4 + (round % 4)] as Mesh;
      mesh.crash(victim);
      await mesh.advance(2_000);
      (await mesh.restart(victim)).workflows.define('many', code);
    }
    expect(await results).toEqual(numbers(100).map((n) => n + 15));
    expect(effects.size).toBe(600);
    expect(await first.workflows.list({ open: false })).toHaveLength(100);
  });

  it('an owner that is cut off is stopped by its token, and its work leaves no trace', async () => {
    await using mesh = await simulateMesh({ nodes: 6, seed });
    const sink = new Sink();
    for (const node of mesh.nodes.slice(4)) {
      node.workflows.define('long', async (flow) => {
        for (const step of numbers(20)) {
          await flow.step(`step ${step}`, async (context) => {
            await mesh.advance(1_000);
            sink.write(context);
          });
        }
      });
    }
    const run = await (mesh.nodes[0] as Mesh).workflows.start('long');
    await until(mesh, async () => (await run.status()).steps >= 5);
    const owner = (await ownerOf(mesh, run)) as Mesh;
    mesh.partition([owner]);
    await until(mesh, async () => (await run.status()).node !== owner.id);
    mesh.heal();
    await run.result();
    expect(sink.effects.size).toBe(20);
    expect((await run.history()).filter(({ what }) => what === 'done')).toHaveLength(20);
  });

  it('branches that ran in another order than they were begun go on alike', async () => {
    await using mesh = await simulateMesh({ nodes: 6, seed });
    const begun = new Map<string, number>();
    const code = async (flow: Flow): Promise<readonly string[]> => {
      const order: string[] = [];
      const step = async (name: string, ms: number): Promise<void> => {
        await flow.step(name, async () => {
          begun.set(name, (begun.get(name) ?? 0) + 1);
          await mesh.advance(ms);
        });
        order.push(name);
      };
      const branch = async (name: string, ms: number): Promise<void> => {
        for (const part of numbers(5)) await step(`${name} ${part}`, ms);
      };
      const first = await Promise.race([flow.sleep(700).then(() => 'sleep'), flow.event('never')]);
      await Promise.all([branch('slow', 900), branch('quick', 100), branch('middle', 400)]);
      await flow.event('go');
      return [first as string, ...order];
    };
    for (const node of mesh.nodes.slice(4)) node.workflows.define('branches', code);
    const run = await (mesh.nodes[0] as Mesh).workflows.start<readonly string[]>('branches');
    await until(mesh, async () => (await run.status()).steps >= 16);
    const done = (await run.history()).flatMap(({ what, name }) => (what === 'done' ? [name] : []));
    mesh.crash((await ownerOf(mesh, run)) as Mesh);
    await run.signal('go');
    expect(await run.result()).toEqual(done);
    expect(new Set(begun.values())).toEqual(new Set([1]));
  });
});

describe('code that has changed', () => {
  const long: readonly string[] = ['fetch', 'build', 'test'];
  const stepsOf =
    (steps: readonly string[]) =>
    async (flow: Flow): Promise<string> => {
      for (const name of steps) await flow.step(name, () => name);
      await flow.approve('publish');
      return `${steps.join()} ${flow.version}`;
    };

  /** A run that waits for a person, whose only owner is killed and started again. */
  async function interrupted(): Promise<{ mesh: SimulatedMesh; run: WorkflowRun; host: Mesh }> {
    const mesh = await simulateMesh({ nodes: 5 });
    const [first, , , , owner] = mesh.nodes as readonly [Mesh, Mesh, Mesh, Mesh, Mesh];
    owner.workflows.define('release', stepsOf(long));
    const run = await first.workflows.start('release');
    await until(mesh, async () => (await run.status()).waitsFor.length > 0);
    mesh.crash(owner);
    return { mesh, run, host: await mesh.restart(owner) };
  }

  it.each([
    ['another step', ['fetch', 'compile', 'test'], { call: 2, was: 'build', is: 'compile' }],
    ['another order', ['build', 'fetch', 'test'], { call: 1, was: 'fetch', is: 'build' }],
    ['a step more', ['fetch', 'lint', 'build', 'test'], { call: 2, was: 'build', is: 'lint' }],
    ['a step less', ['fetch', 'build'], { call: 3, was: 'test', is: 'approval publish' }],
  ])('is refused with the step that differs: %s', async (_, steps, data) => {
    const { mesh, run, host } = await interrupted();
    host.workflows.define('release', stepsOf(steps));
    await expect(run.result()).rejects.toMatchObject({ code: 'DEFINITION_CONFLICT', data });
    expect((await run.status()).state).toBe('stuck');
    // Who defines it as it was can go on with it.
    const again = await mesh.restart(host);
    again.workflows.define('release', stepsOf(long));
    await run.resume();
    await run.approve('publish', true);
    expect(await run.result()).toBe('fetch,build,test 1');
    await mesh[Symbol.asyncDispose]();
  });

  it('is refused when it ends too early', async () => {
    const { mesh, run, host } = await interrupted();
    host.workflows.define('release', async (flow) => flow.step('fetch', () => 1));
    await expect(run.result()).rejects.toMatchObject({ data: { call: 2, was: 'build', is: undefined } });
    await mesh[Symbol.asyncDispose]();
  });

  it('goes on with old runs where it says so, and leaves them to the old code where it does not', async () => {
    const { mesh, run, host } = await interrupted();
    host.workflows.define('release', stepsOf(['anything']), { version: 3 });
    const later = await host.workflows.start('release');
    await until(mesh, async () => (await later.status()).waitsFor.length > 0);
    expect([(await run.status()).state, (await later.status()).version]).toEqual(['waiting', 3]);
    (mesh.nodes[1] as Mesh).workflows.define(
      'release',
      (flow) => stepsOf(flow.version === 1 ? long : ['another'])(flow),
      { version: 2, since: 1 },
    );
    await run.approve('publish', true);
    expect(await run.result()).toBe('fetch,build,test 1');
    await mesh[Symbol.asyncDispose]();
  });
});

it('another node goes on undoing, and undoes nothing twice', async () => {
  await using mesh = await simulateMesh({ nodes: 6 });
  const undone: string[] = [];
  for (const node of mesh.nodes.slice(4)) {
    node.workflows.define('order', async (flow) => {
      for (const name of ['a', 'b', 'c', 'd']) {
        const undo = async (): Promise<void> => {
          undone.push(name);
          await mesh.advance(3_000);
        };
        await flow.step(name, () => name, { undo });
      }
      throw new Error('sold out');
    });
  }
  const run = await (mesh.nodes[0] as Mesh).workflows.start('order');
  await until(mesh, () => undone.length === 3);
  mesh.crash((await ownerOf(mesh, run)) as Mesh);
  await expect(run.result()).rejects.toMatchObject({
    code: 'WORKFLOW_FAILED',
    message: expect.stringMatching('sold out'),
  });
  expect(undone).toEqual(['d', 'c', 'b', 'b', 'a']);
});

it('a node that stops lets its step end, and gives its runs away at once', async () => {
  await using mesh = await simulateMesh({ nodes: 6 });
  const begun: string[] = [];
  for (const node of mesh.nodes.slice(4)) {
    node.workflows.define('short', async (flow) => {
      for (const name of ['a', 'b', 'c']) {
        await flow.step(name, async () => {
          begun.push(name);
          await mesh.advance(2_000);
        });
      }
    });
  }
  const run = await (mesh.nodes[0] as Mesh).workflows.start('short');
  await until(mesh, () => begun.length === 2);
  await ((await ownerOf(mesh, run)) as Mesh).stop();
  const stoppedAt = mesh.now;
  await run.result();
  expect(begun).toEqual(['a', 'b', 'c']);
  expect(mesh.now - stoppedAt).toBeLessThan(4_000);
});

it('all nodes may end: the journal is on the disks of the validators', async () => {
  await using mesh = await simulateMesh({ nodes: 4 });
  const begun: string[] = [];
  const code = async (flow: Flow): Promise<readonly string[]> => {
    for (const name of ['a', 'b']) await flow.step(name, () => begun.push(name));
    await flow.sleep(60_000);
    await flow.step('c', () => begun.push('c'));
    return begun;
  };
  for (const node of mesh.nodes) node.workflows.define('sleeper', code);
  const run = await (mesh.nodes[0] as Mesh).workflows.start('sleeper', undefined, { id: 'only' });
  await until(mesh, async () => (await run.status()).steps === 2);
  const before = mesh.now;
  for (const node of mesh.nodes) mesh.crash(node);
  await mesh.advance(10_000);
  const again = await Promise.all(mesh.nodes.map((node) => mesh.restart(node)));
  for (const node of again) node.workflows.define('sleeper', code);
  expect(await (again[3] as Mesh).workflows.get('only').result()).toEqual(['a', 'b', 'c']);
  // The time without any node counts.
  expect(mesh.now - before).toBeGreaterThan(55_000);
  expect(mesh.now - before).toBeLessThan(90_000);
});

it('a cancelled run tells which steps the changed code could not undo', async () => {
  await using mesh = await simulateMesh({ nodes: 5 });
  const [first, , , , owner] = mesh.nodes as readonly [Mesh, Mesh, Mesh, Mesh, Mesh];
  const undone: string[] = [];
  const codeOf = (steps: readonly string[]) => async (flow: Flow) => {
    for (const name of steps) await flow.step(name, () => name, { undo: () => undone.push(name) });
    await flow.event('never');
  };
  owner.workflows.define('order', codeOf(['reserve', 'pay', 'send']));
  const run = await first.workflows.start('order');
  await until(mesh, async () => (await run.status()).waitsFor.length > 0);
  mesh.crash(owner);
  await run.cancel();
  (await mesh.restart(owner)).workflows.define('order', codeOf(['reserve', 'charge', 'send']));
  await expect(run.result()).rejects.toMatchObject({ code: 'WORKFLOW_FAILED' });
  const told = (await run.history()).filter(({ what }) => what === 'undone' || what === 'notUndone');
  expect(told.map(({ what, name }) => `${what} ${name}`)).toEqual([
    'notUndone send',
    'notUndone pay',
    'undone reserve',
  ]);
  expect(undone).toEqual(['reserve']);
});

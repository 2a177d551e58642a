/** Tasks, runs and agents that end their processes, beside those that do not. One rule tells them apart. */
import { expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { costly, seeds } from '../seeds.ts';

const options = { idleMs: 600_000 };
const users = ['ada', 'bob', 'cy'];
const never = () => new Promise<never>(() => undefined);
const queries = { read: () => 'here' };

const accountOf = (work: (ms: number) => Promise<unknown>, die: (culprit: string) => Promise<never>) =>
  defineAgent({
    name: 'account',
    actions: {
      report: ({ flow }, ms: number) => flow.step('research', () => work(ms).then(() => 'done')),
      explode: ({ flow }) => flow.step('explode', () => die('call')),
    },
    queries,
  });

/** One validator, and a worker that is started again whenever it has ended. */
async function scene(seed: number) {
  const sim = await simulateMesh({ nodes: 2, validators: 1, seed });
  const keeper = sim.nodes[0] as Mesh;
  let worker = sim.nodes[1] as Mesh;
  let isAlive = true;
  const deaths = new Map<string, number>();
  const givenUp: string[] = [];
  const kill = (): void => {
    if (isAlive) sim.crash(worker);
    isAlive = false;
  };
  const define = (node: Mesh): void => {
    const work = (ms: number) => sim.advance(ms).then(() => (node === worker && isAlive ? undefined : never()));
    const die = async (culprit: string): Promise<never> => {
      await work(200);
      deaths.set(culprit, (deaths.get(culprit) ?? 0) + 1);
      kill();
      return never();
    };
    node.on('agentFailed', ({ agent }) => givenUp.push(agent));
    node.agents.host(accountOf(work, die), options);
    node.agents.host(defineAgent({ name: 'local', local: () => die('local'), queries }), options);
    const keeps = defineAgent({ name: 'keepAwake', local: ({ keepAwake }) => keepAwake(die('keepAwake')), queries });
    node.agents.host(keeps, options);
    node.workflows.define('waits', (flow) => flow.event('go'));
    node.workflows.define('timer', (flow) => {
      void die('timer');
      return flow.event('go');
    });
    void node.coordination
      .tasks<string>('jobs')
      .work(({ input }) => (input === 'task' ? die('task') : work(700)), { concurrency: 2 });
  };
  define(worker);
  await sim.advance(2_000);
  const revive = async (): Promise<void> => {
    worker = await sim.restart(worker);
    isAlive = true;
    define(worker);
  };
  return {
    ...{ sim, keeper, deaths, givenUp, kill, revive },
    account: (key: string) => keeper.agents.get(accountOf(never, never), key),
    stop: () => worker.stop(),
    /** Restarts the worker until it has outlived a lease and the pause before a last chance. */
    async calm(): Promise<void> {
      for (let lived = 0, lives = 0; lived < 30 || !isAlive; lived++) {
        if (!isAlive) {
          if (++lives > 60) throw new Error('It never stops dying.');
          await revive();
          lived = 0;
        }
        await sim.advance(1_000);
      }
    },
    [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose](),
  };
}

const culprits = ['local', 'keepAwake', 'call', 'timer', 'task'] as const;

async function simulate(seed: number, guilty: readonly (typeof culprits)[number][]): Promise<void> {
  await using all = await scene(seed);
  const { keeper, account, deaths, givenUp } = all;
  const jobs = keeper.coordination.tasks<string>('jobs');
  for (const user of users) await account(user).read();
  const report = await account('writer').report.start(3_000);
  const waits = await keeper.workflows.start('waits');
  await jobs.add({ key: 'mail', input: 'mail' });
  const call = guilty.includes('call') ? await account('eve').explode.start() : undefined;
  const timer = guilty.includes('timer') ? await keeper.workflows.start('timer') : undefined;
  if (guilty.includes('task')) await jobs.add({ key: 'task', input: 'task' });
  const agents = guilty.filter((name) => name === 'local' || name === 'keepAwake');
  await Promise.allSettled(agents.map((kind) => keeper.call(`${kind}/eve`, null, { method: 'read', timeoutMs: 150 })));
  await all.calm();

  expect(givenUp.sort()).toEqual(agents.map((kind) => `${kind}/eve`).sort());
  for (const run of [call, timer]) if (run) await expect(run.result()).rejects.toThrow('16 processes in a row');
  if (guilty.includes('task')) expect(await jobs.get('task')).toMatchObject({ state: 'failed' });
  expect([...deaths].filter(([, count]) => count > 16)).toEqual([]);
  await waits.signal('go', 1);
  expect([await waits.result(), await report.result(), (await jobs.get('mail'))?.state]).toEqual([1, 'done', 'done']);
  for (const user of [...users, 'eve']) expect(await account(user).read()).toBe('here');
}

it.each(culprits)('work that ends its process is given up, and no other work is: %s', (name) => simulate(1, [name]));

it.each(seeds(costly(2)))('so are several at once: seed %i', (seed) => {
  const rng = seededRng(seed);
  const first = rng.below(culprits.length);
  const second = (first + 1 + rng.below(culprits.length - 1)) % culprits.length;
  return simulate(
    seed,
    culprits.filter((_, at) => at === first || at === second),
  );
});

it.each(['killed', 'stopped'])(
  'idle agents answer beside a long step, in a process that is %s again and again',
  async (how) => {
    await using all = await scene(1);
    const { sim, account } = all;
    const report = await account('writer').report.start(20_000);
    for (let life = 0; life < (how === 'killed' ? 8 : 18); life++) {
      for (const user of users) expect(await account(user).read(undefined, { timeoutMs: 3_000 })).toBe('here');
      await sim.advance(500);
      if (how === 'killed') all.kill();
      else await all.stop();
      await all.revive();
      await sim.advance(1_500);
    }
    expect([await report.result(), all.givenUp]).toEqual(['done', []]);
  },
);

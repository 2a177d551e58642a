/**
 * The application that each host loads with `quorate up --load`. It is copied out of the checkout, so it imports only
 * types. It makes load while the file in LOAD_SWITCH exists, and prints each acknowledgement as a line of JSON.
 */
import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { AgentContext, Mesh } from '../../../src/index.ts';
import type { Fact } from './history.ts';

interface Tally {
  add(): number;
}

const restMs = 200;
const patience = { timeoutMs: 8_000 };
const now = (): number => Number(process.hrtime.bigint()) / 1e6;
const tell = (fact: Fact): void => console.log(`fact ${JSON.stringify(fact)}`);

async function rise(type: 'write' | 'read', series: string, operation: () => Promise<number>): Promise<number> {
  const began = now();
  const value = await operation();
  tell({ type, series, value, began, ended: now() });
  return value;
}

const tally = ({ state: count = 0, save }: AgentContext<number>) => ({
  async add(): Promise<number> {
    const saved = ++count;
    await save(saved);
    return saved;
  },
});

export default function run(mesh: Mesh): void {
  const { agents, coordination, workflows } = mesh;
  const tasks = coordination.tasks<null, null>('chores');
  const level = mesh.variables.integer('level', { min: 0, max: 2 ** 31, default: 0 });
  const counter = coordination.counter('visits');
  const work = (job: string, step: number): null => {
    tell({ type: 'work', job, step, at: now() });
    return null;
  };
  agents.define('tally', tally, { consistency: 'eventual' });
  agents.define('clerk', tally, { consistency: 'eventual', count: 1 });
  workflows.define('errand', async (flow, job: string) => {
    for (const step of [0, 1, 2]) await flow.step(`step ${step}`, () => work(job, step));
  });
  repeat(mesh, 'worker', () => tasks.work(({ key }) => work(key, 0), { concurrency: 2 }));

  let jobs = 0;
  const submit = (series: string, start: (job: string) => Promise<() => Promise<unknown>>): void =>
    repeat(mesh, series, async () => {
      const job = `${series}-${process.pid}-${++jobs}`;
      const result = await start(job);
      tell({ type: 'accepted', job, at: now() });
      await result();
      tell({ type: 'finished', job, at: now() });
    });
  submit('task', async (key) => {
    await tasks.add({ key, input: null }, patience);
    return () => tasks.result(key, patience);
  });
  submit('run', async (id) => {
    const started = await workflows.start('errand', id, { id, ...patience });
    return () => started.result(patience);
  });
  for (const key of ['a', 'b', 'c']) {
    repeat(mesh, 'save', () => rise('write', `save ${key}`, () => agents.get<Tally>('tally', key).add(null, patience)));
  }
  repeat(mesh, 'save', () => rise('write', 'save clerk', () => mesh.ref<Tally>('clerk-1').add(null, patience)));
  repeat(mesh, 'counter', () => rise('write', 'counter', () => counter.add(1, patience)));
  repeat(mesh, 'counter', () => rise('read', 'counter', () => counter.get(patience)));
  repeat(mesh, 'token', async () => {
    const asked = now();
    await using lock = await coordination.lock('ledger', patience);
    const began = now();
    tell({ type: 'write', series: 'token', value: lock.token, began: asked, ended: began });
    const value = await coordination.sequence('levels').next(patience);
    await rise('write', 'variable', () => level.coordinate({ value, ...patience }).then(() => value));
    const ended = now();
    if (lock.held) tell({ type: 'hold', began, ended });
  });

  // Variables are eventually consistent, so the driver asks for an audit only while there is no load.
  process.on('SIGUSR2', () => {
    const audit = async (): Promise<void> => {
      await rise('read', 'variable', async () => level.value);
      const runs = (await workflows.list({ limit: 100_000 })).filter(({ state }) => state === 'done');
      const keys = await Array.fromAsync(tasks.list({ state: 'done' }), ({ key }) => key);
      tell({ type: 'audit', done: [...keys, ...runs.map(({ id }) => id)] });
    };
    audit().catch((error) => tell({ type: 'failed', series: 'audit', error: String(error) }));
  });
}

function repeat(mesh: Mesh, series: string, operation: () => Promise<unknown>): void {
  const loop = async (): Promise<void> => {
    while (mesh.status().state === 'running') {
      if (existsSync(process.env['LOAD_SWITCH'] as string)) {
        await operation().catch((error) => tell({ type: 'failed', series, error: error.code ?? String(error) }));
      }
      await pause(Math.random() * 2 * restMs, undefined, { ref: false });
    }
  };
  void loop();
}

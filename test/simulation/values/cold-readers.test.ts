/** Everything that reads a large value meets a cold one while the store is down, and goes on when it is back. */
import { expect, onTestFinished, test } from 'vitest';
import { type AgentContext, defineAgent, type Mesh, type QueryContext } from '../../../src/index.ts';
import { archivedMesh } from '../archive/archived-mesh.ts';

const text = 'cold '.repeat(10_000);
const unavailable = { code: 'ARCHIVE_UNAVAILABLE' };

async function start(validators = 1) {
  const errors: string[] = [];
  const error = (line: string): void => {
    // A validator that stops during the outage rightly says what it could not archive.
    if (!(line.startsWith('This node has stopped, and the archive') && mesh.store.down)) errors.push(line);
  };
  const logger = { debug() {}, info() {}, warn() {}, error };
  const mesh = await archivedMesh({ nodes: [{ logger }, { logger }, { logger }], validators }, { coldAfterMs: 5_000 });
  onTestFinished(async () => {
    await mesh[Symbol.asyncDispose]();
    expect(errors).toEqual([]);
  });
  /** Lets all values go cold, and takes the store down. */
  const fail = async () => {
    await mesh.advance(20_000);
    mesh.store.down = true;
  };
  /** Ends an outage that outlasts all timeouts, and for which `work` must have waited. */
  const recover = async <T>(work: Promise<T>): Promise<T> => {
    expect(await Promise.race([work, mesh.advance(100_000).then(() => 'waits')])).toBe('waits');
    mesh.store.down = false;
    return work;
  };
  const [, a, b] = mesh.nodes as [Mesh, Mesh, Mesh];
  return { mesh, a, b, fail, recover };
}

test('maps and streams', async () => {
  const { a, b, fail, recover } = await start(3);
  await a.coordination.map('m').set('k', text);
  await a.streams.get('s').pipeFrom(ReadableStream.from([text]));
  await fail();
  await expect(b.coordination.map('m').get('k')).rejects.toMatchObject(unavailable);
  await expect(Array.fromAsync(b.streams.get('s').read({ live: false }))).rejects.toMatchObject(unavailable);
  expect(await recover(Array.fromAsync(b.streams.get('s').read()))).toMatchObject([{ value: text }]);
  expect(await b.coordination.map('m').get('k')).toMatchObject({ value: text });
});

test('a validator that restarts during the outage calls nothing lost', async () => {
  const { mesh, a, fail } = await start();
  await a.coordination.map('m').set('k', text);
  await fail();
  const validator = await mesh.restart(mesh.nodes[0] as Mesh);
  await mesh.advance(10_000);
  await expect(a.coordination.map('m').get('k')).rejects.toMatchObject(unavailable);
  expect(validator.health().findings.filter(({ check }) => check === 'values')).toEqual([]);
  mesh.store.down = false;
  expect(await a.coordination.map('m').get('k')).toMatchObject({ value: text });
});

test('a task keeps its only attempt, and holds up no other', async () => {
  const { a, fail, recover } = await start();
  const tasks = a.coordination.tasks<string, string>('q');
  await tasks.add({ key: 'large', input: text, attempts: 1 });
  await fail();
  await tasks.add({ key: 'small', input: 'x' });
  const over = new AbortController();
  const working = tasks.work(({ input }) => `${input}!`, { signal: over.signal });
  expect(await tasks.result('small', { timeoutMs: 2_000 })).toBe('x!');
  expect(await recover(tasks.result('large'))).toBe(`${text}!`);
  await fail();
  await expect(tasks.result('large')).rejects.toMatchObject(unavailable);
  over.abort();
  await working;
});

test('a workflow waits in its replay, and in a step without retries', async () => {
  const { mesh, a, b, fail, recover } = await start();
  const define = (node: Mesh) =>
    node.workflows.define('w', async (flow, isReplayed: boolean) => {
      const first = await flow.step('make', () => (isReplayed ? text : ''));
      await flow.event('go');
      return first || flow.step('read', async () => (await node.coordination.map<string>('m').get('k'))?.value);
    });
  await a.coordination.map('m').set('k', text);
  const workflow = define(a);
  const runs = [await workflow.start(true), await workflow.start(false)].map(({ id }) => b.workflows.get(id));
  await fail();
  define(await mesh.restart(a));
  for (const run of runs) await run.signal('go');
  const results = runs.map((run) => run.result());
  await recover(Promise.race(results));
  expect(await Promise.all(results)).toEqual([text, text]);
  await fail();
  await expect(runs[0]?.result()).rejects.toMatchObject(unavailable);
});

test.each(['state', 'list'])('a sleeping agent with a cold %s, and its durable call', async (where) => {
  const { a, fail, recover } = await start();
  const read = async ({ state, lists }: Pick<QueryContext<{ text: string }>, 'state' | 'lists'>) =>
    state.text + (await lists.get<string>('l').slice()).join('');
  const user = defineAgent({
    name: 'user',
    idleMs: 1_000,
    state: { text: '' },
    actions: {
      write({ state, lists }) {
        if (where === 'state') state.text = text;
        else lists.get('l').push(text);
      },
      async later(context) {
        await context.flow.event('go');
        return (await read(context)).length;
      },
    },
    queries: { read },
  });
  const ada = a.agents.host(user).get('ada');
  await ada.write();
  const run = await ada.later.start(undefined);
  await fail();
  await expect(ada.read()).rejects.toMatchObject(where === 'state' ? unavailable : { cause: unavailable });
  await run.signal('go');
  expect(await recover(run.result())).toBe(text.length);
  expect(await ada.read()).toBe(text);
});

test('a supervised agent waits for its state', async () => {
  const { mesh, a, b, fail, recover } = await start();
  const found = Promise.withResolvers<unknown>();
  const options = { consistency: 'strong' } as const;
  a.agents.define(
    'keeper',
    ({ save }: AgentContext<string>) =>
      () =>
        save(text),
    options,
  );
  await a.agents.start('keeper', { id: 'ada' });
  await a.call('ada', null);
  await fail();
  b.agents.define(
    'keeper',
    ({ state }: AgentContext<string>) => {
      found.resolve(state);
      return () => null;
    },
    options,
  );
  mesh.crash(a);
  expect(await recover(found.promise)).toBe(text);
});

test('a durable document does not open empty', async () => {
  const { mesh, a, b, fail, recover } = await start();
  const written = await a.documents.open('d', { durable: true });
  written.getText('t').insert(0, text);
  await written.close();
  await a.stop();
  await fail();
  for (const durable of [true, false])
    await expect(b.documents.open('d', { durable })).rejects.toMatchObject(unavailable);
  await recover(mesh.advance(101_000));
  expect(String((await b.documents.open('d')).getText('t'))).toBe(text);
});

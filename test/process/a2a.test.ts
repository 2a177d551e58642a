/** The official A2A client, and nodes that are killed while they serve it. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { a2aHandler, a2aTask, reply } from '../../src/a2a.ts';
import { type CallContext, createMesh } from '../../src/index.ts';
import { clientOf, outcomeOf, resultsOf, stateOf, token, View } from '../integrations/a2a/served.ts';
import { pollUntil } from '../mesh/poll.ts';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';

async function cluster(purpose: string) {
  const name = `a2a-${purpose}-${process.pid}`;
  const coordination = { validators: ['self'], durable: false } as const;
  const mesh = await createMesh({ mode: 'cluster', mesh: name, discover: false, coordination });
  onTestFinished(() => mesh.stop());
  const start = async () => {
    const child = fork(join(import.meta.dirname, 'a2a-worker.ts'), [name, ...mesh.status().addresses], { execArgv });
    onTestFinished(() => void child.kill('SIGKILL'));
    const address = await nextMessage<string>(child);
    return { child, to: (agent: string, binding?: string) => clientOf(`${address}/agents/${agent}/`, binding) };
  };
  return { mesh, start };
}

it('carries tasks on at another node after kill -9, with nothing missing or doubled', async () => {
  const { mesh, start } = await cluster('streams');
  const words = (run: number) => Array.from({ length: 200 }, (_, n) => `${run}.${n} `);
  const resubscribed = Promise.withResolvers<void>();
  let runs = 0;
  // Like a model, it says something else each time.
  await mesh.registry.register('teller', async function* (_: string, { signal }: CallContext) {
    const run = ++runs;
    yield* words(run).slice(0, 100);
    await (run === 1 ? once(signal, 'abort') : resubscribed.promise);
    yield* words(run).slice(100);
  });
  await mesh.registry.register('booker', async (text: string, context: CallContext) => {
    const task = await a2aTask(mesh, context);
    return task?.history.length === 1 ? reply.inputRequired('When?') : `Booked for ${text}`;
  });

  // The first node is the only one yet, so it also does the work.
  const first = await start();
  const booker = await first.to('booker');
  const [asked, unwanted] = [await booker.send('Book'), await booker.send('Book')];
  const events = (await first.to('teller')).stream('Tell', { messageId: 'story' });
  const view = new View();
  while (!view.text.includes('1.99')) await view.read([(await events.next()).value ?? {}]);
  const second = await start();
  first.child.kill('SIGKILL');
  await expect(view.read(events)).rejects.toThrow();

  const teller = await second.to('teller', 'HTTP+JSON');
  await view.read(teller.subscribe(view.id), () => Boolean(resubscribed.resolve()));
  expect([view.text, view.states.at(-1)]).toEqual([words(2).join(''), 'COMPLETED']);
  expect(resultsOf(await teller.get(view.id))).toEqual([view.text]);
  expect((await teller.send('Tell', { messageId: 'story' })).id).toBe(view.id);
  expect((await teller.list({})).tasks.map(({ id }) => id)).toEqual([view.id]);
  expect(runs).toBe(2);

  const other = await second.to('booker');
  expect(resultsOf(await other.send('Monday', { taskId: asked.id }))).toEqual(['Booked for Monday']);
  expect(stateOf(await other.cancel(unwanted.id))).toBe('CANCELED');
});

it('fails a task whose agent keeps dying, and cancels one that another node works on', async () => {
  const { mesh, start } = await cluster('losses');
  const nodes = await Promise.all([start(), start()]);
  let cancelled: Promise<unknown> | undefined;
  await mesh.registry.register('teller', (_: string, { signal }: CallContext) => (cancelled = once(signal, 'abort')));
  const { id } = await (await nodes[0].to('teller')).send('Tell', {}, { returnImmediately: true });
  await pollUntil(() => cancelled !== undefined);
  const answer = a2aHandler(mesh, { agents: ['teller', 'fragile'], token, attempts: 2 });
  const to = (agent: string) => clientOf(`http://localhost/agents/${agent}/`, 'JSONRPC', answer);
  await (await to('teller')).cancel(id);
  await cancelled;

  const ended = (await to('fragile')).send('Go');
  for (const { child } of nodes) {
    child.send('register');
    await once(child, 'exit');
    await pollUntil(() => mesh.registry.lookup('fragile') === undefined);
  }
  expect(outcomeOf(await ended)).toEqual(['FAILED', expect.stringContaining('attempt 2 of 2')]);
});

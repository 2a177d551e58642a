import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type A2aAnswer, a2aHandler, a2aTask, registerA2a, reply } from '../../../src/a2a.ts';
import { type CallContext, createMesh } from '../../../src/index.ts';
import { serveWeb } from '../../../src/integrations/web/server.ts';
import { beside, node } from '../../mesh/mesh-nodes.ts';

const token = 'sesame';
const send = { method: 'send' };

async function serve(binding: string) {
  const mesh = await createMesh({ mode: 'local' });
  const seen = { aborted: 0, subscriptions: 0, gate: Promise.withResolvers<void>(), cut: () => {} };
  const clerk = {
    double: ({ n }: { n: number }) => (n > 9 ? reply.rejected('Too large') : { n: 2 * n }),
    async book(day: string, context: CallContext) {
      const task = await a2aTask(mesh, context);
      return task?.history.length === 1 ? reply.inputRequired('Which day?') : `Booked for ${day}`;
    },
    async *count(_: string, { signal }: CallContext) {
      signal.addEventListener('abort', () => seen.aborted++);
      yield 'one ';
      await seen.gate.promise;
      yield 'two';
    },
  };
  await mesh.registry.register('clerk', clerk, { methods: { double: {}, book: {}, count: {} } });
  const answer = a2aHandler(mesh, { agents: ['clerk'], token });
  const server = await serveWeb({ port: 0, routes: { '/agents/': { answer } } });
  onTestFinished(async () => {
    seen.gate.resolve();
    await Promise.all([server.stop(), mesh.stop()]);
  });
  /** Leaves one binding on the card, and lets the test break the latest request. */
  const through = async (url: string, init: RequestInit) => {
    const broken = new AbortController();
    seen.cut = () => broken.abort();
    const response = await fetch(url, {
      ...init,
      signal: AbortSignal.any([broken.signal, init.signal as AbortSignal]),
    });
    if (/subscribe/i.test(url + init.body)) seen.subscriptions++;
    if (!url.endsWith('.json')) return response;
    const card = (await response.json()) as { supportedInterfaces: { protocolBinding: string }[] };
    const supportedInterfaces = card.supportedInterfaces.filter(({ protocolBinding }) => protocolBinding === binding);
    return Response.json({ ...card, supportedInterfaces });
  };
  return { seen, url: `${server.address}/agents/clerk`, options: { id: 'clerk', token, fetch: through } };
}

describe.each(['JSONRPC', 'HTTP+JSON'])('an agent that another mesh serves over %s', (binding) => {
  async function connect() {
    const { seen, url, options } = await serve(binding);
    const mesh = await createMesh({ mode: 'local' });
    onTestFinished(() => mesh.stop());
    await registerA2a(mesh, url, options);
    return { mesh, seen };
  }

  it('has its methods, asks, and declines', async () => {
    const { mesh } = await connect();
    expect(await mesh.call('clerk', { n: 4 }, { method: 'double' })).toEqual({ n: 8 });
    const { taskId, question } = await mesh.call<A2aAnswer>('clerk', { text: 'A table', skill: 'book' }, send);
    expect(question).toBe('Which day?');
    const answer = () => mesh.call('clerk', { text: 'Monday', taskId }, send);
    expect(await answer()).toMatchObject({ state: 'completed', result: 'Booked for Monday' });
    const declined = { cause: { code: 'REJECTED', data: { reason: 'declined' } } };
    await expect(answer()).rejects.toMatchObject(declined);
    await expect(mesh.call('clerk', { n: 10 }, { method: 'double' })).rejects.toMatchObject(declined);
  });

  it('is cancelled, and goes on after a broken stream', async () => {
    const { mesh, seen } = await connect();
    for await (const _ of mesh.stream('clerk', 'Go', { method: 'count' })) break;
    await vi.waitFor(() => expect(seen.aborted).toBe(1), 20_000);
    const chunks: unknown[] = [];
    const reading = (async () => {
      for await (const chunk of mesh.stream('clerk', 'Go', { method: 'count' }))
        if (chunks.push(chunk) === 1) seen.cut();
    })();
    await vi.waitFor(() => expect(seen.subscriptions).toBe(1), 20_000);
    seen.gate.resolve();
    await reading;
    expect(chunks).toEqual(['one ', 'two']);
  });
});

it('serves the other nodes of the mesh, whose breakers ignore a rejected task', async () => {
  const { seen, url, options } = await serve('JSONRPC');
  seen.gate.resolve();
  const here = await node();
  const there = await beside([here]);
  await registerA2a(here, url, options);
  await vi.waitFor(() => expect(there.registry.lookup('clerk')).toBeDefined(), 20_000);
  expect(JSON.stringify(there.registry.lookup('clerk'))).not.toMatch(/sesame|127\.0\.0\.1/);
  const breaker = there.infrastructure.circuitBreaker({ agent: 'clerk', failureThreshold: 1 });
  await expect(there.call('clerk', { n: 10 }, { method: 'double' })).rejects.toThrow('rejected the task: Too large');
  expect(breaker.state()).toBe('closed');
  expect(await there.call('clerk', 'Go', { method: 'count' })).toBe('one two');
  expect(await Array.fromAsync(there.stream('clerk', 'Go', { method: 'count' }))).toEqual(['one ', 'two']);
});

import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Message } from '@a2a-js/sdk';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { type A2aHandler, type A2aOptions, a2aHandler, a2aTask, reply } from '../../../src/a2a.ts';
import {
  type AgentHandler,
  type AgentMetadata,
  type CallContext,
  createMesh,
  defineAgent,
  PublicError,
} from '../../../src/index.ts';
import { clientOf, outcomeOf, resultsOf, stateOf, token, View, valuesOf } from './served.ts';

const url = 'http://127.0.0.1:1/agents/ada/';
const now = { returnImmediately: true };
const eventually = (check: () => Promise<void>) => vi.waitFor(check, { timeout: 20_000, interval: 20 });

async function served(
  handler: AgentHandler,
  { metadata, binding, ...options }: Partial<A2aOptions> & { metadata?: AgentMetadata; binding?: string } = {},
) {
  const mesh = await createMesh();
  onTestFinished(() => mesh.stop());
  const registration = await mesh.registry.register('ada', handler, metadata);
  const answer = a2aHandler(mesh, { agents: ['ada'], token, ...options });
  const client = await clientOf(url, binding, answer);
  const post = (path: string, body: string, headers = {}) => {
    const all = {
      authorization: `Bearer ${token}`,
      'content-type': 'application/json',
      'a2a-version': '1.0',
      ...headers,
    };
    return answer(new Request(url + path, { method: 'POST', body, headers: all }));
  };
  return { mesh, answer, client, post, registration };
}

describe.each(['JSONRPC', 'HTTP+JSON'])('over %s', (binding) => {
  it('gives an ordinary agent text, data and files, and makes its result an artifact', async () => {
    const { client } = await served((input: unknown) => input, { binding });
    const echo = async (parts: string | object[]) => resultsOf(await client.send(parts));
    expect(await echo('hello')).toEqual(['hello']);
    expect(await echo([{ data: { n: 1 } }])).toEqual([{ n: 1 }]);
    expect(await echo([{ text: 'see' }, { url: 'file:a.png' }, { raw: 'AQI=', filename: 'b' }])).toEqual([
      ['see', { url: 'file:a.png' }, { raw: 'AQI=', filename: 'b' }],
    ]);
  });

  it('streams chunks, marks the last, and joins them in the task', async () => {
    const { client } = await served(
      async function* () {
        yield reply.working('thinking');
        yield* ['a', 'b', 'c'];
      },
      { binding },
    );
    const events = await Array.fromAsync(client.stream('go'));
    const view = await new View().read(events);
    expect(view).toMatchObject({ text: 'abc', states: ['SUBMITTED', 'WORKING', 'WORKING', 'COMPLETED'] });
    expect(events.at(-2)?.payload?.value).toMatchObject({ append: true, lastChunk: true });
    expect((await client.get(view.id)).artifacts.map(valuesOf)).toEqual([['abc']]);
    await expect(client.subscribe(view.id).next()).rejects.toMatchObject({
      name: 'UnsupportedOperationError',
    });
    await expect(client.cancel(view.id)).rejects.toMatchObject({ name: 'TaskNotCancelableError' });
    await expect(client.get('none')).rejects.toMatchObject({ name: 'TaskNotFoundError' });
  });

  it('asks for input, and takes only one of two answers', async () => {
    const { client, mesh } = await served(
      async (text: string, context: CallContext) => {
        const task = await a2aTask(mesh, context);
        if (task === undefined || task.history.length === 1) return reply.inputRequired('When?');
        return `${task.history.flatMap(valuesOf).join(' ')} ${task.message.contextId} ${text}`;
      },
      { binding },
    );
    const asked = await client.send('Book', { contextId: 'trip' });
    expect(outcomeOf(asked)).toEqual(['INPUT_REQUIRED', 'When?']);
    const elsewhere = client.send('now', { taskId: asked.id, contextId: 'other' });
    await expect(elsewhere).rejects.toThrow('another context');
    const answers = [1, 2].map(() => client.send('now', { taskId: asked.id }).then(resultsOf, ({ name }) => [name]));
    expect((await Promise.all(answers)).flat().sort()).toEqual([
      'Book When? now trip now',
      'UnsupportedOperationError',
    ]);
  });

  it('cancels the call of the agent, and ends the streams', async () => {
    let cancelled: Promise<unknown> | undefined;
    const { client } = await served(
      async function* (_: string, { signal }: CallContext) {
        cancelled = once(signal, 'abort');
        yield 'half';
        await cancelled;
        yield ' too late';
      },
      { binding },
    );
    const { id } = await new View().read(client.stream('go'), ({ text }) => text === 'half');
    const events = client.subscribe(id);
    const view = await new View().read([(await events.next()).value ?? {}]);
    expect(stateOf(await client.cancel(id))).toBe('CANCELED');
    await cancelled;
    expect(await view.read(events)).toMatchObject({ text: 'half', states: ['WORKING', 'CANCELED'] });
  });

  it('lists tasks in pages, by context and by state', async () => {
    const { client } = await served((text: string) => (text === 'ask' ? reply.inputRequired() : text), { binding });
    const ids: string[] = [];
    for (const [text, contextId] of [
      ['1', 'a'],
      ['ask', 'a'],
      ['3', 'b'],
    ] as const)
      ids.push((await client.send(text, { contextId })).id);
    const { list } = client;
    const first = await list({ pageSize: 2 });
    const second = await list({ pageSize: 2, pageToken: first.nextPageToken });
    const all = [...first.tasks, ...second.tasks];
    expect(all.map(({ id }) => id).sort()).toEqual(ids.toSorted());
    const times = all.map(({ status }) => status?.timestamp);
    expect(times).toEqual(times.toSorted().reverse());
    expect([first.totalSize, second.nextPageToken, all.flatMap(({ artifacts }) => artifacts)]).toEqual([3, '', []]);
    expect(
      (await list({ contextId: 'b', includeArtifacts: true })).tasks.map(({ artifacts }) => valuesOf(artifacts[0])),
    ).toEqual([['3']]);
    expect((await list({ status: 'TASK_STATE_INPUT_REQUIRED' })).tasks.map(({ id }) => id)).toEqual([ids[1]]);
    await expect(list({ pageToken: 'x' })).rejects.toThrow('pageToken');
  });
});

describe('an agent', () => {
  it('can answer with a message, with files, and with each state', async () => {
    const file = reply.parts({ raw: Uint8Array.of(1), filename: 'a.bin' }, { url: 'file:b' });
    const { client } = await served((kind: 'artifact' | 'failed') =>
      kind === 'artifact' ? reply.artifact(file, { name: 'files' }) : reply[kind]('so'),
    );
    const send = (text: string) => client.send(text);
    expect(valuesOf((await send('message')) as unknown as Message)).toEqual(['so']);
    const [artifact] = (await send('artifact')).artifacts;
    expect([artifact?.name, artifact?.parts[0]?.filename, ...valuesOf(artifact)]).toEqual([
      'files',
      'a.bin',
      Buffer.of(1),
      'file:b',
    ]);
    const tasks = await Promise.all(['completed', 'failed', 'rejected', 'authRequired', 'parts'].map(send));
    expect(tasks.map(stateOf)).toEqual(['COMPLETED', 'FAILED', 'REJECTED', 'AUTH_REQUIRED', 'FAILED']);
  });

  it('has its described methods as skills, and no other can be reached', async () => {
    const input = z.object({ text: z.string() });
    const agent = {
      shout: ({ text }: { text: string }) => text.toUpperCase(),
      fail: () => Promise.reject(new PublicError('no luck')),
      wipe: vi.fn(),
    };
    const { client } = await served(agent, {
      metadata: { description: 'Loud', methods: { shout: { input }, fail: {} } },
    });
    expect(await client.card()).toMatchObject({
      description: 'Loud',
      skills: [{ id: 'shout' }, { id: 'fail' }],
      capabilities: { streaming: true, pushNotifications: false },
    });
    const send = (parts: string | object[], skill?: string) => client.send(parts, { metadata: { skill } });
    expect((await send('hi', 'shout')).artifacts.map(valuesOf)).toEqual([['HI']]);
    expect(outcomeOf(await send([{ data: { text: 1 } }], 'shout'))).toEqual([
      'REJECTED',
      expect.stringContaining('text'),
    ]);
    expect(outcomeOf(await send('hi', 'fail'))).toEqual(['FAILED', 'no luck']);
    expect(outcomeOf(await send('hi'))).toEqual(['REJECTED', expect.stringContaining('Name a skill')]);
    await expect(send('hi', 'wipe')).rejects.toThrow('must be one of');
    expect(agent.wipe).not.toHaveBeenCalled();
  });

  it('may be asleep, or any replica of a kind', async () => {
    const { mesh, answer } = await served(() => 'unused', { agents: ['ada', 'chat/7', 'twin@*'], method: 'say' });
    const say = (text: string) => `${text}!`;
    mesh.agents.host(defineAgent({ name: 'chat', queries: { say: (_, text: string) => say(text) }, clients: ['say'] }));
    mesh.agents.define('twin', () => ({ say }), { count: 2, methods: { say: {} } });
    const to = (id: string) => clientOf(new URL(`../${id}/`, url).href, 'JSONRPC', answer);
    for (const id of ['chat%2F7', 'twin@*']) expect(resultsOf(await (await to(id)).send('hi'))).toEqual(['hi!']);
    expect((await (await to('twin@*')).card()).skills).toMatchObject([{ id: 'say' }]);
  });

  it('is called again if it was stopped in the middle', async () => {
    const { client, mesh, registration } = await served(async function* (_: string, { signal }: CallContext) {
      yield 'half';
      await sleep(60_000, undefined, { signal });
    });
    const { id } = await new View().read(client.stream('go'), ({ text }) => text === 'half');
    await registration.unregister();
    await mesh.registry.register('ada', () => 'whole');
    await eventually(async () => expect(resultsOf(await client.get(id))).toEqual(['whole']));
  });

  it('runs once for a repeated message', async () => {
    const agent = vi.fn((text: string) => text);
    const { client } = await served(agent);
    const send = (text: string) => client.send(text, { messageId: '1' });
    const tasks = [...(await Promise.all([send('a'), send('a'), send('a')])), await send('a')];
    expect(new Set(tasks.map(({ id }) => id)).size).toBe(1);
    expect((await send('b')).artifacts.map(valuesOf)).toEqual([['b']]);
    expect(agent.mock.calls.map(([text]) => text)).toEqual(['a', 'b']);
  });

  it('is waited for while it is absent', async () => {
    const { client, mesh, registration } = await served(() => 'old', { waitMs: 50 });
    await registration.unregister();
    const { id, ...task } = await client.send('go');
    expect(stateOf(task)).toMatch(/SUBMITTED|WORKING/);
    await mesh.registry.register('ada', { only: () => 'new' }, { methods: { only: {} } });
    await eventually(async () => expect((await client.get(id)).artifacts.map(valuesOf)).toEqual([['new']]));
  });

  it('stores 10,000 chunks in proportion, and nothing after keepMs', { tags: ['large'] }, async () => {
    const { client, mesh } = await served(
      async function* () {
        for (let n = 0; n < 10_000; n++) yield 'word ';
      },
      { keepMs: 1_000 },
    );
    const events = client.stream('go');
    const view = await new View().read(events);
    expect(view.text).toBe('word '.repeat(10_000));
    const [log] = await Array.fromAsync(mesh.streams.list());
    expect(log?.bytes).toBeLessThan(10_000 * 150);
    await eventually(async () => expect(await Array.fromAsync(mesh.streams.list())).toEqual([]));
    await eventually(async () => expect(await Array.fromAsync(mesh.coordination.tasks('a2a').list())).toEqual([]));
    await expect(client.get(view.id)).rejects.toThrow('expired');
  });
});

describe('the handler', () => {
  const hello = JSON.stringify({ message: { messageId: '1', role: 'ROLE_USER', parts: [{ text: 'hi' }] } });

  it('needs a token, or to be told that it needs none', async () => {
    const { mesh, post } = await served(() => 'hi');
    for (const options of [{ token: true }, { token: '' }])
      expect(() => a2aHandler(mesh, options as A2aOptions)).toThrow('or false');
    expect((await post('message:send', hello, { authorization: 'Bearer wrong' })).status).toBe(401);
    const open = await served(() => 'hi', { token: false });
    expect((await open.post('message:send', hello, { authorization: '' })).status).toBe(200);
    expect((await open.post('message:send', hello, { origin: 'https://page.example' })).status).toBe(403);
  });

  it('serves only the chosen agents, each with its own tasks', async () => {
    const { mesh, client, answer, post } = await served(() => 'hi', {
      agents: { capabilities: 'public' },
      metadata: { capabilities: ['public'] },
    });
    await mesh.registry.register('hidden', () => 'secret');
    await mesh.registry.register('team/bob', () => 'hi', { capabilities: ['public'] });
    await mesh.registry.register('wallet/bob', () => 'secret', { kind: 'wallet', capabilities: ['public'] });
    for (const id of ['hidden', 'wallet%2Fbob']) expect((await post(`../${id}/message:send`, hello)).status).toBe(404);
    expect((await a2aHandler(mesh, { token })(new Request(`${url}.well-known/agent-card.json`))).status).toBe(404);
    const { id } = await client.send('hi');
    const bob = await clientOf(new URL('../team%2Fbob/', url).href, 'JSONRPC', answer);
    await expect(bob.get(id)).rejects.toMatchObject({ name: 'TaskNotFoundError' });
  });

  it('puts its own address on cards, and no name that a client chose', async () => {
    const { mesh, answer } = await served(() => 'hi');
    const card = (handler: A2aHandler, base: string, headers = {}) =>
      handler(new Request(`${base}/agents/ada/.well-known/agent-card.json`, { headers }));
    const addressIn = async (response: Promise<Response>) => /"url":"(.*?)"/.exec(await (await response).text())?.[1];
    expect(await addressIn(card(answer, 'http://localhost/a2a', { host: '[::1]:80' }))).toBe(
      'http://[::1]/a2a/agents/ada',
    );
    expect((await card(answer, 'http://localhost', { host: 'other.example' })).status).toBe(421);
    const proxied = a2aHandler(mesh, { agents: ['ada'], token, url: 'https://our.example/agents/' });
    for (const base of ['http://other.example', 'http://other.example/agents'])
      expect(await addressIn(card(proxied, base))).toBe('https://our.example/agents/agents/ada');
  });

  it('refuses what is malformed, too large or too much, and push notifications', async () => {
    const { client, post, answer } = await served((_: string, { signal }: CallContext) => once(signal, 'abort'), {
      maxBodyBytes: 1_000,
      maxRequests: 1,
    });
    expect(await (await post('', '{')).json()).toMatchObject({ error: { code: -32700 } });
    for (const body of ['{', 'null', '{"message":{"messageId":"1","parts":[null]}}', '{"message":{"messageId":"1"}}'])
      expect([body, (await post('message:send', body)).status]).toEqual([body, 400]);
    expect((await post('message:send', hello, { 'a2a-version': '0.3' })).status).toBe(400);
    expect((await post('message:send', ' '.repeat(1_001))).status).toBe(413);
    const pushed = await post(
      'message:send',
      JSON.stringify({ ...JSON.parse(hello), configuration: { taskPushNotificationConfig: { url } } }),
    );
    expect(await pushed.text()).toContain('PUSH_NOTIFICATION_NOT_SUPPORTED');
    const stream = await post('message:stream', hello);
    expect((await post('message:send', hello)).status).toBe(503);
    await stream.body?.cancel();
    const { id } = await client.send('hi', { messageId: '1' }, now);
    await client.cancel(id);
    await answer.stop();
    expect((await post('message:send', hello)).status).toBe(503);
  });
});

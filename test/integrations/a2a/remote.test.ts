import { assert, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createMesh, isNonRetryable } from '../../../src/index.ts';
import { type A2aAnswer, registerA2a } from '../../../src/integrations/a2a/remote.ts';
import { type Agent, listen, type Server, sdkServer, type Turn } from './sdk-server.ts';

const id = 'travel-guide';
const send = { method: 'send' };
const never = new Promise(() => {});
const until = (check: () => unknown) => vi.waitFor(check, { timeout: 20_000, interval: 10 });
const failure = (call: Promise<unknown>) =>
  call.then(
    (value) => expect.fail(`It returned ${JSON.stringify(value)}`),
    (error) => error,
  );

async function newMesh() {
  const mesh = await createMesh({ mode: 'local' });
  onTestFinished(() => mesh.stop());
  return mesh;
}

async function connect(agent: Agent, serverOptions = {}, options = {}) {
  const [mesh, server] = [await newMesh(), await sdkServer(agent, serverOptions)];
  const { record } = await registerA2a(mesh, server.url, { id, ...options });
  return { mesh, server, record };
}

const echo: Agent = ({ parts, begin, chunk, status }) => {
  begin();
  for (const part of parts) chunk(part);
  status('COMPLETED');
};
const ending =
  (state: string, said: string): Agent =>
  ({ begin, status }) => {
    begin();
    status(state, said);
  };
const working = async (turn: Turn) => {
  turn.begin();
  turn.chunk({ text: 'one' });
  await never;
};

describe.each([
  ['that streams', {}],
  ['that does not stream', { streaming: false }],
  ['of A2A 0.3', { legacy: true }],
])('a remote agent %s', (_, kind) => {
  it('is a tool, and gets no capability from its card', async () => {
    const { mesh, record } = await connect(echo, kind);
    expect(record).toMatchObject({ id, version: '2.1.0', capabilities: [] });
    expect(await mesh.call(id, 'Oslo')).toBe('Oslo');
    const [tool, other] = mesh.registry.tools();
    assert(tool);
    expect([tool.name, other]).toEqual(['travel-guide_send', undefined]);
    expect(tool.description).toMatch(/Knows places.*plan: Plans a trip/s);
    const answer = await mesh.call(tool.agent, { text: 'Oslo', taskId: null, contextId: '' }, { method: tool.method });
    expect(answer).toEqual({
      state: 'completed',
      result: 'Oslo',
      taskId: expect.any(String),
      contextId: expect.any(String),
    });
  });

  it('takes and returns data and bytes', async () => {
    const { mesh } = await connect(echo, kind);
    expect(await mesh.call(id, { text: 'Oslo', days: 2 })).toEqual({ text: 'Oslo', days: 2 });
    const raw = Uint8Array.of(0, 255);
    expect(await mesh.call(id, raw)).toEqual({ raw, mediaType: 'application/octet-stream' });
    expect(await mesh.call(id, { text: 'a', data: { b: 1 } }, send)).toMatchObject({ result: ['a', { b: 1 }] });
  });

  it('gives a stream the chunks, and a call their sum', async () => {
    const { mesh } = await connect(({ begin, chunk, status }) => {
      begin();
      for (const text of ['Go ', 'north']) chunk({ text });
      status('COMPLETED', 'Done');
    }, kind);
    expect(await mesh.call(id, 'Where?')).toBe('Go north');
    expect(await Array.fromAsync(mesh.stream(id, 'Where?'))).toEqual(['Go ', 'north']);
    const items = await Array.fromAsync(mesh.stream<A2aAnswer>(id, { text: 'Where?' }, send));
    expect(items.map(({ state, result }) => [state, result])).toEqual([
      ['working', 'Go '],
      ['working', 'north'],
      ['completed', undefined],
    ]);
  });

  it('may answer with a message, or only with its last status', async () => {
    const { mesh } = await connect(
      (turn) => (turn.metadata?.skill === 'plan' ? turn.say({ text: 'Planned' }) : ending('COMPLETED', 'Done')(turn)),
      kind,
    );
    expect(await mesh.call(id, 'Hi', { method: 'plan' })).toBe('Planned');
    expect(await mesh.call(id, 'Hi')).toBe('Done');
    expect(await Array.fromAsync(mesh.stream(id, 'Hi'))).toEqual(['Done']);
  });

  it('continues a task that asks, and a context', async () => {
    const { mesh } = await connect((turn) => (turn.continues ? echo : ending('INPUT_REQUIRED', 'When?'))(turn), kind);
    const { taskId, contextId, ...asked } = await mesh.call<A2aAnswer>(id, { text: 'Oslo' }, send);
    expect(asked).toEqual({ state: 'input-required', question: 'When?' });
    const refused = await failure(mesh.call(id, { text: 'May', taskId, contextId: 'other' }, send));
    expect(refused.cause).toMatchObject({ code: 'REJECTED', data: { reason: 'declined' } });
    expect(await mesh.call(id, { text: 'May', taskId }, send)).toEqual({
      state: 'completed',
      result: 'May',
      taskId,
      contextId,
    });
    const next = await mesh.call<A2aAnswer>(id, { text: 'Rome', contextId }, send);
    expect([next.contextId, next.taskId === taskId]).toEqual([contextId, false]);

    for (const call of [() => mesh.call(id, 'Oslo'), () => Array.fromAsync(mesh.stream(id, 'Oslo'))]) {
      const { data } = (await failure(call())).cause;
      expect(data).toMatchObject({ reason: 'declined', state: 'input-required', question: 'When?' });
      expect(await mesh.call(id, { text: 'June', taskId: data.taskId }, send)).toMatchObject({ result: 'June' });
    }
  });

  it('cancels the task of an aborted call, even before its id is known', async () => {
    const abort = new AbortController();
    const [left, tasks] = [Promise.withResolvers<void>(), [] as string[]];
    const { mesh, server } = await connect(async (turn) => {
      tasks.push(turn.taskId);
      abort.abort();
      await left.promise;
      await working(turn);
    }, kind);
    expect(await failure(mesh.call(id, 'Oslo', { signal: abort.signal }))).toMatchObject({ code: 'UNKNOWN_OUTCOME' });
    left.resolve();
    await until(() => expect(server.cancelled).toEqual(tasks));
    for await (const _ of mesh.stream(id, 'Oslo')) break;
    await until(() => expect(server.cancelled).toEqual([tasks[0], tasks[1]]));
  });
});

describe('a task that goes on', () => {
  it('is followed across broken streams, with each chunk once', async () => {
    const agent = vi.fn(working);
    const { mesh, server } = await connect(agent);
    const items = mesh.stream(id, 'Count')[Symbol.asyncIterator]();
    expect((await items.next()).value).toBe('one');
    const turn = agent.mock.lastCall?.[0] as Turn;
    server.cut();
    turn.chunk({ text: 'two' });
    expect((await items.next()).value).toBe('two');
    const third = items.next();
    await until(() => expect(server.count('SubscribeToTask')).toBe(1));
    turn.chunk({ text: 'three' });
    expect((await third).value).toBe('three');
    server.cut();
    turn.chunk({ data: { four: 4 } });
    turn.status('COMPLETED');
    expect(await Array.fromAsync({ [Symbol.asyncIterator]: () => items })).toEqual([{ four: 4 }]);
    expect([server.count('SendStreamingMessage'), server.cancelled]).toEqual([1, []]);
  });

  it('is polled through a passing outage, and for an event that is too large for a stream', async () => {
    const text = 'x'.repeat(5 * 2 ** 20);
    const { mesh, server } = await connect((turn) => echo({ ...turn, parts: [{ text }] }));
    server.intercept = (method, response) =>
      method === 'GetTask' && server.count(method) < 3 && response.writeHead(503).end();
    expect((await mesh.call(id, 'Much')) === text).toBe(true);
    expect(server.count('GetTask')).toBe(3);
  });

  it('has an unknown outcome if the agent stays away, and the failed cancellation is reported', async () => {
    const onCancelFailed = vi.fn();
    const { mesh, server } = await connect(working, {}, { reconnectMs: 200, onCancelFailed });
    const read = async () => {
      for await (const _ of mesh.stream(id, 'Oslo')) server.stop();
    };
    const { cause } = await failure(read());
    expect(cause).toMatchObject({ code: 'UNKNOWN_OUTCOME', data: { taskId: expect.any(String) } });
    await until(() =>
      expect(onCancelFailed.mock.lastCall?.[0].message).toContain(`may still work on task ${cause.data.taskId}`),
    );
  });

  it.each(['deadline', 'stop'])('is cancelled at a %s', async (end) => {
    const { mesh, server } = await connect(working, { streaming: false });
    const call = failure(mesh.call(id, 'Oslo', { timeoutMs: 500 }));
    await until(() => expect(server.count('SendMessage')).toBe(1));
    await (end === 'stop' ? mesh.stop() : call);
    await until(() => expect(server.cancelled).toHaveLength(1));
  });
});

describe('a breaker', () => {
  async function afterFailures(agent: Agent, prepare: (server: Server) => unknown, message: object = { text: 'Oslo' }) {
    const { mesh, server } = await connect(agent);
    const breaker = mesh.infrastructure.circuitBreaker({ agent: id, failureThreshold: 2, recoveryTimeMs: 60_000 });
    prepare(server);
    await failure(Array.fromAsync(mesh.stream(id, message, send)));
    const error = await failure(mesh.call(id, message, send));
    return { error, cause: error.cause, state: breaker.state() };
  }
  const answering =
    (status: number, headers = {}, body = '') =>
    (server: Server) => {
      server.intercept = (_, response) => response.writeHead(status, headers).end(body);
    };

  it.each([
    ['a failed task', ending('FAILED', 'No maps'), () => {}, 'HANDLER_FAILED', /failed at the task: No maps\.$/],
    ['a server that is down', echo, (server: Server) => server.stop(), /NOT_DELIVERED|UNKNOWN_OUTCOME/, /ECONNREFUSED/],
    ['status 500', echo, answering(500), 'UNKNOWN_OUTCOME', /500/],
    ['a web page', echo, answering(200, {}, '<html>'), 'UNKNOWN_OUTCOME', /no usable answer/],
    ['an empty stream', echo, answering(200, { 'content-type': 'text/event-stream' }), 'UNKNOWN_OUTCOME', /neither/],
    ['refused credentials', echo, answering(401), 'NOT_PERMITTED', /'token'/],
  ])('opens for %s', async (_, agent, prepare, code, message) => {
    const { error, cause, state } = await afterFailures(agent, prepare);
    expect([state, isNonRetryable(error)]).toEqual(['open', false]);
    expect(cause.code).toMatch(code);
    expect(cause.message).toMatch(message);
  });

  it('stays closed for a rejected task and an unknown one, which are not worth a retry', async () => {
    for (const message of [{ text: 'Mars' }, { text: 'May', taskId: 'unknown' }]) {
      const { error, cause, state } = await afterFailures(ending('REJECTED', 'Too far'), () => {}, message);
      expect([state, cause.code, cause.data.reason, isNonRetryable(error)]).toEqual([
        'closed',
        'REJECTED',
        'declined',
        true,
      ]);
    }
  });

  it('stays closed for a rate limit and a misspelt field', async () => {
    const limited = await afterFailures(echo, answering(429, { 'retry-after': '7' }));
    expect(limited).toMatchObject({ state: 'closed', cause: { code: 'RATE_LIMITED', data: { retryAfterMs: 7_000 } } });
    const misspelt = await afterFailures(echo, () => {}, { text: 'May', taskid: 'a' });
    expect(misspelt).toMatchObject({ state: 'closed', error: { data: { reason: 'invalid-message' } } });
  });
});

describe('what the remote end says', () => {
  const otherOrigin = { code: 'NOT_PERMITTED', data: { reason: 'other-origin' } };

  it('sends no request to an origin that the operator has not allowed', async () => {
    const [mesh, other] = [await newMesh(), await sdkServer(echo)];
    const supportedInterfaces = [{ url: `${other.url}/rpc`, protocolBinding: 'JSONRPC', protocolVersion: '1.0' }];
    const pointing = await sdkServer(echo, { card: { supportedInterfaces } });
    const moved = await listen((request, response) =>
      response.writeHead(302, { location: other.url + request.url }).end(),
    );
    for (const { url } of [pointing, moved]) await expect(registerA2a(mesh, url)).rejects.toMatchObject(otherOrigin);

    const file = { url: `${other.url}/map.png`, mediaType: 'image/png' };
    const server = await sdkServer(({ say }) => say(file));
    await registerA2a(mesh, server.url, { id: 'files' });
    expect(await mesh.call('files', 'Oslo')).toEqual(file);
    server.intercept = (_, response) => response.writeHead(307, { location: `${other.url}/rpc` }).end();
    expect((await failure(mesh.call('files', 'Oslo'))).cause).toMatchObject(otherOrigin);
    expect(other.requests).toEqual([]);

    await registerA2a(mesh, pointing.url, { id, origins: [other.url], token: 'sesame' });
    expect(await mesh.call(id, 'Oslo')).toBe('Oslo');
    expect(other.requests[0]?.headers.authorization).toBe('Bearer sesame');
  });

  it('may redirect within its origin, but not for ever', async () => {
    const { mesh, server } = await connect(echo);
    let redirects = 2;
    server.intercept = (_, response) => redirects-- > 0 && response.writeHead(307, { location: '/rpc/' }).end();
    expect(await mesh.call(id, 'Oslo')).toBe('Oslo');
    redirects = Infinity;
    expect((await failure(mesh.call(id, 'Oslo'))).cause.message).toContain('redirects more than 3 times');
  });

  it('gets fresh credentials, which no record or error shows', async () => {
    let asked = 0;
    const options = { token: async () => `sesame-${++asked}`, headers: { 'x-key': 'sesame' } };
    const { mesh, server, record } = await connect(echo, {}, options);
    server.intercept = (_, response) => response.writeHead(401).end('sesame is wrong');
    const errors = [
      (await failure(mesh.call(id, 'Oslo'))).cause,
      await failure(registerA2a(mesh, `${server.url}?key=sesame`)),
      await failure(registerA2a(mesh, server.url.replace('//', '//me:sesame@'))),
      await failure(registerA2a(mesh, server.url, { token: 'open\nsesame' })),
    ];
    expect(server.requests[1]?.headers).toMatchObject({ authorization: 'Bearer sesame-2', 'x-key': 'sesame' });
    expect(errors.map(({ code }) => code)).toEqual([
      'NOT_PERMITTED',
      'NOT_PERMITTED',
      'INVALID_ARGUMENT',
      'INVALID_ARGUMENT',
    ]);
    expect(JSON.stringify([record, errors, errors.map(String)])).not.toContain('sesame');
  });

  it.each([true, false])('is bounded, with streaming %s', async (streaming) => {
    const flood = async (turn: Turn) => {
      turn.begin();
      for (let i = 0; i < 30; i++) turn.chunk({ text: 'x'.repeat(1_000) });
      await never;
    };
    const { mesh, server } = await connect(flood, { streaming }, { maxBytes: 10_000 });
    expect((await failure(mesh.call(id, 'Oslo'))).cause).toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });
    await until(() => expect(server.cancelled).toHaveLength(1));
  });

  it('is cut to fit the registry, unless the operator describes the agent', async () => {
    const skills = Array.from({ length: 200 }, (_, i) => ({
      id: `s${i}`,
      description: '"\u0001'.repeat(300),
      tags: ['', 7],
    }));
    const card = { name: 'team/Bücher@*', description: '😀'.repeat(5_000), version: 'v'.repeat(500), skills };
    const { mesh, server, record } = await connect(echo, { card });
    expect(record.description).toBe('😀'.repeat(512));
    const unnamed = await registerA2a(mesh, server.url);
    expect(unnamed.record).toMatchObject({ id: expect.stringMatching(/^a2a-[\da-f]{12}$/), capabilities: [] });
    const own = await registerA2a(mesh, server.url, { id: 'own', metadata: { capabilities: ['a'], timeoutMs: 5 } });
    expect(own.record).toMatchObject({ id: 'own', capabilities: ['a'], timeoutMs: 5 });
  });

  it.each([
    [404, '', 'NOT_FOUND'],
    [503, '', 'NOT_DELIVERED'],
    [200, '<html>', 'INVALID_ARGUMENT'],
    [200, 'null', 'INVALID_ARGUMENT'],
    [200, '{"name":"a","supportedInterfaces":[{"protocolBinding":"GRPC"}]}', 'INVALID_ARGUMENT'],
  ])('is no card with status %i and %j', async (status, body, code) => {
    const paths: string[] = [];
    const { url } = await listen(
      (request, response) => paths.push(String(request.url)) && response.writeHead(status).end(body),
    );
    const mesh = await newMesh();
    for (const path of ['/a', '/a/', '/card.json'])
      await expect(registerA2a(mesh, url + path)).rejects.toMatchObject({ code });
    expect(paths).toEqual(['/a/.well-known/agent-card.json', '/a/.well-known/agent-card.json', '/card.json']);
  });
});

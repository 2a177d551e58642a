import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { httpHandler } from '../../../src/http.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { refusedForms } from '../../saved-forms.ts';
import { apiOf, type Json, token } from './api.ts';

let mesh: Mesh;
beforeEach(async () => {
  mesh = await createMesh();
  await mesh.registry.register('echo', (message) => message);
});
afterEach(() => mesh.stop());

const json = async (response: Promise<Response>): Promise<Json> => (await response).json();
const post = (body: string | Uint8Array<ArrayBuffer>) => ({ method: 'POST', body });

/** Registers an agent that never answers. Returns the signals of its calls. */
async function hanging() {
  const signals: AbortSignal[] = [];
  await mesh.registry.register('hang', (_, { signal }) => {
    signals.push(signal);
    return new Promise((resolve) => signal.addEventListener('abort', () => resolve(null)));
  });
  return signals;
}

describe('access', () => {
  it.each([{ token: undefined }, { token: 'a-short-secret' }, { token, origins: ['*'] }, { token, maxRequest: 1 }])(
    'refuses the options %j, and shows no token',
    (options) => {
      expect(() => httpHandler(mesh, options as never)).toThrow(
        expect.objectContaining({
          code: 'INVALID_ARGUMENT',
          message: expect.not.stringMatching(/a-short|these-tests/),
        }),
      );
    },
  );

  it.each(['', 'Bearer wrong', token])('refuses the authorization "%s"', async (authorization) => {
    const api = await apiOf(mesh);
    const { status, headers } = await api.ask('counter', { name: 'n', add: 1 }, { authorization });
    expect([status, headers.get('www-authenticate')]).toEqual([401, 'Bearer']);
    expect((await api.send('openapi.json', { headers: { authorization } })).status).toBe(401);
    expect(await mesh.coordination.counter('n').get()).toBe(0);
  });

  it('serves administration only on request, and never what touches the process or its files', async () => {
    const [api, admin] = [await apiOf(mesh), await apiOf(mesh, { admin: true })];
    expect((await api.ask('status')).status).toBe(403);
    expect((await json(api.send('openapi.json'))).paths).not.toHaveProperty(['/v1/status']);
    expect(await admin.ok('status')).toBeTypeOf('object');
    expect(await admin.ok('tasks/pause', { queue: 'q' })).toMatchObject({ paused: true });
    for (const path of ['drain', 'doctor', 'lock/release']) expect((await admin.ask(path)).status).toBe(404);
  });

  it('lets only the named origins use it from pages', async () => {
    const api = await apiOf(mesh, { origins: ['https://app.example'] });
    const allowed = async (origin: string, method: string) => {
      const authorization = method === 'GET' ? `Bearer ${token}` : '';
      const { status, headers } = await api.send('agents/list', { method, headers: { origin, authorization } });
      return [status, headers.get('access-control-allow-origin')];
    };
    expect(await allowed('https://app.example', 'OPTIONS')).toEqual([204, 'https://app.example']);
    expect(await allowed('https://app.example', 'GET')).toEqual([200, 'https://app.example']);
    expect(await allowed('https://other.example', 'OPTIONS')).toEqual([401, null]);
    expect(await allowed('https://other.example', 'GET')).toEqual([200, null]);
  });

  it('works under a prefix', async () => {
    const { answer } = await apiOf(mesh);
    const get = (path: string) =>
      json(answer(new Request(`http://api/v1/mesh/v1/${path}`, { headers: { authorization: `bearer ${token}` } })));
    expect(await get('agents/list')).toMatchObject([{ id: 'echo' }]);
    expect((await get('openapi.json')).servers).toEqual([{ url: '/v1/mesh' }]);
  });
});

describe('paths', () => {
  const statusAt = async (path: string, options = {}) => {
    const headers = { authorization: `Bearer ${token}` };
    const response = await httpHandler(mesh, { token, ...options })(new Request(`http://api${path}`, { headers }));
    return response.headers.get('location') ?? response.status;
  };

  it('never reach another route from below one', async () => {
    const { paths } = await json((await apiOf(mesh, { admin: true })).send('openapi.json'));
    for (const prefix of ['', '/mesh', '/v1/mesh']) {
      expect(await statusAt(`${prefix}/v1/agents/list`)).toBe(200);
      for (const path of [...Object.keys(paths), '/v1/openapi.json']) {
        expect([path, await statusAt(`${prefix}${path}/v1/agents/list`)]).toEqual([path, 404]);
      }
    }
  });

  it('may end with one slash', async () => {
    expect([await statusAt('/v1/agents/list/'), await statusAt('/v1/agents/list//')]).toEqual([200, 404]);
    expect(await statusAt('/v1/agents/list/', { prefix: '', trailingSlash: true })).toBe(200);
  });

  it('have one spelling below a known prefix', async () => {
    const at = (path: string) => statusAt(path, { prefix: '/mesh' });
    expect(await at('/mesh/v1/agents/list')).toBe(200);
    const others = ['/v1/agents/list', '/mesh/x/v1/agents/list', '/mesh/v1//agents/list', '/mesh/v1/agents%2Flist'];
    for (const path of [...others, '/mesh/v1/Agents/list']) expect([path, await at(path)]).toEqual([path, 404]);
    expect(await at('/mesh/v1/agents/list/?limit=1')).toBe('../list?limit=1');
  });
});

describe("the mesh's own names", () => {
  it('are refused in every field that names something', async () => {
    const api = await apiOf(mesh, { admin: true });
    const { paths } = await json(api.send('openapi.json'));
    const naming = ['queue', 'map', 'name', 'agent', 'id', 'workflow', 'as'];
    const samples: Json = {
      string: 'a',
      boolean: true,
      integer: 1,
      number: 1,
      array: ['a'],
      options: {},
      grant: {},
      update: { $bytes: '' },
      awareness: { $bytes: '' },
    };
    let tried = 0;
    for (const [path, { post }] of Object.entries<Json>(paths)) {
      const { properties, required } = post.requestBody.content['application/json'].schema;
      samples['participants'] = /^\/v1\/(barriers|votes)\//.test(path) ? ['a'] : [['a', 1]];
      const valid = Object.fromEntries(
        required.map((name: string) => [
          name,
          samples[name] ?? properties[name].enum?.[0] ?? samples[properties[name].type] ?? 1,
        ]),
      );
      for (const field of naming.filter((name) => name in properties)) {
        for (const name of ['quorate/alarms', 'zone/eu/quorate/http/keys', `outbox/${mesh.id}`]) {
          if (name === 'quorate/alarms' && /tasks\/(list|get|retry)$|schedules\/show$/.test(path)) continue;
          const { body } = await api.ask(path.slice('/v1/'.length), { ...valid, [field]: name });
          expect([path, body.data.fields]).toEqual([path, { [field]: expect.stringContaining("mesh's own") }]);
          tried += 1;
        }
      }
    }
    expect(tried).toBeGreaterThan(200);
    await api.ok('map/set', { map: 'outbox/mail', key: 'quorate/a', value: 'quorate/b' });
    expect(await api.ok('map/list', { map: 'outbox/mail', prefix: 'quorate/' })).toHaveLength(1);
  });

  it("let the node's token list and retry the calls of alarms, and no grant", async () => {
    const api = await apiOf(mesh);
    const queue = 'quorate/alarms';
    const calls = mesh.coordination.tasks(queue);
    await calls.add({ key: 'ring', input: 1, attempts: 1 });
    await (await calls.take())?.fail(new Error('no luck'));
    expect(await api.ok('tasks/list', { queue })).toMatchObject([{ key: 'ring', state: 'failed' }]);
    await api.ok('tasks/retry', { queue, key: 'ring' });
    expect((await calls.get('ring'))?.state).toBe('ready');
    const granted = await mesh.access.grant({ subject: 'ada', tasks: [{ prefix: '', can: ['manage'] }] });
    const headers = { authorization: `Bearer ${granted}` };
    const list = (name: string) =>
      httpHandler(mesh)(new Request(`http://localhost/v1/tasks/list?queue=${name}`, { headers }));
    expect([(await list('mail')).status, (await list(queue)).status]).toEqual([200, 400]);
  });

  it('are not listed, and no criteria select them', async () => {
    const api = await apiOf(mesh);
    await mesh.registry.register('quorate/leases/a', () => 'reached');
    await mesh.coordination.tasks('quorate/alarms').add({ input: 1 });
    await mesh.coordination.lock('quorate/streams/a');
    expect([await api.ok('tasks/list'), await api.ok('lock/list')]).toEqual([[], []]);
    expect(await api.ok('agents/list', { limit: 1, order: 'id', desc: true })).toMatchObject([{ id: 'echo' }]);
    for (const where of [{}, [], { id: ['echo', 'quorate/leases/a'] }, { id: { notIn: ['other'] } }]) {
      expect(await api.ok('agents/call-all', { where })).toMatchObject([{ item: { agent: 'echo' } }, { type: 'end' }]);
    }
    expect((await api.ask('agents/call', { where: { id: 'quorate/leases/a' } })).body.code).toBe('NO_MATCH');
  });
});

describe('input', () => {
  it.each([
    ['task/add', '{}', 404, "Did you mean 'tasks/add'?"],
    ['tasks/add', '{"queue":"q"', 400, 'not valid JSON'],
    ['tasks/add', '[]', 400, 'JSON object'],
    ['tasks/add', '{"queue":"q"}', 400, "'input' is missing"],
    ['tasks/add', '{"queue":"q","input":1,"delay_ms":1}', 400, "Did you mean 'delayMs'?"],
    ['tasks/add', '{"queue":"q","input":1,"priority":"1"}', 400, 'priority: must be a whole number'],
    ['tasks/add', '{"queue":"q","input":{"$bytes":"%"}}', 400, 'must hold base64'],
    ['tasks/add', `{"queue":"q","input":${'['.repeat(50_000)}${']'.repeat(50_000)}}`, 400, 'at most 64 levels'],
    ['tasks/add?queue=q', '{"input":1}', 400, 'no query'],
    ['tasks/delete', '{"queue":"q"}', 400, 'or `ended` or `state`'],
    ['tasks/result', '{"queue":"q","key":"k","timeoutMs":700000}', 400, 'at most 600000'],
    ['agents/call', '{"agent":"echo","message":1,"key":"b","after":"edit a"}', 409, 'Send that one first'],
  ])('explains a mistake (%#)', async (path, body, status, detail) => {
    const api = await apiOf(mesh);
    expect(await json(api.send(path, post(body)))).toMatchObject({ status, detail: expect.stringContaining(detail) });
  });

  it('takes a query for reading, and changes nothing by GET', async () => {
    const api = await apiOf(mesh);
    await mesh.coordination.map('m').set('12', 'twelve');
    expect((await json(api.send('map/get?map=m&key=12&timeoutMs=5000'))).value).toBe('twelve');
    expect(await json(api.send('agents/list?where={"id":"other"}&desc=false'))).toEqual([]);
    expect((await json(api.send('agents/list?limit=many'))).detail).toContain('must be a whole number');
    const { status, headers } = await api.send('map/delete?map=m&key=12');
    expect([status, headers.get('allow')]).toEqual([405, 'POST']);
  });

  it('takes byte order marks, and null for a field that is not set', async () => {
    const api = await apiOf(mesh);
    const text = '\ufeff{"agent":"echo","message":"é","method":null}';
    expect(await json(api.send('agents/call', post(Buffer.from(text))))).toEqual({ result: 'é' });
    for (const [, save] of refusedForms) {
      const refused = await api.send('agents/call', post(save(text.slice(1))));
      expect([refused.status, await refused.text()]).toEqual([400, expect.stringContaining('body is not UTF-8')]);
    }
  });
});

describe('values', () => {
  it('reach an agent with their types, and long integers with all digits', async () => {
    const api = await apiOf(mesh);
    const sent = '[{"$bytes":"aGk="},{"$date":"2026-01-01T01:00:00+01:00"},9007199254740993,{"$ref":"#"}]';
    await api.send('map/set', post(`{"map":"m","key":"k","value":${sent}}`));
    expect((await mesh.coordination.map('m').get('k'))?.value).toEqual([
      new Uint8Array([104, 105]),
      new Date('2026-01-01T00:00:00Z'),
      9007199254740993n,
      { $ref: '#' },
    ]);
    const message = { $error: { name: 'TypeError', message: 'no' } };
    expect(await api.ok('agents/call', { agent: 'echo', message })).toEqual({ result: message });
  });
});

describe('limits', () => {
  it('refuses a body that is too large', async () => {
    const api = await apiOf(mesh, { maxBodyBytes: 100 });
    expect((await api.ask('agents/call', { agent: 'echo', message: 'x'.repeat(100) })).status).toBe(413);
    for (let i = 0; i < 20; i++) await api.ok('agents/call', { agent: 'echo', message: 'x'.repeat(50) });
  });

  it('refuses requests beyond the rate', async () => {
    const api = await apiOf(mesh, { requestsPerSecond: 2 });
    const all = await Promise.all([1, 2, 3, 4].map(() => api.send('agents/list')));
    expect(all.map(({ status }) => status)).toEqual([200, 200, 429, 429]);
    expect(all[3]?.headers.get('retry-after')).toBe('1');
  });

  it.each([{ maxRequests: 4 }, { maxBodyBytes: 17 }])('holds only so much at once: %j', async (options) => {
    const [api, signals, leaving] = [await apiOf(mesh, options), await hanging(), new AbortController()];
    const waiting = [1, 2, 3, 4].map(() =>
      api.send('agents/call', { ...post('{"agent":"hang"}'), signal: leaving.signal }),
    );
    await expect.poll(() => signals.length).toBeGreaterThan(0);
    expect(await api.ask('agents/call', { agent: 'echo' })).toMatchObject({ status: 429 });
    leaving.abort();
    await Promise.all(waiting);
    expect(signals.every(({ aborted }) => aborted)).toBe(true);
    await api.ok('agents/call', { agent: 'echo' });
  });

  it('ends a wait', async () => {
    const [api, signals] = [await apiOf(mesh, { maxWaitMs: 1 }), await hanging()];
    await mesh.coordination.tasks('q').add({ key: 'k', input: 1 });
    expect(await api.ask('tasks/result', { queue: 'q', key: 'k' })).toMatchObject({ body: { code: 'TIMED_OUT' } });
    expect(await api.ask('agents/call', { agent: 'hang' })).toMatchObject({ body: { code: 'UNKNOWN_OUTCOME' } });
    expect(signals[0]?.aborted).toBe(true);
  });
});

describe('streams', () => {
  it('are events with heartbeats, which continue behind the last offset', async () => {
    const api = await apiOf(mesh, { heartbeatMs: 5, maxRequests: 1 });
    const topic = mesh.streams.get('t');
    const [first, second] = [await topic.append('a'), await topic.append('b\nc')];
    const headers = { accept: 'text/event-stream', 'last-event-id': first };
    const { body } = await api.send('streams/read?name=t&follow=true', { headers });
    let text = '';
    for await (const part of body ?? []) {
      text += Buffer.from(part);
      if (text.endsWith(':\n\n')) break;
    }
    expect(text.split('\n')).toEqual([`id: ${second}`, expect.stringMatching(/^data: .*"b\\nc"/), '', ':', '', '']);
    await api.ok('agents/list');
  });

  it('do not seem complete when the node stops', async () => {
    const api = await apiOf(mesh);
    await mesh.streams.get('t').append('a');
    const response = await api.send('streams/read?name=t&follow=true');
    const text = response.text();
    await mesh.stop();
    expect(JSON.parse((await text).trim().split('\n').at(-1) ?? '')).toMatchObject({ problem: { code: 'STOPPED' } });
    expect((await api.ask('map/get', { map: 'm', key: 'k' })).status).toBe(503);
  });
});

it('counts a client that has left before its request began as no fault of the server', async () => {
  const asked = { headers: { authorization: `Bearer ${token}` }, signal: AbortSignal.abort() };
  const answer = httpHandler(mesh, { token })(new Request('http://localhost/v1/map/watch?map=a', asked));
  expect(await json(answer)).toMatchObject({ status: 504, data: { reason: 'cancelled' } });
});

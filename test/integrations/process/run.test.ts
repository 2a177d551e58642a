/** `runMesh` on a mesh of one process. test/process/templates.test.ts sends real signals. */
import { once } from 'node:events';
import { createServer, get } from 'node:http';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client.ts';
import { type RunMeshOptions, runMesh, type ServedAddresses, type StartApplication } from '../../../src/http.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { dashboardToken } from '../../../src/integrations/dashboard/mount.ts';
import { splitOptions } from '../../../src/integrations/process/settings.ts';
import { freePort } from '../../ports.ts';

afterEach(() => vi.unstubAllEnvs());

function running(options: RunMeshOptions, start: StartApplication) {
  const stopper = new AbortController();
  const started = Promise.withResolvers<ServedAddresses>();
  const ended = runMesh({ mode: 'local', signal: stopper.signal, onStarted: started.resolve, ...options }, start);
  const settled = Promise.allSettled([ended]);
  onTestFinished(async () => {
    stopper.abort();
    await settled;
  });
  return { started: started.promise, ended, stop: () => stopper.abort() };
}

const answerOf = async (url: string, token?: string): Promise<[number, string]> => {
  const response = await fetch(url, { headers: token ? { authorization: `Bearer ${token}` } : {} });
  return [response.status, await response.text()];
};
const listening = (answer: Parameters<typeof createServer>[1] = (_, response) => response.end('mine')) =>
  createServer(answer).listen(0, '127.0.0.1');

it('is alive at once, and ready only when the application has started', async () => {
  const [monitoring, inside, loaded] = [await freePort(), Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const { started } = running({ monitoring, release: 'v7' }, () => {
    inside.resolve();
    return loaded.promise;
  });
  await inside.promise;
  const at = `http://127.0.0.1:${monitoring}`;
  expect(await answerOf(`${at}/livez`)).toEqual([200, 'alive\n']);
  expect(await answerOf(`${at}/readyz?verbose`)).toEqual([503, expect.stringContaining('✗ starting')]);
  loaded.resolve();
  expect(await started).toMatchObject({ monitoring: at, server: undefined });
  expect(await answerOf(`${at}/readyz`)).toEqual([200, 'ready\n']);
  expect((await answerOf(`${at}/metrics`))[1]).toMatch(/^quorate_ready\{.*\} 1$/m);
});

it("adds health routes and clients to the application's server, and nothing private", async () => {
  let token = '';
  const { started } = running({}, async (mesh) => {
    mesh.agents.host(defineAgent({ name: 'greeter', clients: ['greet'], actions: { greet: () => 'hello' } }));
    token = await mesh.access.grant({ subject: 'ada', agents: ['greeter/ada'] });
    const findings = [{ check: 'runs', level: 'warn', found: 'a secret', advice: '' } as const];
    vi.spyOn(mesh, 'health').mockReturnValue({ alive: true, ready: true, findings });
    return listening();
  });
  const { server = '', monitoring, dashboard } = await started;
  const verbose = `${monitoring}/readyz?verbose`;
  for (const bearer of [undefined, token]) expect(await answerOf(verbose, bearer)).toEqual([200, 'ready\n! runs\n']);
  expect(await answerOf(verbose, dashboard?.split('#token=')[1])).toEqual([200, expect.stringContaining('a secret')]);
  expect(await answerOf(`${server}/readyz?verbose`)).toEqual([200, 'ready\n']);
  for (const path of ['/metrics', '/quorate/', '/constructor'])
    expect(await answerOf(server + path)).toEqual([200, 'mine']);
  // A load balancer asks under the public name.
  const [response] = await once(get(`${server}/livez`, { headers: { host: 'app.example' }, agent: false }), 'response');
  expect(response.resume().statusCode).toBe(200);
  using client = connect(server, { token });
  expect(await client.agents.get<{ greet(): string }>('greeter', 'ada').greet()).toBe('hello');
});

it('turns unready at a stop, and leaves the mesh only after open requests and registered work', async () => {
  const [asked, answer, work] = [1, 2, 3].map(() => Promise.withResolvers<void>());
  const seen: string[] = [];
  const { started, ended, stop } = running({}, (mesh, { signal, waitUntil }) => {
    mesh.on('stopped', () => seen.push('stopped'));
    const count = async (name: string) => seen.push(`${name} ${await mesh.coordination.counter('uses').add(1)}`);
    waitUntil(once(signal, 'abort').then(() => work!.promise.then(() => count('work'))));
    return listening(async (_, response) => {
      asked!.resolve();
      await answer!.promise;
      await count('request');
      response.end('whole');
    });
  });
  const { server, monitoring } = await started;
  const request = answerOf(`${server}/`);
  await asked!.promise;
  stop();
  expect(await answerOf(`${monitoring}/readyz?verbose`)).toEqual([503, expect.stringContaining('✗ stopping')]);
  await expect(fetch(`${server}/readyz`)).rejects.toThrow('fetch failed');
  work!.resolve();
  await expect.poll(() => seen).toEqual(['work 1']);
  expect((await answerOf(`${monitoring}/livez`))[0]).toBe(200);
  answer!.resolve();
  expect(await request).toEqual([200, 'whole']);
  await ended;
  expect(seen).toEqual(['work 1', 'request 2', 'stopped']);
  await expect(fetch(`${monitoring}/livez`)).rejects.toThrow('fetch failed');
});

it('gives up a request that never ends after graceMs, and says so', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  const { started, ended, stop } = running({ graceMs: 0, clients: false }, () =>
    listening((_, response) => response.write('for ever')),
  );
  const response = await fetch(`${(await started).server}/`);
  stop();
  await expect(response.text()).rejects.toThrow('terminated');
  await ended;
  expect(warn).toHaveBeenCalledWith(expect.stringContaining("raise 'graceMs'"), expect.anything());
});

it('can be stopped while the application starts, and gives the signals back', async () => {
  const before = process.listenerCount('SIGTERM');
  const inside = Promise.withResolvers<Mesh>();
  const { ended, stop } = running({}, (mesh) => new Promise<void>(() => inside.resolve(mesh)));
  const mesh = await inside.promise;
  expect(process.listenerCount('SIGTERM')).toBe(before + 1);
  stop();
  await ended;
  expect([mesh.status().state, process.listenerCount('SIGTERM')]).toEqual(['stopped', before]);
});

it('ends when the application stops the mesh', async () => {
  const inside = Promise.withResolvers<Mesh>();
  const { started, ended } = running({}, (mesh) => inside.resolve(mesh));
  await started;
  await (await inside.promise).stop();
  await expect(ended).resolves.toBeUndefined();
});

const broken = new Error('The database is gone.');
it.each<[string, StartApplication, object]>([
  ['its start throws', () => Promise.reject<void>(broken), broken],
  ['its work rejects', (_, { waitUntil }) => waitUntil(Promise.reject(broken)), broken],
  [
    'its port is taken',
    async () => {
      const [port, first] = [await freePort(), createServer()];
      await once(first.listen(port, '127.0.0.1'), 'listening');
      onTestFinished(() => void first.close());
      return createServer().listen(port, '127.0.0.1');
    },
    { code: 'PORT_IN_USE' },
  ],
])('stops the node and rejects if %s', async (_, start, error) => {
  let node: Mesh | undefined;
  const { ended } = running({}, (mesh, shutdown) => {
    node = mesh;
    return start(mesh, shutdown);
  });
  await expect(ended).rejects.toMatchObject(error);
  expect(node?.status().state).toBe('stopped');
});

it.each([
  [{ monitoring: 'http://localhost:9464' }, /monitoring must be a port/],
  [{ monitoring: 70_000 }, /monitoring must be a port/],
  [{ dashboard: { token: 'a'.repeat(16) } }, /dashboard.* must be false/],
  [{ clients: { pth: '/ws' } }, /no option 'pth'/],
  [{ clients: {} }, /no server for them/],
  [{ graceMs: -1 }, /graceMs/],
  [{ relase: 'v1' }, /relase/],
])('refuses %j', async (options, message) => {
  await expect(runMesh(options as RunMeshOptions, () => undefined)).rejects.toThrow(message);
});

it('admits the token of the environment to the dashboard', async () => {
  const secret = 'the-token-of-all-replicas';
  vi.stubEnv('QUORATE_DASHBOARD_TOKEN', secret);
  const { dashboard, monitoring } = await running({}, () => undefined).started;
  expect(dashboard).toBe(`${monitoring}/#token=${secret}`);
  const ask = async (token: string) => {
    const request = { method: 'POST', headers: { authorization: `Bearer ${token}` }, body: '{"operation":"members"}' };
    const response = await fetch(`${monitoring}/ask`, request);
    await response.text();
    return response.status;
  };
  expect([await ask(secret), await ask('$QUORATE_DASHBOARD_TOKEN')]).toEqual([200, 401]);
  vi.stubEnv('QUORATE_DASHBOARD_TOKEN', 'short');
  await expect(runMesh({}, () => undefined)).rejects.toThrow('QUORATE_DASHBOARD_TOKEN must be a secret');
});

it('keeps its data on disk, unless the options or a link choose another mode', () => {
  const modeOf = (options: RunMeshOptions) => splitOptions(options).ofMesh.mode;
  expect([modeOf({}), modeOf({ mode: 'local' }), modeOf({ link: 'a line' })]).toEqual(['cluster', 'local', undefined]);
  vi.stubEnv('QUORATE_LINK', 'a line');
  expect([modeOf({}), modeOf({ link: false })]).toEqual([undefined, 'cluster']);
});

it('gives the holders of a network key one token, which is not the key', () => {
  const [one, again, other] = ['ab', 'AB', 'cd'].map((pair) => dashboardToken(pair.repeat(32)));
  expect(again).toBe(one);
  expect(new Set([one, other, 'ab'.repeat(32), dashboardToken(), dashboardToken()]).size).toBe(5);
});

it('serves neither a dashboard nor metrics that were turned off', async () => {
  const { dashboard, monitoring } = await running({ dashboard: false, telemetry: false }, () => undefined).started;
  expect(dashboard).toBeUndefined();
  for (const path of ['/', '/metrics']) expect((await answerOf(monitoring + path))[0]).toBe(404);
});

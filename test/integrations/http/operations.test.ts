/** Every operation for applications, with its real replies checked against the OpenAPI document. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { operationsByHeading } from '../../../src/control/operations.ts';
import { createMesh, defineAgent, type Mesh } from '../../../src/index.ts';
import { servedRoutes } from '../../../src/integrations/http/routes.ts';
import { openJury } from '../../control/operations/jury.ts';
import { apiOf, type Json, succeeded } from './api.ts';

let mesh: Mesh;
let api: Awaited<ReturnType<typeof apiOf>>;
beforeAll(async () => {
  mesh = await createMesh();
  api = await apiOf(mesh);
});
afterAll(() => mesh.stop());

const items = (lines: Json[]) => lines.filter(({ type }) => type === 'item').map(({ item }) => item);

it('lists, calls and streams agents', async () => {
  const metadata = { capabilities: ['text'], description: 'Shouts', inputSchema: { type: 'string' } };
  await mesh.registry.register('upper', (text: string) => text.toUpperCase(), metadata);
  await mesh.registry.register('broken', () => Promise.reject(new TypeError('no --method')), {
    capabilities: ['text'],
  });
  await mesh.registry.register('words', async function* (text: string) {
    yield* text.split(' ');
    if (text.endsWith('!')) throw new Error('too loud');
  });
  expect(await api.ok('agents/list', { where: { id: 'upper' } })).toMatchObject([{ id: 'upper', ...metadata }]);
  expect(await api.ok('agents/search', { where: { id: 'upper' } })).toMatchObject({ agents: [{ id: 'upper' }] });
  expect(await api.ok('agents/call', { agent: 'upper', message: 'a' })).toEqual({ result: 'A' });
  expect(await api.ok('agents/call', { where: { id: 'upper' }, message: '-' })).toEqual({ result: '-' });
  expect(await api.ok('agents/stream', { agent: 'words', message: 'a b' })).toEqual([
    { type: 'item', item: 'a' },
    { type: 'item', item: 'b' },
    { type: 'end' },
  ]);
  expect((await api.ok('agents/stream', { agent: 'words', message: 'a!' })).at(-1)).toMatchObject({
    problem: { code: 'HANDLER_FAILED', cause: { message: 'too loud' } },
  });
  const all = items(await api.ok('agents/call-all', { where: { capabilities: 'text' }, message: 'b' }));
  expect(all.map(({ agent, ok }) => `${agent} ${ok}`).sort()).toEqual(['broken false', 'upper true']);
  expect(await api.ask('agents/call', { agent: 'broken' })).toMatchObject({
    status: 424,
    body: { detail: expect.stringContaining('no --method'), cause: { name: 'TypeError' } },
  });
  for (const route of ['agents/call', 'agents/stream']) {
    expect(await api.ask(route, { agent: 'nobody' })).toMatchObject({ status: 404, body: { code: 'REJECTED' } });
  }
});

it('attaches to calls, and watches agents', async () => {
  const kind = mesh.agents.host(defineAgent({ name: 'lamp', actions: { on() {} }, publish: () => 'off' }));
  expect((await api.ok('agents/attach', { agent: 'lamp/a', method: 'on', key: 'k' })).id).toMatch(/^lamp\/a\/on:/);
  expect(items(await api.ok('agents/watch', { agent: 'lamp/a' }, {}, 1))).toEqual([{ state: 'off' }]);
  await kind[Symbol.asyncDispose]();
});

it('adds, reads and manages tasks', async () => {
  const queue = 'pages';
  const tasks = mesh.coordination.tasks(queue);
  const key = await api.ok('tasks/add', { queue, input: { url: '/' }, group: 'ada' });
  await api.ok('tasks/add', { queue, input: null, key: 'later', after: [key], delayMs: 60_000 });
  const first = await tasks.take();
  await api.ok('tasks/retry', { queue, key });
  await first?.giveBack();
  const task = await tasks.take();
  const asking = task?.askHuman('Go on?');
  await expect.poll(() => api.ok('tasks/questions')).toMatchObject([{ queue, key, question: 'Go on?' }]);
  expect(await api.ok('tasks/list', { queue })).toHaveLength(2);
  await api.ok('tasks/answer', { queue, key, answer: { go: true } });
  await task?.finish(await asking);
  expect(await api.ok('tasks/result', { queue, key })).toEqual({ result: { go: true } });
  expect(await api.ok('tasks/get', { queue, key })).toMatchObject({ state: 'done', input: { url: '/' } });
  expect(await api.ok('tasks/list')).toMatchObject([{ queue, tasks: { done: 1, waiting: 1 } }]);
  await api.ok('tasks/cancel', { queue, keys: ['later'] });
  expect(await api.ok('tasks/delete', { queue, ended: true })).toEqual({ deleted: 2 });
  await tasks.add({ key: 'bad', input: 1, attempts: 1 });
  await (await tasks.take())?.fail(new Error('outer', { cause: new Error('inner') }));
  expect(await api.ok('tasks/get', { queue, key: 'bad' })).toMatchObject({ failure: { cause: { message: 'inner' } } });
});

it('shows locks and claims', async () => {
  expect((await api.ask('lock/show', { name: 'report' })).status).toBe(204);
  await using lock = await mesh.coordination.lock('report');
  await using _claim = await mesh.coordination.claim(['src'], { purpose: 'tidy', agent: 'ada' });
  expect(await api.ok('lock/show', { name: 'report' })).toMatchObject({ holders: [{ token: lock.token }] });
  expect(await api.ok('lock/list')).toMatchObject([{ name: 'report' }]);
  expect(await api.ok('claims')).toMatchObject([{ paths: ['src'], purpose: 'tidy' }]);
});

it('starts, signals, approves and reads runs', async () => {
  mesh.workflows.define('publish', async (flow, title: string) => {
    const draft = await flow.step('draft', () => `${title}: ${title.length}`);
    const tags = await flow.event('tags');
    const { by } = await flow.approve('publish', { draft });
    return { draft, tags, by };
  });
  const { id } = await api.ok('workflows/start', { workflow: 'publish', input: 'News' });
  expect((await api.ok('workflows/pause', { id })).state).toBe('paused');
  await api.ok('workflows/resume', { id });
  await api.ok('workflows/signal', { id, event: 'tags', value: ['a'] });
  const waitsFor = async () => (await api.ok('workflows/status', { id })).waitsFor;
  await expect.poll(waitsFor).toMatchObject([{ kind: 'approval', question: { draft: 'News: 4' } }]);
  await api.ok('workflows/approve', { id, name: (await waitsFor())[0].id });
  expect(items(await api.ok('workflows/watch', { id })).at(-1).state).toBe('done');
  expect(await api.ok('workflows/result', { id })).toEqual({
    result: { draft: 'News: 4', tags: ['a'], by: 'an HTTP client' },
  });
  expect(await api.ok('workflows/input', { id })).toEqual({ input: 'News' });
  expect(await api.ok('workflows/steps', { id })).toHaveLength(3);
  expect(await api.ok('workflows/tree', { id })).toMatchObject({ origin: id, runs: [{ id, level: 0 }] });
  expect((await api.ok('workflows/show', { id })).history.at(-1).what).toBe('ended');
  const again = await api.ok('workflows/rerun', { id, from: 2 });
  await api.ok('workflows/cancel', { id: again.id });
  expect(await api.ask('workflows/result', { id: again.id })).toMatchObject({ status: 424 });
  expect(await api.ok('workflows/list')).toHaveLength(2);
  expect(await api.ok('workflows/delete', { ended: true })).toMatchObject({ deleted: 2, kept: 0, spared: [] });
  expect(await api.ok('workflows/start', { workflow: 'pubish' })).toMatchObject({ defined: ['publish'] });
});

it('changes selected runs and agents', async () => {
  await mesh.workflows.start('idle', null, { id: 'one' });
  for (const verb of ['pause', 'resume', 'cancel', 'rerun', 'delete']) {
    const { id } = await api.ok(`workflows/${verb}-each`, { where: 'id=one' });
    expect(await api.ok('workflows/progress', { id })).toMatchObject({ state: 'done', done: 1 });
  }
  expect(await api.ok('agents/call-each', { where: 'id=upper', action: 'a', dryRun: true })).toMatchObject({ done: 0 });
});

it('selects and counts runs and agents', async () => {
  await mesh.workflows.start('unserved', null, { id: 'selected' });
  for (const [group, id] of [
    ['workflows', 'selected'],
    ['agents', 'upper'],
  ]) {
    expect(await api.ok(`${group}/select`, { where: { id } })).toMatchObject({ items: [{ id }] });
    expect(await api.ok(`${group}/count`, { where: { id }, by: ['home'] })).toMatchObject({ total: 1 });
  }
});

it('selects and changes tasks and approvals', async () => {
  await mesh.coordination.tasks('selected').add({ key: 'k', input: { n: 1 } });
  const where = 'queue=selected input.n=1';
  const { items: found } = await api.ok('tasks/select', { where, fields: ['input.n'] });
  expect(found).toMatchObject([{ fields: { 'input.n': 1 } }]);
  expect(await api.ok('tasks/count', { where })).toMatchObject({ total: 1 });
  for (const verb of ['cancel', 'delete'])
    expect(await api.ok(`tasks/${verb}-each`, { where })).toMatchObject({ done: 1 });
  for (const [route, more] of Object.entries({
    'tasks/retry': {},
    'tasks/answer': { answer: 1 },
    'workflows/approve': {},
  }))
    expect(await api.ok(`${route}-each`, { where: 'input.n=1', dryRun: true, ...more })).toMatchObject({ done: 0 });
});

it('imports and exports', async () => {
  const line = { type: 'agent', id: 'note/a', kind: 'note', state: { text: 'hi' } };
  expect(await api.ok('import', { lines: [line] })).toMatchObject({ created: 1 });
  expect(items(await api.ok('agents/export', { where: 'note/a' }))[1]).toMatchObject(line);
  expect(items(await api.ok('export', { prefix: 'note/' }))[1]).toMatchObject(line);
});

it('reads and sets variables with plain JSON', async () => {
  using heat = mesh.variables.float('heat', { default: 0.5, min: 0, max: 1 });
  using size = mesh.variables.choice('size', { choices: ['1', '2'], default: '1' });
  expect(items(await api.ok('variables/watch', { name: 'heat' }, {}, 1))).toMatchObject([{ value: 0.5 }]);
  await api.ok('variables/set', { name: 'heat', value: 0.75 });
  await api.ok('variables/coordinate', { name: 'size', value: '2' });
  expect([heat.value, size.value]).toEqual([0.75, '2']);
  expect(await api.ok('variables/get', { name: 'heat' })).toMatchObject({ variable: { value: 0.75 } });
  expect(await api.ok('variables/mirror', { name: 'heat' })).toBeUndefined();
  expect(await api.ok('variables/list')).toHaveLength(2);
  expect((await api.ask('variables/set', { name: 'size', value: '3' })).body.code).toBe('OUT_OF_RANGE');
  expect(await api.ok('variables/withdraw', { name: 'heat' })).toMatchObject({ withdrawn: true });

  using _cache = mesh.variables.boolean('cache', { learn: true });
  expect(await api.ok('variables/suggest', { name: 'cache' })).toEqual({ name: 'cache', value: false });
  expect(await api.ok('variables/report', { name: 'cache', value: true, score: 1 })).toMatchObject({ value: true });
  expect(await api.ok('variables/verdict', { name: 'cache', margin: 0.1 })).toMatchObject({
    is: 'unknown',
    margin: 0.1,
  });
});

it('takes from a rate limit, and pauses it', async () => {
  await api.ok('limits/acquire', { name: 'model', requestsPerSecond: 100 });
  await api.ok('limits/pause', { name: 'model', ms: 600_000 });
  expect(await api.ask('limits/acquire', { name: 'model' })).toMatchObject({ status: 429 });
});

it('reads and writes maps and counters', async () => {
  const entry = { map: 'users', key: 'ada' };
  const { version } = await api.ok('map/set', { ...entry, value: { age: 36 }, ifVersion: 0 });
  expect(await api.ask('map/set', { ...entry, value: 1, ifVersion: 0 })).toMatchObject({ status: 409 });
  expect(await api.ok('map/get', entry)).toEqual({ value: { age: 36 }, version });
  expect(await api.ok('map/list', { map: 'users' })).toEqual([{ key: 'ada', value: { age: 36 }, version }]);
  expect(await api.ok('map/list', { map: 'users', after: 'ad' })).toHaveLength(1);
  expect(await api.ok('map/list', { map: 'users', after: 'ada' })).toEqual([]);
  expect(items(await api.ok('map/watch', { map: 'users' }, {}, 1))).toMatchObject([{ key: 'ada' }]);
  expect(await api.ok('map/mirror', { map: 'users' })).toBeUndefined();
  await api.ok('map/delete', entry);
  expect(await api.ask('map/get', entry)).toMatchObject({ status: 404, body: { code: 'NOT_FOUND' } });
  expect(await api.ok('counter', { name: 'seats', add: -2 })).toBe(-2);
  expect(await api.ok('counters/delete', { name: 'seats' })).toBe(true);
  expect(await api.ok('counter', { name: 'seats' })).toBe(0);
  expect(await api.ask('map/list', { map: 'quorate/http/keys' })).toMatchObject({ status: 400 });
});

it('appends to streams, and reads them', async () => {
  const name = 'orders';
  const { offset } = await api.ok('streams/append', { name, value: 'tea', keepMs: 60_000 });
  await api.ok('streams/append', { name, value: 'cake' });
  await mesh.streams.get('audit', { keepMs: Infinity }).append(1);
  expect(items(await api.ok('streams/read', { name, after: offset }))).toMatchObject([{ value: 'cake' }]);
  expect(await api.ok('streams/info', { name })).toMatchObject({ state: 'topic', items: 2 });
  expect(await api.ok('streams/list')).toHaveLength(2);
  expect(await api.ok('streams/delete', { name })).toEqual({ deleted: 1 });
  expect((await api.ask('streams/read', { name })).status).toBe(404);
});

it('lists the subscriptions of agents', async () => {
  const cook = defineAgent({
    name: 'cook',
    actions: { hire: ({ subscribe }) => subscribe('meals', 'make'), make() {} },
  });
  await using cooks = mesh.agents.host(cook);
  await cooks.get('ada').hire();
  const subscription = { topic: 'meals', agent: 'cook/ada', action: 'make', lag: 0, missed: 0 };
  expect(await api.ok('streams/subscriptions')).toEqual([subscription]);
  await mesh.agents.delete('cook/ada');
  expect(await api.ok('streams/subscriptions')).toEqual([]);
});

it('edits and watches documents', async () => {
  const name = 'plan';
  const update = { $bytes: 'AQEBAAQBAAJoaQA=' };
  await api.ok('documents/edit', { name, update });
  expect((await mesh.documents.open(name)).getText().toString()).toBe('hi');
  expect(items(await api.ok('documents/watch', { name }, {}, 1))).toMatchObject([{ update }]);
  const lines = (await api.send('documents/watch?name=plan')).body?.getReader();
  const { visit } = JSON.parse(new TextDecoder().decode((await lines?.read())?.value)).item.start;
  await api.ok('documents/present', { name, visit, awareness: { $bytes: 'AA==' } });
  await lines?.cancel();
});

it('holds votes, auctions and barriers for people', async () => {
  const [id, as, invited] = ['lunch', 'subject:ada', [{ subject: 'ada' }]];
  const decided = api.ok('votes/propose', { id, participants: invited, proposal: 'soup' });
  await expect.poll(() => api.ok('votes/list', { as })).toMatchObject([{ id, proposal: 'soup' }]);
  expect((await api.ask('votes/cast', { id, accept: true })).body.detail).toContain('`as` must name');
  await api.ok('votes/cast', { id, as, accept: true, value: 'salad', reason: 'summer' });
  expect(await decided).toMatchObject({ accepted: true, value: 'salad' });
  expect(await api.ok('votes/result', { id })).toEqual(await decided);

  const dutch = { mechanism: 'dutch', startPrice: 9, stepBy: 1, stepMs: 60_000 };
  await api.ok('auction/open', { id, resource: 'seat', bidders: invited, ...dutch });
  expect(await api.ok('auction/list', { as })).toMatchObject([{ id }]);
  expect(await api.ok('auction/bid', { id, as, amount: 12 })).toMatchObject({ agent: as, amount: 9 });
  expect(await api.ok('auction/result', { id })).toMatchObject({ winner: { agent: as }, price: 9 });
  expect(items(await api.ok('auction/watch', { id }))).toEqual([await api.ok('auction/show', { id })]);

  await api.ok('barriers/open', { id, participants: invited });
  expect(await api.ok('barriers/arrive', { id, as })).toMatchObject({ generation: 1, arrived: 1 });
  expect(await api.ok('barriers/status', { id })).toMatchObject({ generation: 2, missing: [as] });
});

it('lets people answer a round', async () => {
  const { id, run } = await openJury(mesh, ['judge/busy', 'judge/odd', { subject: 'ada' }, { subject: 'bob' }]);
  expect(await api.ok('rounds/list', { as: 'ada' })).toMatchObject([{ id, awaited: 2 }]);
  await api.ok('rounds/answer', { id, as: 'ada', value: 'red' });
  expect(await api.ok('rounds/show', { id })).toMatchObject({ missing: [{ subject: 'bob' }] });
  await api.ok('rounds/abstain', { id, as: 'bob' });
  const reason = await run.result();
  expect(await api.ok('rounds/show', { id })).toMatchObject({ end: 'complete', decisions: [{ outcome: { reason } }] });
  expect((await api.ok('rounds/export', { id })).file).toContain('best draft');
});

it('forwards a call to the client that serves the agent', async () => {
  const offers = [{ type: 'agent', name: 'outside', methods: { '': {} } }];
  await api.ok('serving/open', { offers }, {}, 1);
  const lines = (
    await api.send('serving/open', { method: 'POST', body: JSON.stringify({ offers }) })
  ).body?.getReader();
  const next = async () => JSON.parse(new TextDecoder().decode((await lines?.read())?.value)).item;
  const { session } = await next();
  expect(await next()).toEqual({ messages: [{ type: 'ready' }] });
  const reply = mesh.call('outside', 2);
  const [{ id, input }] = (await next()).messages;
  await api.ok('serving/send', { session, messages: [{ type: 'end', id, value: 2 * input }] });
  expect(await reply).toBe(4);
  await lines?.cancel();
});

it('defines a joint variable, and rates its trials by context', async () => {
  const name = 'writer';
  const settings = {
    model: { choices: ['a', 'b'], default: 'a' },
    rate: { min: 1e-6, max: 1, default: 1e-3, scale: 'log' },
  };
  const learn = { goal: 'lowest', unit: 'ms' };
  await api.ok('variables/define', { name, type: 'joint', options: { settings, learn } }, {}, 1);
  const { id, value } = await api.ok('variables/trial', { name, context: 'fr', among: { model: ['b'] } });
  expect(value.model).toBe('b');
  for (const score of ['failed', 250])
    expect(await api.ok('variables/rate', { name, id, score })).toEqual({ counted: true });
  await api.ok('variables/report', { name, value, score: -3, context: 'de' });
  const { learnt } = (await api.ok('variables/get', { name, context: 'fr' })).explanation;
  expect(learnt).toMatchObject({ ...learn, trials: 1, contexts: ['de', 'fr'] });
  for (const wrong of [{ id: 'none' }, { score: 'good' }])
    expect((await api.ask('variables/rate', { name, id, score: 1, ...wrong })).body.code).toBe('INVALID_ARGUMENT');
});

it('adds and retires the choices of a variable, and forgets it', async () => {
  const terms = { choices: ['plain'], default: 'plain', learn: true, extensible: true } as const;
  const prompt = mesh.variables.choice('prompt', terms);
  const input = { name: 'prompt', choice: 'v2' };
  await api.ok('variables/add', { ...input, content: 'Be kind.', cap: 0.1 });
  expect(await api.ok('variables/trial', { name: 'prompt', among: ['v2'] })).toMatchObject({ content: 'Be kind.' });
  expect(await api.ok('variables/retire', input)).toMatchObject({ choices: ['plain'], retired: ['v2'] });
  expect(await api.ok('variables/content', input)).toEqual({ content: 'Be kind.' });
  prompt[Symbol.dispose]();
  expect(await api.ok('variables/forget', { name: 'prompt' })).toEqual({ forgotten: true });
});

it('brakes a variable, and gives the probability of a trial', async () => {
  using cache = mesh.variables.boolean('cache', { learn: true });
  const input = { name: 'cache', value: false };
  await api.ok('variables/cap', { ...input, share: 0.1 });
  expect((await api.ok('variables/floor', { ...input, share: 0.1 })).floors).toEqual([{ value: false, share: 0.1 }]);
  const { brakes } = await api.ok('variables/disable', input);
  expect(brakes).toEqual([{ kind: 'disabled', value: false, share: 0 }]);
  expect(await api.ok('variables/get', { name: 'cache' })).toMatchObject({ explanation: { value: true, brakes } });
  await api.ok('variables/pin', input);
  expect(await api.ok('variables/trial', { name: 'cache' })).toMatchObject({ value: false, probability: 1 });
  await api.ok('variables/release', input);
  expect(cache.explain().brakes).toBeUndefined();
});

it('defines a variable and a breaker, and finds the home of an agent', async () => {
  await api.ok('variables/define', { name: 'bold', type: 'boolean', options: { default: true } }, {}, 1);
  expect(mesh.variables.get('bold')?.value).toBe(true);
  expect(await api.ok('homes/of', { agent: 'chat/ada' })).toBe('');

  const open = async (route: string, input: object) => {
    await api.ok(route, input, {}, 1);
    const lines = (await api.send(route, { method: 'POST', body: JSON.stringify(input) })).body?.getReader();
    const { item } = JSON.parse(new TextDecoder().decode((await lines?.read())?.value));
    return { item, [Symbol.asyncDispose]: async () => lines?.cancel() };
  };
  const agent = 'weather';
  await using _ = await open('breakers/define', { agent, failureThreshold: 1 });
  await using passed = await open('breakers/begin', { agent });
  await api.ok('breakers/end', { agent, ...passed.item, verdict: 'failure' });
  expect(await api.ok('breakers/status', { agent })).toMatchObject([{ agent, state: 'open' }]);
});

it('has tried every operation for applications, and each has a route of its own', () => {
  const ofLeases = /^(leases\/|\w+\/acquire|tasks\/(take|progress|finish|fail)$)/; // See leases.test.ts.
  const routes = servedRoutes(false);
  expect(routes.map(([path]) => path).filter((path) => !succeeded.has(path) && !ofLeases.test(path))).toEqual([]);
  expect(routes.filter(([, { reply }]) => reply === undefined)).toEqual([]);
  const all = Object.values(operationsByHeading).flat();
  expect(servedRoutes(true)).toHaveLength(all.filter(({ access }) => access !== 'local').length);
  expect(all.filter(({ isAboutNode, access }) => isAboutNode && access !== 'local')).toEqual([]);
});

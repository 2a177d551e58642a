/** What a serving client may do, and what its loss means. python/tests/test_serving.py has the rest. */
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { servedCap } from '../../src/control/serving/served-counts.ts';
import { httpHandler } from '../../src/http.ts';
import { servedMesh } from './serving.ts';

const { mesh, serve } = await servedMesh();
afterAll(() => mesh.stop());

const agent = (name: string) => ({ type: 'agent', name, methods: { '': {} } });
const kind = (name: string) => ({ type: 'kind', name, methods: { go: { durable: true } }, idleMs: 1_000 });

it('needs the verb on all agents of a kind, and no internal name', async () => {
  expect((await serve(kind('chat'), { agents: [{ prefix: '', can: ['manage'] }] })).status).toBe(403);
  expect((await serve(kind('chat'), { agents: [{ prefix: 'chat/a/', can: ['serve'] }] })).status).toBe(403);
  expect((await serve(kind('chat'), { agents: [{ prefix: 'chat/', can: ['serve'] }] })).status).toBe(200);
  expect((await serve(kind('quorate'))).status).toBe(400);
});

it("cannot replace the node's own code, in any version", async () => {
  mesh.workflows.define('own', () => 1);
  mesh.agents.define('own', () => ({}));
  await mesh.registry.register('own', () => 1);
  for (const offer of [agent('own'), kind('own'), { type: 'workflow', name: 'own', version: 2 }])
    expect((await (await serve(offer)).line()).problem.code).toMatch(/^ALREADY_/);
});

it('answers only its own invocations, and its loss leaves their keys free', async () => {
  const first = await serve(agent('a'));
  await first.next('ready');
  const lost = expect(mesh.call('a', 1, { idempotencyKey: 'k' })).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' });
  const end = { type: 'end', id: (await first.next('call')).id, value: 'other' };
  const second = await serve(agent('a'), { subject: 'other' });
  await second.next('ready');
  expect([await second.send(end, first.session), await second.send(end), await second.send({})]).toEqual([
    404, 204, 400,
  ]);
  await first.leave();
  await lost;
  const again = mesh.call('a', 1, { idempotencyKey: 'k' });
  await second.send({ ...end, id: (await second.next('call')).id });
  expect(await again).toBe('other');
});

it('starts only the children that it is granted', async () => {
  const worker = await serve({ type: 'workflow', name: 'parent' }, { workflows: [{ name: 'parent', can: ['serve'] }] });
  await mesh.workflows.start('parent');
  const { id } = await worker.next('run');
  await worker.send({ type: 'turn', id, calls: [{ type: 'child', call: 0, name: 'own', options: {} }] });
  expect((await worker.next('outcome')).error.code).toBe('NOT_PERMITTED');
  await worker.send({ type: 'turn', id, calls: [{ type: 'child', call: 0, name: 'parent', options: { id: 'any' } }] });
  expect((await worker.next('outcome')).error.code).toBe('NOT_PERMITTED');
});

it('coordinates only within its grant, and as its own run', async () => {
  const worker = await serve(
    { type: 'workflow', name: 'planner' },
    { barriers: ['door'], locks: ['queue', { prefix: 'quorate/' }] },
  );
  await mesh.workflows.start('planner');
  const { id } = await worker.next('run');
  const people = [{ subject: 'ada' }];
  const refused = [
    { type: 'find', criteria: {}, options: {} },
    { type: 'propose', name: 'p', options: { participants: ['own'], proposal: 1 } },
    { type: 'propose', name: 'p', options: { participants: people, proposal: 1, id: 'chosen' } },
    { type: 'auction', name: 'a', options: { bidders: [{ id: 'own' }] } },
    { type: 'arrive', name: 'gate', options: {} },
    { type: 'arrive', name: 'door', options: { scope: 'zone' } },
    { type: 'lock', name: 'queue', options: { scope: 'zone' } },
    { type: 'lock', name: 'queue', options: { scope: 'home' } },
    ...['lock', 'semaphore'].map((type) => ({ type, name: 'gpu', options: {} })),
    ...['get', 'suggest', 'report'].map((type) => ({ type, name: 'heat', score: 1 })),
    { type: 'trial', name: 'heat', options: {} },
    { type: 'rate', name: 'heat', ticket: 'any', score: 1 },
  ];
  const errorOf = async (call: object) => {
    await worker.send({ type: 'turn', id, calls: [{ ...call, call: 0 }] });
    return (await worker.next('outcome')).error?.code;
  };
  for (const call of refused) expect([call, await errorOf(call)]).toEqual([call, 'NOT_PERMITTED']);
  expect(await errorOf({ type: 'lock', name: 'quorate/http/keys/k', options: {} })).toBe('INVALID_ARGUMENT');
  expect(await errorOf({ type: 'release', lock: 0 })).toBe('INVALID_ARGUMENT');
  const asAda = { type: 'arrive', name: 'door', options: { participants: people, as: 'subject:ada' } };
  expect(await errorOf(asAda)).toBe('NOT_PERMITTED');
});

it.each([
  ['cluster', 204],
  ['home', 403],
  ['zone', 403],
])('gets, with the scope %s and a plain name, the status %i', async (scope, status) => {
  const headers = { authorization: `Bearer ${await mesh.access.grant({ subject: 'ada', locks: ['safe'] })}` };
  const body = JSON.stringify({ name: 'safe', scope });
  const answer = await httpHandler(mesh, {})(new Request('http://api/v1/lock/show', { method: 'POST', headers, body }));
  expect(answer.status).toBe(status);
});

it('is exempt from the default limits, and not from chosen ones', async () => {
  const statuses = async (subject: string, limits: object, length: number) => {
    const worker = await serve(agent(subject), { subject, limits });
    return new Set(await Promise.all(Array.from({ length }, () => worker.send({ type: 'end', id: 0 }))));
  };
  expect(await statuses('usual', {}, 300)).toEqual(new Set([204]));
  expect(await statuses('chosen', { requestsPerSecond: 1 }, 50)).toContain(429);
});

const workflows = (count: number) => Array.from({ length: count }, (_, at) => ({ type: 'workflow', name: `w${at}` }));

it('is refused with too many workflows, and told what to do', async () => {
  const { problem } = await (await serve(workflows(10_001), { subject: 'many' })).line();
  expect(problem.code).toBe('LIMIT_EXCEEDED');
  expect(JSON.stringify(problem)).toContain(servedCap.advice);
});

it("shares that limit with its subject's other sessions, in which copies count once", async () => {
  const { most } = servedCap;
  Object.assign(servedCap, { most: 5 });
  onTestFinished(() => void Object.assign(servedCap, { most }));
  const finding = () => mesh.health().findings.find(({ check }) => check === 'limits')?.found;
  const [grant, kinds] = [{ subject: 'many' }, [kind('k1'), kind('k2')]];
  const copies = [await serve(workflows(4), grant), await serve(workflows(4), grant)];
  for (const copy of copies) await copy.next('ready');
  expect(finding()).toContain('(many): 4 of 5');
  await (await serve(kinds, { subject: 'another' })).next('ready');
  for (const copy of copies) {
    expect((await (await serve(kinds, grant)).line()).problem.code).toBe('LIMIT_EXCEEDED');
    await copy.leave();
  }
  await (await serve(kinds, grant)).next('ready');
  await expect.poll(finding, { timeout: 30_000 }).toBeUndefined();
});

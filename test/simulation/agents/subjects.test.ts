/** The calls of clients, and what handlers and runs learn of them. */
import { expect, it } from 'vitest';
import type { AccessGrant } from '../../../src/base/access/access.ts';
import { allows, defaultLimits } from '../../../src/base/access/grant.ts';
import { checkInput } from '../../../src/control/operation.ts';
import { type CallContext, defineAgent, type Flow, type Mesh } from '../../../src/index.ts';
import { operationAt } from '../../../src/integrations/http/routes.ts';
import { accounts } from './accounts.ts';

function clientOf(mesh: Mesh, subject: string, agents: AccessGrant['agents'] = [{ prefix: '' }]) {
  const client = {
    subject,
    limits: defaultLimits,
    may: allows.bind(undefined, { subject, agents, workflows: ['parent'] }),
  };
  return async (route: string, input: object) => {
    const operation = operationAt(route, 'POST', false);
    const answer = operation.run(mesh, checkInput(operation, input), {
      client,
      signal: new AbortController().signal,
    } as never);
    return (await (answer instanceof Promise ? answer : Array.fromAsync(answer))) as { result: string; id: string };
  };
}

it('runs a durable call once for each subject and key, also through the loss of its host', async () => {
  await using scene = await accounts();
  const { sim, caller, host } = scene;
  const [ada, bob] = [clientOf(caller, 'ada'), clientOf(caller, 'bob')];
  const named = { agent: 'account/ada', method: 'pay', key: 'k' };
  const call = { ...named, message: { name: 'a', ms: 3_000 } };
  const paying = ada('agents/call', call);
  await sim.advance(1_000);
  sim.crash(host());
  expect([await paying, await ada('agents/call', { ...call, again: true })]).toEqual([{ result: 1 }, { result: 1 }]);
  expect(await bob('agents/call', { ...call, again: true })).toEqual({ result: 2 });
  expect(await scene.ada.pay(call.message, { idempotencyKey: 'k' })).toBe(3);
  const start = { ...call, method: 'pay.start', again: true };
  expect(await ada('agents/attach', named)).toEqual({ id: (await ada('agents/call', start)).result });
  await expect(ada('agents/call', { ...start, message: {} })).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
});

it.each(['durable', 'supervised'])('repeats no plain call, and keeps a client to its methods: %s', async (sort) => {
  await using scene = await accounts();
  const { sim, caller, hosts } = scene;
  const got: unknown[] = [];
  const ask = (_: object, message: unknown) => got.push(message);
  if (sort === 'durable') hosts[0].agents.host(defineAgent({ name: 'any', queries: { ask }, retryQueries: false }));
  else hosts[0].agents.define('any', () => (message: unknown) => got.push(message));
  await sim.advance(2_000);
  const ada = clientOf(caller, 'ada', [{ name: 'any/a', methods: ['ask'] }]);
  const call = (more: object) => ada('agents/call', { agent: 'any/a', method: 'ask', key: 'k', ...more });
  await call({});
  await call({ noMessage: true });
  await expect(call({ again: true })).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' });
  await expect(call({ subject: 'bob' })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  await expect(call({ method: 'ask.start', key: undefined })).rejects.toThrow('no method');
  for (const method of [undefined, '', '.start', 'other', 'ask.start.start'])
    await expect(call({ method })).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  expect(got).toEqual([null, undefined]);
  const wide = clientOf(caller, 'bob');
  await expect(wide('agents/call', { agent: 'quorate\thost' })).rejects.toThrow("mesh's own");
  await expect(wide('agents/call', { where: { id: 'quorate\thost' } })).rejects.toMatchObject({ code: 'NO_MATCH' });
  for (const method of ['constructor', '__proto__', 'toString', 'pay.call'])
    await expect(wide('agents/call', { agent: 'account/a', method })).rejects.toThrow('no method');
});

it('tells handlers the subject, also of a cast that follows its agent, but not of a nested call', async () => {
  await using scene = await accounts();
  const { sim, caller, hosts } = scene;
  const noted: unknown[] = [];
  const handler = {
    ask: (_: unknown, { subject }: CallContext) => subject,
    nested: (_: unknown, { mesh }: CallContext) => mesh.call('who/b', null, { method: 'ask' }),
    note: (_: unknown, { subject, callerNode }: CallContext) =>
      sim.advance(1_000).then(() => noted.push([subject, callerNode.startsWith('via')])),
    async *items(_: unknown, { subject }: CallContext) {
      yield subject;
    },
  };
  for (const host of hosts) host.agents.define('who', () => handler, { concurrency: 1 });
  await sim.advance(2_000);
  const ada = clientOf(caller, 'ada');
  expect(await ada('agents/call', { agent: 'who/a', method: 'ask' })).toEqual({ result: 'ada' });
  expect(await ada('agents/stream', { agent: 'who/b', method: 'items' })).toEqual(['ada']);
  expect(await ada('agents/call-all', { where: { id: 'who/a' }, method: 'ask' })).toMatchObject([{ value: 'ada' }]);
  expect(await ada('agents/call', { agent: 'who/a', method: 'nested' })).toEqual({ result: undefined });
  for (const subject of ['a', 'b']) await caller.cast('who/a', null, { method: 'note', subject });
  await caller.agents.move('who/a');
  await sim.advance(3_000);
  expect(noted).toEqual([
    ['a', false],
    ['b', true],
  ]);
});

it('keeps the subject with a run, its children, its continuation and its rerun', async () => {
  await using scene = await accounts();
  const { sim, caller, hosts } = scene;
  hosts[0].workflows.define('child', (flow, isNew) => (isNew ? flow.subject : flow.continueAsNew(true)));
  hosts[0].workflows.define('parent', async (flow) => [flow.subject, await flow.child('child')]);
  const ask = async (flow: Flow) => [await flow.child('child'), await flow.sleep(9_000).then(() => flow.subject)];
  const who = defineAgent({ name: 'who', actions: { ask: ({ flow }) => ask(flow) }, clients: ['ask'] });
  hosts[1].agents.host(who, { idleMs: 2_000 });
  await sim.advance(2_000);
  const ada = clientOf(caller, 'ada');
  const run = caller.workflows.get((await ada('workflows/start', { workflow: 'parent' })).id);
  expect(await run.result()).toEqual(['ada', 'ada']);
  expect(await (await run.rerun({ from: 1 })).result()).toEqual(['ada', 'ada']);
  expect(await ada('agents/call', { agent: 'who/a', method: 'ask' })).toEqual({ result: ['ada', 'ada'] });
});

it('tells a client what its run waits for, but no error and no other run', async () => {
  await using scene = await accounts();
  const ada = clientOf(scene.caller, 'ada');
  await scene.ada.pay.start({ name: 'a', waits: 'sleep' });
  const { result: id } = await ada('agents/call', {
    agent: 'account/ada',
    method: 'pay.start',
    message: { name: 'b' },
  });
  expect(await ada('workflows/status', { id })).toHaveProperty('delay', { kind: 'queued', needsRepair: false });
});

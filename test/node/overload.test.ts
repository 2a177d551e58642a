/** A node whose admission runs on a clock of the test, so that it stays behind until the test lets it catch up. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { pacedModel } from '../../bench/chat/paced-model.ts';
import { DurableHost } from '../../src/agents/durable/calls/durable-host.ts';
import { Host } from '../../src/agents/durable/sleep/host.ts';
import { MeshWaker } from '../../src/agents/durable/sleep/waker.ts';
import { chatsOf, defineChat } from '../../src/ai-sdk.ts';
import { surroundings } from '../../src/base/forwarding.ts';
import { maxWaiting } from '../../src/base/load/admission.ts';
import { LoadControl } from '../../src/base/load/load-control.ts';
import { type Clock, realClock, realRng, seededRng } from '../../src/base/runtime/clock.ts';
import { createMesh, defineAgent, type Mesh } from '../../src/index.ts';
import { assemble } from '../../src/node/assemble.ts';
import { startNode } from '../../src/node/mesh.ts';
import { localPlatform } from '../../src/node/modes/local.ts';
import { resolveOptions } from '../../src/node/resolve-options.ts';
import { crowd } from '../../src/protocols/messaging/durable-calls.ts';
import { LocalOrdering } from '../../src/protocols/store/client/local-ordering.ts';

const list = defineAgent({
  name: 'list',
  state: { items: [] as number[] },
  actions: { add: ({ state }, item: number) => state.items.push(item) },
  queries: { items: ({ state }) => state.items },
});
const eventually = (check: () => unknown) => vi.waitFor(check, { timeout: 20_000 });

async function busyNode(backlog: number) {
  let now = 0;
  const timers: (() => unknown)[] = [];
  const clock: Clock = {
    ...realClock,
    now: () => now,
    after(_, fire) {
      timers.push(fire);
      return { cancel: () => undefined };
    },
  };
  const load = new LoadControl({ clock, rng: seededRng(1), defer: setImmediate });
  const mesh: Mesh = await startNode(resolveOptions({ mode: 'local' }), {
    ...{ clock: realClock, rng: realRng, controlLoad: () => load },
    assemble: (assembly) => assemble(assembly, localPlatform(assembly)),
  });
  onTestFinished(() => mesh.stop());
  function pass(ms: number, isBehind = false): void {
    for (const until = now + ms; now < until; now += 50) {
      if (isBehind) load.onWaited(1_000, 1_000);
      for (const fire of timers.splice(0)) fire();
    }
  }
  for (let n = 0; n < backlog; n++) load.enqueue(() => true);
  pass(3_000, true);
  const enqueue = vi.spyOn(load, 'enqueue');
  const untilQueued = (count: number) => eventually(() => expect(enqueue).toHaveBeenCalledTimes(count));
  return { mesh, load, pass, untilQueued, one: mesh.agents.host(list).get('one') };
}

it('refuses users before anything is stored, says so, and recovers', async () => {
  const { mesh, load, pass, one } = await busyNode(1_000);
  const onCall = vi.fn();
  const chat = defineChat({ name: 'chat', settings: () => ({ model: pacedModel({ tokens: 50, gapMs: 0 }, onCall) }) });
  mesh.agents.host(chat);
  const chats = chatsOf(mesh, chat);
  const messages = [{ id: 'q', role: 'user', parts: [{ type: 'text', text: 'Hello' }] }];
  const body = JSON.stringify({ trigger: 'submit-message', messages });
  const headers = { 'content-type': 'application/json' };
  const ask = () => chats.respond('ann', new Request('http://app/', { method: 'POST', headers, body }));
  const refusal = await ask();
  expect(refusal.status).toBe(503);
  expect(Number(refusal.headers.get('retry-after'))).toBeGreaterThan(0);
  const retryAfterMs = expect.any(Number);
  expect(await mesh.call('chat/bob', { body, key: 'k' }, { method: 'submit' })).toMatchObject({
    status: 429,
    retryAfterMs,
  });
  await expect(one.add(1, { subject: 'ann' })).rejects.toMatchObject({ data: { reason: 'overloaded', retryAfterMs } });
  expect(await mesh.workflows.list()).toEqual([]);
  expect(mesh.health()).toMatchObject({ ready: true, findings: [{ check: 'load', level: 'warn' }] });
  pass(10_000);
  expect(load.overload).toBeUndefined();
  const slices = vi.spyOn(load, 'nextSlice');
  expect(await (await ask()).text()).toContain('"finish"');
  expect(onCall).toHaveBeenCalledOnce();
  expect(slices.mock.calls.length).toBeGreaterThan(50);
});

it("lets a program's calls wait in order, and carries on with those that it has given up", async () => {
  const { mesh, pass, untilQueued, one } = await busyNode(200);
  await one.items();
  const cancel = new AbortController();
  const givenUp = Promise.allSettled([one.add(1, { timeoutMs: 500 }), one.add(2, { signal: cancel.signal })]);
  const last = one.add(3);
  await untilQueued(3);
  cancel.abort();
  const mayRun = { reason: { code: 'UNKNOWN_OUTCOME' } };
  expect(await givenUp).toMatchObject([mayRun, mayRun]);
  expect(await mesh.workflows.list()).toEqual([]);
  pass(10_000);
  await last;
  expect(await one.items()).toEqual([1, 2, 3]);
});

it("refuses a user's call before it times out, and drops one whose request has ended", async () => {
  const { pass, untilQueued, one } = await busyNode(200);
  await one.items();
  const [subject, cancel] = ['ann', new AbortController()];
  const ended = Promise.allSettled([
    one.add(1, { subject, timeoutMs: 500 }),
    one.add(2, { subject, signal: cancel.signal }),
  ]);
  const last = one.add(3, { subject });
  await untilQueued(3);
  cancel.abort();
  expect(await ended).toMatchObject([
    { reason: { code: 'REJECTED', data: { reason: 'overloaded', retryAfterMs: expect.any(Number) } } },
    { reason: { code: 'NOT_DELIVERED' } },
  ]);
  pass(10_000);
  await last;
  expect(await one.items()).toEqual([3]);
});

it('lets the call of a run pass, with the earlier calls of its agent', async () => {
  const { mesh, untilQueued, one } = await busyNode(1_000);
  const first = one.add(1);
  await untilQueued(1);
  mesh.workflows.define('adding', (flow) => flow.step('add', () => one.add(2)));
  const run = await mesh.workflows.start('adding', null);
  expect([await first, await run.result()]).toEqual([1, 2]);
});

it('does not bring a deleted agent back for a call that has waited', async () => {
  const { mesh, untilQueued, one } = await busyNode(1_000);
  const refused = expect(one.add(1)).rejects.toMatchObject({ data: { reason: 'agent-deleted' } });
  await untilQueued(1);
  await mesh.agents.delete(one.id);
  await refused;
});

it('takes one task at a time until it has caught up, and lets its calls pass', async () => {
  const { mesh, pass, one } = await busyNode(1_000);
  const queue = mesh.coordination.tasks<number, void>('jobs');
  for (const n of [1, 2, 3]) await queue.add({ key: `${n}`, input: n });
  const [end, stop] = [Promise.withResolvers<void>(), new AbortController()];
  const working = queue.work(({ input }) => one.add(input).then(() => end.promise), {
    concurrency: 3,
    signal: stop.signal,
  });
  await eventually(async () => expect(await one.items()).toEqual([1]));
  pass(10_000);
  await eventually(async () => expect(await one.items()).toHaveLength(3));
  end.resolve();
  stop.abort();
  await working;
});

/** Holds back the commands of one kind, as slow validators would. */
function holdCommands(kind: string) {
  const { promise, resolve } = Promise.withResolvers<void>();
  const held = { count: 0, release: resolve };
  const { submit } = LocalOrdering.prototype;
  const spy = vi.spyOn(LocalOrdering.prototype, 'submit');
  spy.mockImplementation(async function (this: LocalOrdering, command, ...rest) {
    if (Buffer.from(command).includes(kind)) {
      held.count += 1;
      await promise;
    }
    return submit.call(this, command, ...rest);
  });
  onTestFinished(() => {
    resolve();
    spy.mockRestore();
  });
  return held;
}

const overloaded = { code: 'REJECTED', data: { reason: 'overloaded', retryAfterMs: expect.any(Number) } };

it('wakes a crowd at the pace of the validators, and refuses calls that would wait too long', async () => {
  const { mesh, load, pass, one } = await busyNode(0);
  await one.add(1);
  const takes = holdCommands('states.take');
  const calls = Array.from({ length: 1_300 }, (_, key) => mesh.agents.get(list, `${key}`).items());
  await eventually(() => expect(load.takes.backlogs()).toMatchObject([{ waiting: 1_024 - 128 }]));
  expect(takes.count).toBe(128);
  pass(3_000);
  expect(load.overload).toMatchObject({ waiting: 1_300 - 1_024 });
  await expect(mesh.agents.get(list, 'late').add(1, { subject: 'ann' })).rejects.toMatchObject(overloaded);
  expect(await one.add(2, { subject: 'ann' })).toBe(2);
  takes.release();
  expect(await Promise.all(calls)).toEqual(calls.map(() => []));
  expect(load.overload).toBeUndefined();
});

it('reports wakes that wait at their host, although no sender has a backlog', async () => {
  const { mesh, load, pass } = await busyNode(0);
  const takes = holdCommands('states.take');
  const calls = Array.from({ length: 400 }, (_, key) => mesh.agents.get(list, `${key}`).items());
  await eventually(() => expect(load.takes.backlogs()).toMatchObject([{ waiting: 400 - 128 }]));
  pass(3_000);
  expect(mesh.health()).toMatchObject({ findings: [{ check: 'load' }] });
  takes.release();
  await Promise.all(calls);
  expect(load.overload).toBeUndefined();
});

it('refuses calls that come faster than they are stored, but not those of others', async () => {
  const { load, pass, one } = await busyNode(0);
  pass(10_000);
  await one.items(); // A wake would store the first call without a command of its own.
  const starts = holdCommands('journal.start');
  const calls = Array.from({ length: 260 }, (_, n) => one.add(n, { subject: 'ann' }));
  await eventually(() => expect(load.unstored.backlog?.waiting).toBe(260));
  pass(3_000);
  expect(load.overload).toMatchObject({ waiting: 260 });
  await expect(one.add(0, { subject: 'ann' })).rejects.toMatchObject(overloaded);
  calls.push(one.add(0, { subject: 'bob' }));
  await eventually(() => expect(load.unstored.backlog?.waiting).toBe(261));
  starts.release();
  await Promise.all(calls);
  expect(await one.items()).toHaveLength(261);
  expect(load.overload).toBeUndefined();
});

it.each([false, true])('never runs a call that it has refused in a backlog (eager: %s)', async (eager) => {
  await using mesh = await createMesh();
  const ran: number[] = [];
  const kind = defineAgent({ name: 'notes', eager, actions: { note: (_, n: number) => void ran.push(n) } });
  const one = mesh.agents.host(kind).get('one');
  await one.note(-2);
  const starts = holdCommands('journal.start');
  const first = one.note.start(-1);
  await eventually(() => expect(starts.count).toBe(1));
  const numbers = Array.from({ length: 300 }, (_, n) => n);
  const isHasty = (n: number): boolean => n % 7 === 3;
  const calls = numbers.map((n) => (n < 100 ? one.note.start : one.note)(n, isHasty(n) ? { timeoutMs: 2_000 } : {}));
  const hasty = calls.filter((_, n) => isHasty(n));
  expect(await Promise.allSettled(hasty)).toMatchObject(hasty.map(() => ({ reason: overloaded })));
  starts.release();
  await Promise.all([first, ...calls.filter((_, n) => !isHasty(n))]);
  expect(ran).toEqual([-2, -1, ...numbers.filter((n) => !isHasty(n))]);
});

it('works off a backlog of starts and awaited calls in order', async () => {
  await using mesh = await createMesh();
  const one = mesh.agents.host(list).get('one');
  const numbers = Array.from({ length: 620 }, (_, n) => n);
  await one.items(); // A wake would store the first call without a command of its own.
  const starts = holdCommands('journal.start');
  const calls = numbers.map((n) => (n < 300 ? one.add.start(n) : one.add(n)));
  await eventually(() => expect(Reflect.get(mesh.agents, surroundings).load.unstored.waiting).toBe(620));
  starts.release();
  await Promise.all(calls);
  expect(await one.items()).toEqual(numbers);
});

it('bounds the calls that are stored and not yet answered, and says so', async () => {
  const { load, pass, one } = await busyNode(0);
  pass(10_000);
  await one.add(1);
  for (let n = 1; n < maxWaiting; n++) load.admitted.onJoined();
  const ends = holdCommands('states.write');
  const last = one.add(2);
  await eventually(() => expect(ends.count).toBe(1));
  const { stackTraceLimit } = Error;
  await expect(one.add(3)).rejects.toMatchObject(overloaded);
  expect(Error.stackTraceLimit).toBe(stackTraceLimit);
  pass(3_000);
  expect(load.overload).toMatchObject({ waiting: maxWaiting });
  ends.release();
  await last;
  expect(await one.add(4)).toBe(3);
});

it('does not poll for each of a crowd of calls with keys, and still answers a repeat', async () => {
  await using mesh = await createMesh();
  const opened = Promise.withResolvers<void>();
  const gate = defineAgent({
    name: 'gate',
    actions: { pass: ({ flow }, n: number) => flow.step('wait', () => (n < 0 ? n : opened.promise.then(() => n))) },
  });
  const one = mesh.agents.host(gate).get('one');
  const call = (n: number) => one.pass(n, { idempotencyKey: `${n}` });
  await call(-1);
  using waits = vi.spyOn(DurableHost.prototype, 'result');
  const calls = Array.from({ length: crowd + 20 }, (_, n) => call(n));
  expect(await call(-1)).toBe(-1);
  expect(waits).toHaveBeenCalledTimes(crowd + 1);
  opened.resolve();
  expect(await Promise.all(calls)).toEqual([...calls.keys()]);
});

it('wakes an agent again that has made room for others just after it was found', async () => {
  await using mesh = await createMesh();
  const one = mesh.agents.host(list).get('one');
  using wake = vi.spyOn(Host.prototype, 'wake');
  using find = vi.spyOn(MeshWaker.prototype, 'find');
  find.mockImplementationOnce(async function (this: MeshWaker, ...search) {
    const address = await this.find(...search);
    void (wake.mock.contexts[0] as Host).end(one.id, { why: 'idle' });
    return address;
  });
  expect(await Promise.all([one.add(1), one.add(2)])).toEqual([1, 2]);
});

it('wakes agents on a host that is not busy, and on any if all are', async () => {
  const options = { mode: 'cluster', listen: ['127.0.0.1:0'], discover: false } as const;
  await using first = await createMesh({ ...options, coordination: { validators: ['self'], durable: false } });
  await using second = await createMesh({ ...options, bootstrap: first.status().addresses });
  const lists = first.agents.host(list);
  second.agents.host(list);
  let keys = 0;
  async function hostOfNext(): Promise<string | undefined> {
    const next = lists.get(`${keys++}`);
    await next.add(1);
    return first.registry.lookup(next.id)?.node;
  }
  const makeBusy = ({ agents }: Mesh) =>
    vi.spyOn(Reflect.get(agents, surroundings).load as LoadControl, 'isBusy', 'get').mockReturnValue(true);
  await eventually(async () => expect(await hostOfNext()).toBe(second.id));
  makeBusy(second);
  for (let n = 0; n < 12; n++) expect(await hostOfNext()).toBe(first.id);
  makeBusy(first);
  expect(await lists.get('last').add(1)).toBe(1);
});

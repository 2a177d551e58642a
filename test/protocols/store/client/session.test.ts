/** Locks, tasks and names of several nodes under their sessions, with time by hand and commands that go astray. */
import { describe, expect, it } from 'vitest';
import { decodePayload, encodePayload } from '../../../../src/base/encoding/codec.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { OrderedLocks } from '../../../../src/protocols/coordination/primitives/locks/ordered-locks.ts';
import { LockReducer } from '../../../../src/protocols/coordination/primitives/locks/reducer.ts';
import { NameClaims } from '../../../../src/protocols/coordination/primitives/names/name-claims.ts';
import { NamesReducer } from '../../../../src/protocols/coordination/primitives/names/reducer.ts';
import { OrderedTasks } from '../../../../src/protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { TasksReducer } from '../../../../src/protocols/coordination/primitives/tasks/reducer.ts';
import type { Task } from '../../../../src/protocols/coordination/primitives/tasks/tasks.ts';
import { unwrap } from '../../../../src/protocols/store/client/answers.ts';
import { costly, seeds } from '../../../simulation/seeds.ts';
import { type Fault, SharedOrder, settle } from '../local-store.ts';

const leaseMs = 10_000;

function mesh() {
  const order = new SharedOrder([new LockReducer(), new TasksReducer(), new NamesReducer()]);
  const node = () => {
    const store = order.node();
    const { submit } = store.ordering;
    const sent: string[] = [];
    const link = { isCut: false };
    store.ordering.submit = (command, options) => {
      const decoded = decodePayload(command);
      sent.push(decoded.ok ? (decoded.value as { kind: string }).kind : '');
      return link.isCut ? new Promise(() => undefined) : submit(command, options);
    };
    const tasks = new OrderedTasks(store);
    const queue = tasks.tasks('q');
    return {
      id: store.self,
      store,
      sent,
      link,
      tasks,
      queue,
      grants: new OrderedLocks(store),
      names: new NameClaims(store),
    };
  };
  const [a, b, c] = [node(), node(), node()];
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 250) {
      await order.clock.advance(Math.min(250, left));
      do order.tick();
      while ((order.machine.nextDeadline() ?? Number.POSITIVE_INFINITY) <= order.clock.wallNow());
      await settle();
    }
  };
  const hasSessionRows = async (): Promise<boolean> => {
    const { byName } = unwrap(await c.store.client.query({ kind: 'storage.usage' })) as { byName: string[][] };
    return byName.some(([reducer]) => reducer === 'sessions');
  };
  return { order, pass, hasSessionRows, a, b, c };
}
type Node = ReturnType<typeof mesh>['a'];

const isFree = async ({ grants }: Node, name: string) => (await grants.inspect(name)) === undefined;
const countsOf = async ({ tasks }: Node) => (await tasks.queues())[0]?.tasks;
const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

/** Adds tasks, and works on them for ever. */
async function holdTasks({ queue }: Node, count: number): Promise<Task[]> {
  const held: Task[] = [];
  await queue.add(range(count).map((at) => ({ key: `t${at}`, input: at })));
  const hold = (task: Task): Promise<never> => new Promise(() => held.push(task));
  void queue.work(hold, { concurrency: count });
  return held;
}

async function holdMany(count: number) {
  const scene = mesh();
  const { a, pass } = scene;
  const locks = await Promise.all(range(count).map((at) => a.grants.lock(`l${at}`)));
  const tasks = await holdTasks(a, count);
  await pass(leaseMs);
  expect(tasks).toHaveLength(count);
  return { ...scene, locks, tasks };
}

describe('a process that holds many locks and tasks', () => {
  async function renewsOnce(count: number): Promise<void> {
    const { a, b, pass, locks, tasks, hasSessionRows } = await holdMany(count);
    a.sent.length = 0;
    await pass(2 * leaseMs);
    expect(a.sent).toEqual(range(8).map(() => 'sessions.renew'));
    expect(locks.every(({ held }) => held) && tasks.every(({ signal }) => !signal.aborted)).toBe(true);
    expect(await countsOf(b)).toMatchObject({ running: count });

    a.link.isCut = true;
    await pass(leaseMs * 0.6);
    expect(await isFree(b, 'l0')).toBe(false);
    await pass(leaseMs * 0.4);
    expect(locks.some(({ held }) => held) || tasks.some(({ signal }) => !signal.aborted)).toBe(false);
    expect(await countsOf(b)).toMatchObject({ running: 0, ready: count });
    expect(await b.grants.held()).toEqual([]);
    expect(await hasSessionRows()).toBe(false);
  }

  it('renews them with one command, and loses them together', () => renewsOnce(200));
  it('does so with ten thousand of each', { tags: ['large'] }, () => renewsOnce(10_000));

  it('hears within one round of those that were cancelled, however many', { tags: ['large'] }, async () => {
    const { b, pass, tasks } = await holdMany(2_500);
    await Promise.all(tasks.slice(1).map(({ key }) => b.queue.cancel(key)));
    await pass(leaseMs / 4);
    expect(tasks.map(({ signal }) => signal.reason?.data.reason)).toEqual([
      undefined,
      ...range(2_499).map(() => 'withdrawn'),
    ]);
  });

  it('frees one whose release never arrives, and keeps the others', async () => {
    const { a, b, pass, locks } = await holdMany(2);
    const { submit } = a.store.ordering;
    a.store.ordering.submit = (command, options) =>
      Buffer.from(command).includes('grant.release') ? new Promise(() => undefined) : submit(command, options);
    void locks[0]?.release();
    await pass(leaseMs);
    expect(await isFree(b, 'l0')).toBe(true);
    expect([await isFree(b, 'l1'), locks[1]?.held]).toEqual([false, true]);
  });

  it('learns what a restored backup lacks, and frees what only the backup has', async () => {
    const { a, b, order, pass, locks } = await holdMany(2);
    const backup = order.machine.snapshot();
    await locks[0]?.release();
    const later = await a.grants.lock('later');
    await pass(leaseMs / 2);
    order.machine.restore(backup);
    await pass(2 * leaseMs);
    expect([later.held, await isFree(b, 'l0'), locks[1]?.held, await isFree(b, 'l1')]).toEqual([
      false,
      true,
      true,
      false,
    ]);
  });

  it('shows when the lease of each would end', async () => {
    const { b, order } = await holdMany(1);
    const leftMs = ((await b.grants.inspect('l0'))?.holders[0]?.leaseEndsAt ?? 0) - order.clock.wallNow();
    expect(leftMs).toBeGreaterThanOrEqual(leaseMs * 0.75);
    expect(leftMs).toBeLessThanOrEqual(leaseMs);
  });

  it('keeps a task whose progress it notes', async () => {
    const { b, pass, tasks } = await holdMany(1);
    await tasks[0]?.progress('half');
    await pass(3 * leaseMs);
    expect([tasks[0]?.signal.aborted, await b.queue.get('t0')]).toMatchObject([false, { state: 'running' }]);
  });
});

it('what ends soon needs no session', async () => {
  const { a, pass } = mesh();
  for (const _ of range(20)) {
    const lock = await a.grants.lock('l');
    await pass(1_000);
    await lock.release();
  }
  expect(new Set(a.sent)).toEqual(new Set(['grant.acquire', 'grant.release']));
});

describe('`sessions.renew`', () => {
  const renew = (fields: object) => ({
    kind: 'sessions.renew',
    id: 's',
    round: 1,
    seen: [0, 0],
    leaseMs,
    attach: [],
    detach: [],
    carry: [],
    ...fields,
  });
  const renewal = ({ id, token }: { id: string; token: number }) => ({ kind: 'grant.renew', id, token });

  it("attaches no other node's lock, and runs nothing but renewals", async () => {
    const { a, b, hasSessionRows } = mesh();
    const lock = (await a.grants.lock('l')) as never;
    const others = [renew({}), { kind: 'tick' }, { kind: 'names.open', nonce: 'n', leaseMs }, { kind: 'tasks.renew' }];
    const command = renew({
      attach: [
        [1, renewal(lock)],
        [2, { kind: 'names.renew', session: 1 }],
      ],
      carry: others,
    });
    const [answers] = unwrap(await b.store.client.submit(command)) as [string[][]];
    expect(answers.map(([code]) => code)).toEqual(['GRANT_LOST', ...range(5).map(() => 'INVALID_ARGUMENT')]);
    expect(await hasSessionRows()).toBe(false);
  });

  it('does not attach again what a later round has detached', async () => {
    const { a, b, order, pass } = mesh();
    const lock = (await a.grants.lock('l')) as never;
    a.link.isCut = true;
    const send = (fields: object) => order.apply(encodePayload(renew(fields), 1_000), a.id);
    send({ round: 1, attach: [[1, renewal(lock)]] });
    send({ round: 3, detach: [1] });
    send({ round: 2, attach: [[1, renewal(lock)]] });
    for (const round of [4, 5]) {
      await pass(leaseMs / 2);
      send({ round });
    }
    expect(await isFree(b, 'l')).toBe(true);
  });
});

it.each(seeds(costly(20)))('nothing has two holders, and nothing stays held by nobody (seed %i)', async (seed) => {
  const rng = seededRng(seed);
  const { order, pass, hasSessionRows, a, b, c } = mesh();
  const pick = <T>(all: readonly T[]): T => all[rng.below(all.length)] as T;
  const keys = range(6).map((at) => `k${at}`);
  await c.queue.add(keys.map((key) => ({ key, input: 0, maxLosses: 1_000 })));
  const held: { readonly name: string; isHeld(): boolean; release(): Promise<unknown> }[] = [];
  const acquire = async ({ grants, queue, names }: Node, kind: string, key: string): Promise<void> => {
    const { signal } = stop;
    if (kind === 'lock') {
      const lock = await grants.lock(key, { signal, timeoutMs: 3_000 });
      held.push({ name: `lock ${key}`, isHeld: () => lock.held, release: () => lock.release() });
    } else if (kind === 'name') {
      const name = await names.claim(key);
      held.push({ name: `name ${key}`, isHeld: () => name.held, release: async () => name.held && names.release(key) });
    } else {
      const task = await queue.take({ signal, timeoutMs: 3_000 });
      if (task === undefined) return;
      let isGiven = false;
      const release = (): Promise<void> => {
        isGiven = true;
        return task.giveBack();
      };
      held.push({ name: `task ${task.key}`, isHeld: () => !isGiven && !task.signal.aborted, release });
    }
  };
  const stop = new AbortController();
  const codes = new Set<string>();
  const note = ({ code = 'a bug', name }: Error & { code?: string }) =>
    codes.add(name === 'AbortError' ? 'STOPPED' : code);
  let most = 0;
  for (const _ of range(400)) {
    const node = pick([a, b]);
    const dice = rng.below(20);
    if (dice < 6) acquire(node, pick(['lock', 'task', 'name']), pick(keys)).catch(note);
    else if (dice < 8 && held.length > 0) held.splice(rng.below(held.length), 1)[0]?.release().catch(note);
    else if (dice < 11)
      order.fail(node.id, ...range(pick([1, 2, 40])).map(() => pick<Fault>(['before', 'after', 'later'])));
    else if (dice < 15) order.heal(node.id);
    else if (dice < 17) order.runLate();
    await pass(pick([250, 500, 1_500]));
    const names = held.filter((one) => one.isHeld()).map(({ name }) => name);
    expect(names).toEqual([...new Set(names)]);
    most = Math.max(most, names.length);
  }
  expect(most).toBeGreaterThan(5);

  // Each node keeps its session alive, so only a reconciliation frees what a failed release has left.
  for (const { id } of [a, b]) order.heal(id);
  const anchors = await Promise.all([a, b].map(({ grants, id }) => grants.lock(id)));
  stop.abort();
  await pass(leaseMs);
  for (const { id } of [a, b]) order.fail(id, ...range(30).map(() => 'before' as const));
  for (const one of held) one.release().catch(note);
  await pass(1_000);
  for (const { id } of [a, b]) order.heal(id);
  order.runLate();
  await pass(7 * leaseMs);
  expect(anchors.map((anchor) => anchor.held)).toEqual([true, true]);
  expect(await countsOf(c)).toMatchObject({ running: 0 });
  for (const key of keys)
    expect([await c.grants.inspect(key), await c.names.owner(key)]).toEqual([undefined, undefined]);
  await Promise.all(anchors.map((anchor) => anchor.release()));
  await pass(leaseMs);
  expect(await hasSessionRows()).toBe(false);
  expect(codes).not.toContain('a bug');
});

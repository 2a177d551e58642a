/** Workflows whose connection to the validators fails in every way. */
import { describe, expect, it, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { Alarm } from '../../../src/base/runtime/alarm.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { createMesh } from '../../../src/control/create-mesh.ts';
import { createJournal } from '../../../src/features/journal.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import { MeshWorkflows } from '../../../src/work/workflows/mesh-workflows.ts';
import { type Fault, SharedOrder, settle } from '../../protocols/store/local-store.ts';
import { seeds } from '../../simulation/seeds.ts';
import { outcomeOf, until } from './waiting.ts';

const faults: readonly Fault[] = ['before', 'after', 'later'];

describe.each(seeds(5))('seed %i', (seed) => {
  it('each step runs once and in order, whatever becomes of the commands', async () => {
    const rng = seededRng(seed);
    const shared = new SharedOrder([createJournal()]);
    const store = shared.node();
    const workflows = new MeshWorkflows(store);
    const begun: number[] = [];
    const code = async (flow: Flow): Promise<number> => {
      for (let step = 0; step < 60; step++) {
        await flow.step(`step ${step}`, () => {
          begun.push(step);
          if (rng.below(3) === 0) shared.fail(store.self, faults[rng.below(3)] as Fault);
        });
      }
      return begun.length;
    };
    workflows.define('work', code);
    const run = await workflows.start<number>('work');
    let result = 0;
    void run.result().then((value) => {
      result = value;
    });
    await until(shared, () => result > 0);
    expect(begun).toEqual([...Array(60).keys()]);
    shared.heal(store.self);
    const done = (await run.history()).filter(({ what }) => what === 'done');
    expect(done).toHaveLength(60);
    await workflows.stop();
  });
});

it('a node whose workflows the validators refused offers them again, and then takes its runs', async () => {
  const shared = new SharedOrder([createJournal()]);
  const errors: unknown[] = [];
  const store = { ...shared.node(), onError: (error: unknown) => void errors.push(error) };
  vi.spyOn(store.client, 'submit').mockResolvedValueOnce({ ok: false, code: 'LIMIT_EXCEEDED', data: {} });
  const workflows = new MeshWorkflows(store);
  const run = await workflows.define('work', () => 'done').start();
  expect(errors).toMatchObject([{ code: 'LIMIT_EXCEEDED' }]);
  let result: unknown;
  void run.result().then((value) => {
    result = value;
  });
  await until(shared, () => result === 'done');
  await workflows.stop();
});

it('what a malicious member writes into journals ends no process', async () => {
  const shared = new SharedOrder([createJournal()]);
  const [honest, hostile] = [shared.node(), shared.node()];
  const { client, self } = hostile;
  const workflows = new MeshWorkflows(honest);
  const run = await workflows.start('work');
  const serves = [['work', 1, 1]];
  await client.submit({ kind: 'journal.attend', session: [1, 1], leaseMs: 60_000, serves });
  const owned = await client.query({ kind: 'journal.owned', node: self });
  const [[id, , , token]] = (owned as unknown as { value: { runs: [[string, string, number, number]] } }).value.runs;
  const append = (entry: object) => client.submit({ kind: 'journal.append', id, token, entries: [entry] });
  const garbage = Uint8Array.of(0xff, 0xff);
  const wrong = { ok: false, code: 'INVALID_ARGUMENT' };
  expect(await append({ kind: 'done', call: 0, name: 'a', value: garbage })).toMatchObject(wrong);
  expect(await client.submit({ kind: 'journal.tell', id, what: 'signal', name: 'a', value: garbage })).toMatchObject(
    wrong,
  );
  expect(await append({ kind: 'failed', call: 0, name: 'a' })).toMatchObject({ ok: true });
  expect(await append({ kind: 'waits', call: 1, name: 'approval b' })).toMatchObject({ ok: true });
  await client.submit({ kind: 'journal.tell', id, what: 'approve', name: 'b' });
  await client.submit({ kind: 'journal.leave' });
  const seen: unknown[] = [];
  workflows.define('work', async (flow) => {
    await flow.step('a', () => 1).catch((error) => seen.push(error.code));
    await flow.approve('b').catch((error) => seen.push(error.code));
    return seen;
  });
  expect(await run.result()).toEqual(['HANDLER_FAILED', 'NOT_PERMITTED']);
  await workflows.stop();
});

describe('a child run', () => {
  const waits = (flow: Flow): Promise<unknown> => flow.event('never');
  const childOf = (flow: Flow): Promise<unknown> => flow.child('child', 1, { id: 'child' });

  /** A parent on one node, whose only call is a child run on another one, which has begun. */
  async function family(code: (flow: Flow, cut: () => void) => unknown = childOf) {
    const shared = new SharedOrder([createJournal()]);
    const [first, second] = [shared.node(), shared.node()] as const;
    const [parents, children] = [new MeshWorkflows(first), new MeshWorkflows(second)] as const;
    const cut = (): void => shared.fail(first.self, 'before', 'before', 'before');
    parents.define('parent', (flow) => code(flow, cut));
    children.define('child', waits);
    await parents.start('parent', undefined, { id: 'parent' });
    const stateOf = (id: string): (() => boolean | string) => {
      let state: string | undefined;
      return () => {
        children
          .get(id)
          .status()
          .then((status) => (state = status.state))
          .catch(() => undefined);
        return state ?? false;
      };
    };
    const [parent, child] = [stateOf('parent'), stateOf('child')];
    const isIn = (of: () => boolean | string, state: string) => until(shared, () => of() === state);
    return { first, parents, children, parent, child, isIn };
  }

  it('is cancelled with its parent, also when no node has the parent any more', async () => {
    const { parents, children, parent, child, isIn } = await family();
    await isIn(child, 'running');
    await parents.stop();
    await isIn(parent, 'waiting');
    await children.get('parent').cancel();
    await isIn(child, 'cancelled');
    await isIn(parent, 'cancelled');
    await children.stop();
  });

  it('is cancelled with its parent, though the node of that can tell the validators nothing', async () => {
    const { first, parents, children, parent, child, isIn } = await family();
    await isIn(child, 'running');
    const submit = first.client.submit.bind(first.client);
    vi.spyOn(first.client, 'submit').mockImplementation(async (command, options) => {
      if (command.kind === 'journal.tell') throw new QuorateError('NO_QUORUM', 'as the test wants');
      return submit(command, options);
    });
    await children.get('parent').cancel();
    await isIn(child, 'cancelled');
    await isIn(parent, 'cancelled');
    await Promise.all([parents.stop(), children.stop()]);
  });

  it('is cancelled when its parent fails', async () => {
    const { parents, children, parent, child, isIn } = await family(async (flow) => {
      void childOf(flow);
      await flow.event('fail');
      throw new Error('no');
    });
    await isIn(child, 'running');
    await children.get('parent').signal('fail');
    await isIn(child, 'cancelled');
    await isIn(parent, 'failed');
    await Promise.all([parents.stop(), children.stop()]);
  });

  it.each([1, 3])('is refused if it would close a circle of %i', async (length) => {
    await using mesh = await createMesh();
    const circle = mesh.workflows.define('circle', (flow, at: number) => {
      const next = (at + 1) % length;
      return flow.child('circle', next, { id: `run-${next}` });
    });
    const run = await circle.start(0, { id: 'run-0' });
    await expect(run.result()).rejects.toThrow(`Run 'run-${length - 1}' would wait for itself`);
  });

  it('is started however long the validators are away', async () => {
    const { parents, children, child, isIn } = await family((flow, cut) => {
      cut();
      return childOf(flow);
    });
    await isIn(child, 'running');
    await Promise.all([parents.stop(), children.stop()]);
  });
});

it('a run begins though a validator refused at first to tell of it', async () => {
  const shared = new SharedOrder([createJournal()]);
  const errors: unknown[] = [];
  const store = { ...shared.node(), onError: (error: unknown) => void errors.push(error) };
  const query = store.client.query.bind(store.client);
  let refusals = 2;
  vi.spyOn(store.client, 'query').mockImplementation(async (asked, options) =>
    asked.kind === 'journal.read' && refusals-- > 0
      ? { ok: false, code: 'VALIDATOR_FAILED', data: {} }
      : query(asked, options),
  );
  const workflows = new MeshWorkflows(store);
  let isBegun = false;
  // The journal of a run that has only just begun would come with its assignment.
  const run = await workflows.start('work');
  await run.pause();
  await run.resume();
  workflows.define('work', () => {
    isBegun = true;
  });
  await until(shared, () => isBegun);
  expect(errors).toMatchObject([{ code: 'VALIDATOR_FAILED' }]);
  await workflows.stop();
});

it('a cancellation that overtakes the news of its run is heard at once', async () => {
  const shared = new SharedOrder([createJournal()]);
  const store = shared.node();
  const workflows = new MeshWorkflows(store);
  workflows.define('work', (flow) => flow.sleep(60_000));
  await settle();
  const query = store.client.query.bind(store.client);
  vi.spyOn(store.client, 'query').mockImplementationOnce(async (asked, options) => {
    const answer = await query(asked, options);
    await workflows.get('late').cancel();
    return answer;
  });
  // No time passes, so there is no poll.
  const run = await new MeshWorkflows(shared.node()).start('work', undefined, { id: 'late' });
  await expect(run.result()).rejects.toMatchObject({ data: { state: 'cancelled' } });
  await workflows.stop();
});

it('a run goes on after a validator has refused what it did, and does nothing twice', async () => {
  const shared = new SharedOrder([createJournal()]);
  const errors: unknown[] = [];
  const store = { ...shared.node(), onError: (error: unknown) => void errors.push(error) };
  const submit = store.client.submit.bind(store.client);
  let refusals = 2;
  vi.spyOn(store.client, 'submit').mockImplementation(async (command, options) =>
    command.kind === 'journal.append' && refusals-- > 0
      ? { ok: false, code: 'VALIDATOR_FAILED', data: {} }
      : submit(command, options),
  );
  const workflows = new MeshWorkflows(store);
  let begun = 0;
  const run = await workflows.define('work', (flow) => flow.step('one', () => ++begun)).start();
  let result: unknown;
  void run.result().then((value) => {
    result = value;
  });
  await until(shared, () => result !== undefined);
  expect([result, begun, errors]).toMatchObject([1, 1, [{ code: 'VALIDATOR_FAILED' }]]);
  await workflows.stop();
});

it('a cancelled step that ignores its signal keeps its place from others for seconds only', async () => {
  const shared = new SharedOrder([createJournal()]);
  const workflows = new MeshWorkflows(shared.node());
  const begun: string[] = [];
  const code = (flow: Flow): Promise<unknown> =>
    flow.step('hangs', () => {
      begun.push(flow.id);
      return new Promise(() => undefined);
    });
  const { start } = workflows.define('work', code, { concurrency: 1 });
  const first = await start(undefined, { id: 'first' });
  await until(shared, () => begun.length === 1);
  await start(undefined, { id: 'second' });
  const cancelledAt = shared.clock.now();
  await first.cancel();
  await until(shared, () => begun.length === 2);
  expect(begun).toEqual(['first', 'second']);
  expect(shared.clock.now() - cancelledAt).toBeLessThan(10_000);
  const stopped = workflows.stop();
  await shared.clock.advance(41_000);
  await stopped;
});

describe('a step that blocks its process for longer than the lease', () => {
  async function blocked(nodes: number, step: (block: () => void, signal: AbortSignal) => unknown) {
    const shared = new SharedOrder([createJournal()]);
    const warnings: unknown[] = [];
    let begun = 0;
    const block = (): void => {
      begun += 1;
      // The validators go on meanwhile.
      for (let second = 0; second < 15; second++) {
        shared.clock.sleep(1_000);
        shared.tick();
      }
    };
    const all = Array.from({ length: nodes }, () => {
      const workflows = new MeshWorkflows({ ...shared.node(), onError: (error) => void warnings.push(error) });
      workflows.define('work', (flow) => flow.step('build', ({ signal }) => step(block, signal)));
      return workflows;
    });
    await settle();
    const run = await (all[0] as MeshWorkflows).start('work');
    let result: unknown;
    run.result().then(
      (value) => (result = value),
      (error) => (result = error),
    );
    await until(shared, () => result !== undefined);
    await Promise.all(all.map((one) => one.stop()));
    return { result, begun, warnings };
  }

  it.each([1, 2, 3])('is done once by each of %i nodes at most, and its result counts', async (nodes) => {
    const { result, begun, warnings } = await blocked(nodes, (block) => {
      block();
      return 'built';
    });
    expect(result).toBe('built');
    expect(begun).toBeLessThanOrEqual(nodes);
    expect(warnings[0]).toMatchObject({ code: 'TIMED_OUT', message: expect.stringContaining('execSync') });
  });

  it('fails with the cause when its signal ends it', async () => {
    const { result, begun } = await blocked(1, async (block, signal) => {
      block();
      await new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
    });
    expect(result).toMatchObject({ code: 'WORKFLOW_FAILED', message: expect.stringContaining('execSync') });
    expect(begun).toBe(1);
  });
});

it.each([
  ['an object whose name cannot become text', { name: Object.create(null) }],
  ['an object that throws when it is read', Object.defineProperty({}, 'name', { enumerable: true, get: () => fail() })],
  ['an error whose message is cut within a character', new Error(`${'x'.repeat(1_022)}😀😀`)],
])('a workflow and a step may throw %s', async (_, thrown) => {
  const shared = new SharedOrder([createJournal()]);
  const workflows = new MeshWorkflows(shared.node());
  const seen: unknown[] = [];
  const { start } = workflows.define('work', async (flow) => {
    await flow.step('throws', () => Promise.reject(thrown)).catch((error) => seen.push(error.code));
    throw thrown;
  });
  void (await start()).result().catch((error) => seen.push(error.code));
  await until(shared, () => seen.length === 2);
  expect(seen).toEqual(['HANDLER_FAILED', 'WORKFLOW_FAILED']);
  await workflows.stop();
});

function fail(): never {
  throw new Error('It cannot be read.');
}

it('a node that stops does not wait for the next try of a step', async () => {
  const shared = new SharedOrder([createJournal()]);
  const workflows = new MeshWorkflows(shared.node());
  let tries = 0;
  const refused = (): never => {
    tries += 1;
    throw new QuorateError('RATE_LIMITED', 'The limit is used up.', { retryAfterMs: 3_600_000 });
  };
  workflows.define('work', (flow: Flow) => flow.step('ask', refused));
  await workflows.start('work');
  await until(shared, () => tries === 1);
  const began = shared.clock.now();
  let hasStopped = false;
  void workflows.stop().then(() => {
    hasStopped = true;
  });
  await until(shared, () => hasStopped);
  expect(shared.clock.now() - began).toBeLessThan(1_000);
});

it('a run that reuses the id of a forgotten run gets none of its step results', async () => {
  const shared = new SharedOrder([createJournal()]);
  const workflows = new MeshWorkflows(shared.node());
  const late = Promise.withResolvers<string>();
  workflows.define('work', async (flow, day: string) => {
    const slow = flow.step('slow', () => (day === 'monday' ? late.promise : day));
    return day === 'monday' ? flow.step('quick', () => day) : slow;
  });
  expect(await (await workflows.start('work', 'monday', { id: 'daily' })).result()).toBe('monday');
  late.resolve('stale');
  await settle();
  shared.clock.sleep(8 * 24 * 3_600_000);
  shared.tick();
  let result: unknown;
  void (await workflows.start('work', 'tuesday', { id: 'daily' })).result().then((value) => {
    result = value;
  });
  await until(shared, () => result !== undefined);
  expect(result).toBe('tuesday');
  await workflows.stop();
});

it('a step is not repeated because its result cannot be stored', async () => {
  const shared = new SharedOrder([createJournal()]);
  const workflows = new MeshWorkflows(shared.node());
  const pay = vi.fn(() => new Set(['receipt']));
  const run = await workflows.define('pay', (flow) => flow.step('pay', pay, { retries: 3 })).start();
  expect(await outcomeOf(shared, run.result())).toMatchObject({ message: expect.stringContaining('a Set') });
  expect(pay).toHaveBeenCalledTimes(1);
  await workflows.stop();
});

it('a run that has ended leaves no alarm, which would keep its journal in memory', async () => {
  await using mesh = await createMesh();
  using set = vi.spyOn(Alarm.prototype, 'set');
  const work = mesh.workflows.define('work', (flow) => flow.step('one', () => 1));
  for (let count = 0; count < 40; count++) await (await work.start()).result();
  await settle();
  const waiting = new Set((set.mock.contexts as Alarm[]).filter(({ at }) => Number.isFinite(at)));
  expect(waiting.size).toBeLessThan(10);
});

it('a made-up id of a run is valid, however long the names are', async () => {
  const shared = new SharedOrder([createJournal()]);
  const workflows = new MeshWorkflows(shared.node());
  const name = `a${'😀'.repeat(110)}`;
  const child = workflows.define(name, () => 1);
  const parent = workflows.define('parent', (flow) => flow.child(name));
  const run = await parent.start(undefined, { id: 'x'.repeat(256) });
  expect(await outcomeOf(shared, run.result())).toBe(1);
  expect(await outcomeOf(shared, (await child.start()).result())).toBe(1);
  await workflows.stop();
});

it('steps that end while the lease is lost are not repeated, however many runs there are', async () => {
  const shared = new SharedOrder([createJournal()]);
  const workflows = new MeshWorkflows(shared.node());
  const paid = Promise.withResolvers<void>();
  const pay = vi.fn(() => paid.promise);
  const { start } = workflows.define('pay', (flow) => flow.step('pay', pay), { concurrency: 120 });
  const runs = await Promise.all(Array.from({ length: 120 }, () => start()));
  await until(shared, () => pay.mock.calls.length === 120);
  shared.clock.sleep(15_000);
  shared.tick();
  paid.resolve();
  await outcomeOf(shared, Promise.all(runs.map((run) => run.result())));
  expect(pay).toHaveBeenCalledTimes(120);
  await workflows.stop();
});

it('a step whose key is given as undefined gets the default key', async () => {
  await using mesh = await createMesh();
  const options = { key: undefined } as never;
  mesh.workflows.define('pay', (flow) => flow.step('pay', ({ key }) => key, options));
  expect(await (await mesh.workflows.start('pay', null, { id: 'order' })).result()).toBe('order/pay.0');
});

it('a node that stops lets an undo end, so that the next node does not repeat it', async () => {
  const shared = new SharedOrder([createJournal()]);
  const refunded = Promise.withResolvers<void>();
  const undo = vi.fn(() => refunded.promise);
  const code = async (flow: Flow): Promise<void> => {
    await flow.step('pay', () => 1, { undo });
    throw new Error('Out of stock.');
  };
  const [first, next] = [new MeshWorkflows(shared.node()), new MeshWorkflows(shared.node())];
  const { id } = await first.define('order', code).start();
  await until(shared, () => undo.mock.calls.length === 1);
  const stopped = first.stop();
  await settle();
  refunded.resolve();
  await stopped;
  next.define('order', code);
  expect(await outcomeOf(shared, next.get(id).result())).toMatchObject({ code: 'WORKFLOW_FAILED' });
  expect(undo).toHaveBeenCalledTimes(1);
  await next.stop();
});

/**
 * Every function that an application gives may be async by mistake, and fail. That ends no process: a listener's failure is logged, and where an answer
 * is wanted at once, a promise is a wrong answer.
 */
import * as v from 'valibot';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { createMesh, defineStateMachine, type Mesh } from '../../src/index.ts';

const unhandled = vi.fn();
const logged: string[] = [];
const silent = (): void => undefined;
const logger = { debug: silent, info: silent, warn: silent, error: (message: string) => void logged.push(message) };
/** Typed as whatever is wanted: JavaScript callers have no compiler to warn them. */
const fails = (async () => {
  throw new Error('it failed later');
}) as () => never;
const machine = defineStateMachine({ name: 'm', version: 1, initial: () => 0, apply: fails, query: fails });
let mesh: Mesh;

beforeEach(async () => {
  logged.length = 0;
  unhandled.mockClear();
  process.on('unhandledRejection', unhandled);
  mesh = await createMesh({ logger, coordination: { machines: [machine] } });
  await mesh.registry.register('a', { ok: () => 1 }, { capabilities: ['work'] });
});
afterEach(async () => {
  await mesh.stop();
  // Node.js tells of it once all promises of a turn have been looked at.
  await new Promise((resolve) => setImmediate(resolve));
  process.off('unhandledRejection', unhandled);
  expect(unhandled).not.toHaveBeenCalled();
});

const isLogged = (where: string) =>
  expect.poll(() => logged).toContainEqual(expect.stringMatching(`${where}.*it failed later`));

it('a listener of the mesh, of a monitor and of a breaker', async () => {
  mesh.on('alert', fails);
  const monitor = mesh.infrastructure.monitor({
    id: 'load',
    metric: 'load',
    aggregation: 'max',
    thresholds: { warning: 1 },
  });
  monitor.onAlert(fails);
  monitor.record(2);
  await isLogged("listener of 'alert'");
  await isLogged('listener of alerts');
  const breaker = mesh.infrastructure.circuitBreaker({ agent: 'a' });
  breaker.onChange(fails);
  breaker.trip();
  await isLogged('listener of breaker');
});

it('who wants to know who answered, and who judges the answer', async () => {
  mesh.infrastructure.circuitBreaker({ agent: 'a', classify: fails });
  expect(await mesh.call('a', null, { method: 'ok', onAnswered: fails })).toBe(1);
  await isLogged('onAnswered');
  expect(logged).toContainEqual(expect.stringContaining('classify must return'));
});

it('a strategy, a rule and a constraint', async () => {
  expect(() => mesh.registry.resolve({ capabilities: ['work'] }, { strategy: fails })).toThrow('strategy must return');
  const float = mesh.variables.float('f', { min: 0, max: 1, default: 0, resolve: { name: 'mine', resolve: fails } });
  await float.set(1);
  expect(float.value).toBe(1);
  const terms = { schema: v.object({ n: v.number() }), default: { n: 1 }, constraints: { small: fails } };
  expect(() => mesh.variables.composite('c', terms)).toThrow('small');
});

it('a state machine, and the validators go on', async () => {
  const handle = mesh.coordination.stateMachine(machine);
  await expect(handle.submit(1)).rejects.toMatchObject({ code: 'HANDLER_FAILED' });
  await expect(handle.query(1)).rejects.toMatchObject({ code: 'HANDLER_FAILED' });
  expect(await mesh.coordination.counter('c').add(1)).toBe(1);
});

it('what is told in passing, and awaited by nobody, when it comes too late', async () => {
  const tasks = mesh.coordination.tasks<number>('q');
  await tasks.add({ key: 'a', input: 1 });
  const task = await tasks.take();
  await tasks.cancel('a');
  void task?.progress('half');
  void task?.giveBack('half');
  const barrier = await mesh.coordination.barrier({ id: 'b', participants: ['a'] });
  void barrier.reportLost('nobody');
  let save: ((state: string) => Promise<void>) | undefined;
  mesh.agents.define('kept', (context) => {
    save = context.save;
    return () => 1;
  });
  await mesh.agents.start('kept', { id: 'kept' });
  await mesh.agents.stop('kept');
  void save?.('late');
  const registration = await mesh.registry.register('gone', () => 1);
  await registration.unregister();
  void registration.update({ capabilities: ['late'] });
  void mesh.cast('gone', 1);
  await expect(mesh.cast('gone', 1)).rejects.toMatchObject({ code: 'REJECTED' });
  await expect(task?.progress('half')).rejects.toMatchObject({ code: 'GRANT_LOST' });
});

it('a listener that is no function is refused', () => {
  const wrong = 'stop' as never;
  const breaker = mesh.infrastructure.circuitBreaker({ agent: 'a' });
  const monitor = mesh.infrastructure.monitor({ id: 'load', metric: 'load', aggregation: 'max' });
  for (const listen of [() => mesh.on('alert', wrong), () => monitor.onAlert(wrong), () => breaker.onChange(wrong)]) {
    expect(listen).toThrow('The listener must be a function.');
  }
});

it('a task and a step that throw something that cannot be looked at', async () => {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const throws = (): never => {
    throw proxy;
  };
  const tasks = mesh.coordination.tasks('q');
  await tasks.add({ key: 'a', input: 1, attempts: 1 });
  void tasks.work(throws);
  await expect(tasks.result('a', { timeoutMs: 4_000 })).rejects.toMatchObject({ code: 'HANDLER_FAILED' });
  const run = await mesh.workflows.define('w', (flow) => flow.step('s', throws)).start();
  await expect(run.result({ timeoutMs: 4_000 })).rejects.toMatchObject({ code: 'WORKFLOW_FAILED' });
});

it('a listener, a voter and the end of an agent that throw an error whose stack cannot be read', async () => {
  const throws = (): never => {
    throw Object.defineProperty(new Error('it failed later'), 'stack', { get: () => JSON.parse('') });
  };
  mesh.infrastructure.onCall(throws);
  expect(await mesh.call('a', null, { method: 'ok' })).toBe(1);
  mesh.coordination.voter('a', throws);
  mesh.coordination.propose({ participants: ['a'], proposal: 1 }).catch(silent);
  await isLogged('voter');
  mesh.agents.define('kept', () => ({ ok: () => 1, [Symbol.asyncDispose]: throws }));
  await mesh.agents.start('kept', { id: 'kept' });
  expect(await mesh.agents.stop('kept')).toBe(true);
});

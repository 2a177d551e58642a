/** One of everything that a process holds under a lease, for a node of 40d65591 or later. Names start with a tag. */
import assert from 'node:assert/strict';
import type { Mesh } from '../../src/index.ts';
import { hourMs, leave, longWait, type Node, until } from './contents.ts';
import { isToday, type SleepingContext } from './earlier-agents.ts';
import { now } from './history.ts';
import { reportHeld } from './workload.ts';

const strong = { consistency: 'strong' } as const;
const eventual = { consistency: 'eventual' } as const;
const agentKinds = { eventual, strong, awake: { idleMs: 50 }, asleep: { idleMs: 50 } };
const agentIds = (tag: string) => Object.keys(agentKinds).map((kind) => `${tag}-${kind}/0`);
const queueOf = ({ coordination }: Mesh, tag: string) => coordination.tasks<string, string>(`${tag}-queue`);
const streamOf = ({ streams }: Mesh, tag: string) => streams.get<string>(`${tag}-stream`);
const barrierOf = ({ coordination }: Mesh, tag: string, leaseMs: number) =>
  coordination.barrier({ id: `${tag}-barrier`, participants: ['holder', 'other'], leaseMs, ...longWait });

/** How to acquire each thing that others can wait for. */
function acquirers(mesh: Mesh, tag: string, leaseMs: number) {
  const { coordination } = mesh;
  const options = { leaseMs, timeoutMs: hourMs };
  return {
    lock: () => coordination.lock(`${tag}-lock`, options),
    permit: () => coordination.semaphore(`${tag}-permit`, { permits: 3, count: 2, ...options }),
    leader: () => coordination.election(`${tag}-leader`).campaign({ value: tag, ...options }),
    claim: () => coordination.claim([`${tag}/src`], { purpose: tag, ...options }),
  };
}

/** Returns the ids of the instances that this process has started. */
function defineAgents({ mesh, quorate }: Node, tag: string): string[] {
  const started: string[] = [];
  for (const [kind, options] of Object.entries(agentKinds)) {
    const name = `${tag}-${kind}`;
    const onStart = ({ id, keepAwake }: Pick<SleepingContext<unknown>, 'id' | 'keepAwake'>): void => {
      started.push(id);
      if (kind === 'awake') keepAwake(new Promise(() => undefined));
    };
    const factory = (context: SleepingContext<string[] | undefined>) => {
      const { state = [], save } = context;
      onStart(context);
      return {
        async note(text: string) {
          state.push(text);
          await save(state);
          return state;
        },
      };
    };
    if ('idleMs' in options && isToday(quorate)) {
      const definition = quorate.defineAgent({
        name,
        state: { notes: [] as string[] },
        // A release has saved a bare list.
        stateVersion: 2,
        migrate: (notes: string[]) => ({ notes }),
        local: (context) => onStart(context),
        actions: {
          note({ state }, text: string) {
            state.notes.push(text);
            return state.notes;
          },
        },
      });
      mesh.agents.host(definition, options);
    } else mesh.agents.define(name, factory as never, options as object);
  }
  return started;
}

async function expectNotes(mesh: Mesh, tag: string, notes: readonly string[]): Promise<void> {
  for (const kind of Object.keys(agentKinds)) {
    const agent = mesh.agents.get<{ note(text: string | undefined): string[] }>(`${tag}-${kind}`, '0');
    assert.deepEqual(await agent.note(notes.at(-1), longWait), notes);
  }
}

const defineRun = (mesh: Mesh, tag: string, first: string, second: (signal: AbortSignal) => Promise<string>) =>
  mesh.workflows.define(`${tag}-flow`, async (flow) => [
    await flow.step('first', () => first),
    await flow.step('second', ({ signal }) => second(signal)),
  ]);

interface HoldOptions {
  readonly tag: string;
  readonly leaseMs: number;
}

/** By tag: checks that all is still held, and gives it back. */
const releasers = new Map<string, () => Promise<void>>();

/** Takes everything, and returns the tokens. */
async function hold(node: Node, { tag, leaseMs }: HoldOptions) {
  const { mesh } = node;
  const { coordination } = mesh;
  const grants = await Array.fromAsync(Object.entries(acquirers(mesh, tag, leaseMs)), async ([name, acquire]) => ({
    name,
    grant: await acquire(),
  }));
  await queueOf(mesh, tag).add({ key: 'held', input: tag }, longWait);
  const task = await queueOf(mesh, tag).take({ leaseMs, ...longWait });
  assert.ok(task);
  await task.progress('half');
  const from = now();
  const registration = await mesh.registry.register(`${tag}-id`, () => tag, { capabilities: [] }, strong);
  const writer = await streamOf(mesh, tag).open({ graceMs: hourMs });
  await writer.write('first');
  const started = defineAgents(node, tag);
  await expectNotes(mesh, tag, ['first']);
  await until(() => mesh.registry.lookup(`${tag}-asleep/0`) === undefined);

  const [steps, stepEnd] = [[] as AbortSignal[], Promise.withResolvers<string>()];
  const flow = defineRun(mesh, tag, 'holder', (signal) => {
    steps.push(signal);
    return stepEnd.promise;
  });
  const run = await flow.start(undefined, { id: `${tag}-run`, ...longWait });
  await until(async () => steps.length > 0 && (await run.steps()).some(({ state }) => state === 'done'));

  const barrier = await barrierOf(mesh, tag, leaseMs);
  const arrival = barrier.arrive({ as: 'holder', timeoutMs: hourMs });
  await until(async () => (await barrier.status()).arrivedCount === 1);
  const participants = ['ada', 'bo'].map((agent) => ({ agent, node: mesh.id, zone: 'default' }));
  const deciding = coordination.propose({
    id: `${tag}-vote`,
    participants,
    proposal: tag,
    rule: 'unanimous',
    deadlineMs: hourMs,
  });
  await until(async () => (await coordination.openProposals()).some(({ id }) => id === `${tag}-vote`));
  await coordination.vote(`${tag}-vote`, { as: 'ada', accept: true });

  releasers.set(tag, async () => {
    for (const { name, grant } of grants) {
      grant.assertHeld();
      reportHeld(`${tag}-${name}`, grant, from);
      await grant.release();
    }
    task.signal.throwIfAborted();
    await task.finish('holder');
    assert.ok(registration.active, `${tag}-id is lost`);
    await registration.unregister();
    await writer.write('second');
    await writer.end();
    const entries = await Array.fromAsync(streamOf(mesh, tag).read({ from: 'oldest' }));
    assert.deepEqual(
      entries.map(({ type, value }) => value ?? type),
      ['first', 'second'],
    );
    await expectNotes(mesh, tag, ['first', 'second']);
    const again = started.slice(agentIds(tag).length);
    assert.deepEqual(again, [`${tag}-asleep/0`]);
    assert.deepEqual(
      steps.map(({ aborted }) => aborted),
      [false],
    );
    stepEnd.resolve('holder');
    assert.deepEqual(await run.result(longWait), ['holder', 'holder']);
    await coordination.vote(`${tag}-vote`, { as: 'bo', accept: true });
    assert.equal((await deciding).value, tag);
    await barrier.arrive({ as: 'other', ...longWait });
    assert.equal((await arrival).generation, 1);
  });
  return {
    tag,
    leaseMs,
    task: task.token,
    tokens: Object.fromEntries(grants.map(({ name, grant }) => [name, grant.token])),
  };
}
export type Holdings = Awaited<ReturnType<typeof hold>>;

const release = ({ mesh }: Node, tag: string): Promise<void> =>
  (releasers.get(tag) ?? assert.fail(`${mesh.id} holds no ${tag}`))();

const inheritances = new Map<string, Promise<unknown>>();

/** Waits for all that `hold` has taken, and would run its step if the holder lost that. Returns once it is in the queues. */
async function contend({ mesh }: Node, { tag, leaseMs }: HoldOptions): Promise<void> {
  const waits = Object.entries(acquirers(mesh, tag, leaseMs)).map(async ([name, acquire]) => {
    await using grant = await acquire();
    reportHeld(`${tag}-${name}`, grant, now());
  });
  inheritances.set(tag, Promise.all(waits));
  leave(queueOf(mesh, tag).work(() => 'contender'));
  defineRun(mesh, tag, 'contender', async () => 'contender');
  for (const name of ['lock', 'permit', 'leader']) {
    await until(async () => (await mesh.coordination.inspect(`${tag}-${name}`))?.waiting === 1);
  }
}

/** For another node than the holder: the validators still have each thing under its first token. */
async function checkHolder({ mesh }: Node, { tag, tokens }: Holdings): Promise<void> {
  const { coordination } = mesh;
  for (const name of ['lock', 'permit', 'leader']) {
    const { holders, waiting } = (await coordination.inspect(`${tag}-${name}`, longWait)) ?? assert.fail(name);
    assert.deepEqual([name, holders.map(({ token }) => token), waiting], [name, [tokens[name]], 1]);
  }
  const claims = await coordination.claims({ overlapping: `${tag}/src/a.ts`, ...longWait });
  assert.deepEqual(
    claims.map(({ token }) => token),
    [tokens['claim'], undefined], // The second one waits.
  );
  const { state, note, failures } = (await queueOf(mesh, tag).get('held', longWait)) ?? assert.fail('task');
  assert.deepEqual([state, note, failures], ['running', 'half', 0]);
  assert.equal((await streamOf(mesh, tag).info(longWait))?.state, 'open');
  await assert.rejects(
    mesh.registry.register(`${tag}-id`, () => null, { capabilities: [] }, strong),
    { code: 'ALREADY_REGISTERED' },
  );
}

/** For the node that has contended: it gets what the holder has given back. */
async function inherit({ mesh }: Node, tag: string): Promise<void> {
  await inheritances.get(tag);
  assert.equal(await queueOf(mesh, tag).result('held', longWait), 'holder');
  await until(() => mesh.registry.lookup(`${tag}-id`) === undefined);
  await mesh.registry.register(`${tag}-id`, () => null, { capabilities: [] }, strong);
}

/** Queues behind its own holdings, so that a directory has waiters too. */
async function awaitOwn({ mesh }: Node, { tag, leaseMs }: HoldOptions): Promise<void> {
  for (const acquire of Object.values(acquirers(mesh, tag, leaseMs))) leave(acquire());
  for (const name of ['lock', 'permit', 'leader']) {
    await until(async () => (await mesh.coordination.inspect(`${tag}-${name}`))?.waiting === 1);
  }
}

/** For the next process of a holder that was killed, before it takes a lock: that would release the old ones. */
async function checkLeft({ mesh }: Node, { tag, tokens }: Holdings): Promise<void> {
  for (const name of ['lock', 'permit', 'leader']) {
    const { holders } = (await mesh.coordination.inspect(`${tag}-${name}`, longWait)) ?? assert.fail(name);
    assert.deepEqual([name, holders.map(({ token }) => token)], [name, [tokens[name]]]);
  }
  assert.equal((await queueOf(mesh, tag).get('held', longWait))?.note, 'half');
}

/** For the same process: it goes on with everything, and no holder or waiter of the killed one is in its way. */
async function takeOver(node: Node, { tag, leaseMs, tokens, task: taskToken }: Holdings): Promise<void> {
  const { mesh } = node;
  const { coordination } = mesh;
  for (const [name, acquire] of Object.entries(acquirers(mesh, tag, leaseMs))) {
    await using grant = await acquire();
    assert.ok(grant.token > Number(tokens[name]), name);
  }
  await mesh.registry.register(`${tag}-id`, () => tag, { capabilities: [] }, strong);
  const started = defineAgents(node, tag);
  defineRun(mesh, tag, 'successor', async () => 'successor');
  // All but the one that slept come back without a message.
  await until(() => started.length === 3);
  await expectNotes(mesh, tag, ['first', 'second']);
  assert.deepEqual(await mesh.workflows.get(`${tag}-run`).result(longWait), ['holder', 'successor']);

  await streamOf(mesh, tag).pipeFrom(['again']);
  const entries = await Array.fromAsync(streamOf(mesh, tag).read({ from: 'oldest' }));
  assert.deepEqual(
    entries.filter(({ type }) => type !== 'interrupted').map(({ type, value }) => value ?? type),
    ['first', 'restart', 'again'],
  );
  const task = await queueOf(mesh, tag).take(longWait);
  assert.deepEqual([task?.input, task?.note, Number(task?.token) > taskToken], [tag, 'half', true]);
  await coordination.vote(`${tag}-vote`, { as: 'bo', accept: true });
  assert.equal((await coordination.decision(`${tag}-vote`, longWait)).value, tag);
  assert.equal((await (await barrierOf(mesh, tag, leaseMs)).arrive({ as: 'other', ...longWait })).generation, 1);
}

export const holdingSteps = { hold, release, contend, checkHolder, inherit, awaitOwn, checkLeft, takeOver };

/** A stream ends when the work that writes it has failed for good, and not before. */
import { expect, it, onTestFinished } from 'vitest';
import { defineAgent, type Flow, type StreamWriter } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

async function scene(failures = 1, nodes = 1) {
  const sim = await simulateMesh({ nodes: Array(nodes).fill({ logger: quiet }), validators: 1, seed: 1 });
  onTestFinished(() => sim[Symbol.asyncDispose]());
  const mesh = sim.nodes[0]!;
  const stream = mesh.streams.get<string>('answer');
  let attempts = 0;
  function* model(): Generator<string> {
    yield 'half';
    if (++attempts <= failures) throw new Error('overloaded');
    yield 'whole';
  }
  /** The last item that a reader from the beginning gets, or its error. */
  const outcome = Array.fromAsync(stream.read({ timeoutMs: 400_000 })).then(
    (entries) => entries.at(-1)?.value,
    (error) => `${error.code} ${error.cause?.message}`,
  );
  const start = {
    workflow: (code: (flow: Flow) => Promise<void>) => mesh.workflows.define('reply', code).start(),
    method: (code: (flow: Flow) => Promise<void>) =>
      mesh.agents
        .host(defineAgent({ name: 'chat', idleMs: 1_000, actions: { reply: ({ flow }) => code(flow) } }))
        .get('ada')
        .reply.start(),
  };
  return { sim, mesh, stream, model, outcome, start };
}
const kinds = ['workflow', 'method'] as const;
const late = { retries: 1, backoffMs: 200_000 };

it.each(kinds)('waits for the retry of a step in a %s', async (kind) => {
  const { stream, model, outcome, start } = await scene();
  await start[kind]((flow) => flow.step('write', () => stream.pipeFrom(model()), late));
  expect(await outcome).toBe('whole');
});

it('waits while its run has no host', async () => {
  const { sim, mesh, stream, outcome } = await scene(0, 2);
  const host = sim.nodes[1]!;
  const reply = host.workflows.define('reply', async (flow) => {
    await flow.event('go');
    await (await host.streams.get('answer').open({ token: flow.token })).write('half');
    sim.crash(host);
  });
  await mesh.workflows.get((await reply.start()).id).signal('go');
  await sim.advance(150_000);
  expect(await stream.info()).toMatchObject({ state: 'interrupted' });
  mesh.workflows.define('reply', (flow) => flow.event('go').then(() => stream.pipeFrom(['whole'])));
  expect(await outcome).toBe('whole');
});

it.each([
  ['method', false, 'throws', /^HANDLER_FAILED no luck$/, 3_000],
  ['method', true, 'throws', /^HANDLER_FAILED no luck$/, 3_000],
  ['method', false, 'is cancelled', /^HANDLER_FAILED .*was cancelled/, 3_000],
  ['method', false, 'returns', /^HANDLER_FAILED .*left the stream open/, 3_000],
  ['workflow', true, 'throws', /^HANDLER_FAILED no luck$/, 73_000],
  ['workflow', true, 'throws much', /^HANDLER_FAILED x{100}/, 73_000],
  ['workflow', true, 'is cancelled', /^HANDLER_FAILED .*was cancelled/, 73_000],
  ['workflow', true, 'returns', /^HANDLER_FAILED .*left the stream open/, 33_000],
  ['workflow', false, 'throws', /^HANDLER_FAILED no luck$/, 33_000],
] as const)('fails if a %s leaves it open (token: %s) and %s', async (kind, hasToken, end, error, withinMs) => {
  const { sim, stream, outcome, start } = await scene();
  const run = await start[kind](async (flow) => {
    await flow.step('write', async ({ token }) => (await stream.open(hasToken ? { token } : {})).write('half'));
    await flow.event('go');
    if (end === 'throws') throw new Error('no luck');
    if (end === 'throws much') throw Object.assign(new Error('x'.repeat(5_000)), { body: 'y'.repeat(5_000) });
  });
  await sim.advance(1_000);
  await (end === 'is cancelled' ? run.cancel() : run.signal('go'));
  await sim.advance(withinMs);
  expect(await stream.info()).toMatchObject({ state: 'failed' });
  expect(await outcome).toMatch(error);
});

it.each([
  [true, 'TIMED_OUT overloaded'],
  [false, 'HANDLER_FAILED overloaded'],
])('does not wait for a run that goes on after its step has failed (token: %s)', async (hasToken, error) => {
  const { stream, model, outcome, start } = await scene();
  await start.workflow(async (flow) => {
    await flow
      .step('write', ({ token }) => stream.pipeFrom(model(), hasToken ? { token } : {}))
      .catch(() => flow.event('help'));
  });
  expect(await outcome).toBe(error);
});

it('goes by a grace time that was chosen', async () => {
  const { stream, model, outcome, start } = await scene();
  await start.workflow((flow) =>
    flow.step('write', ({ token }) => stream.pipeFrom(model(), { token, graceMs: 500 }), late),
  );
  expect(await outcome).toBe('TIMED_OUT overloaded');
});

it('lets runs share a writer', async () => {
  const { sim, mesh, stream, outcome } = await scene();
  let writer: StreamWriter<string> | undefined;
  const say = mesh.workflows.define('say', (flow, word: string) =>
    flow.step('write', async () => {
      writer ??= await stream.open();
      await writer.write(word);
    }),
  );
  for (const word of ['half', 'whole']) {
    await (await say.start(word)).result();
    await sim.advance(100_000);
  }
  await writer?.end();
  expect(await outcome).toBe('whole');
});

it.each(kinds)('lets a pipe go on after its %s has returned', async (kind) => {
  const { sim, stream, outcome, start } = await scene();
  async function* slow() {
    await sim.advance(40_000);
    yield 'whole';
  }
  await start[kind]((flow) => flow.step('write', ({ token }) => void stream.pipeFrom(slow(), { token })));
  expect(await outcome).toBe('whole');
});

it.each([
  [1, 'whole'],
  [2, 'HANDLER_FAILED overloaded'],
])('follows a task that fails %i of 2 attempts', async (failures, expected) => {
  const { mesh, stream, model, outcome } = await scene(failures);
  const tasks = mesh.coordination.tasks('replies');
  await tasks.add({ input: 1, attempts: 2, backoffMs: 200_000 });
  void tasks.work(({ token }) => stream.pipeFrom(model(), { token }).then(() => null));
  expect(await outcome).toBe(expected);
});

it('waits for a fallback after a task with a token has failed', async () => {
  const { sim, mesh, stream, model, outcome } = await scene();
  const tasks = mesh.coordination.tasks('replies');
  await tasks.add({ input: 'first', attempts: 1 });
  void tasks.work(({ token }) => stream.pipeFrom(model(), { token }).then(() => null));
  await sim.advance(55_000);
  await tasks.add({ input: 'fallback' });
  expect(await outcome).toBe('whole');
});

it('waits for an alarm whose pauses have grown long', async () => {
  const { mesh, stream, model, outcome } = await scene(8);
  // An alarm tries a query again. It would start an action only once.
  const chat = defineAgent({
    name: 'chat',
    idleMs: 1_000,
    actions: { set: ({ alarms }) => alarms.set('ring', { delayMs: 0 }) },
    queries: { ring: () => stream.pipeFrom(model()) },
  });
  await mesh.agents.host(chat).get('ada').set();
  expect(await outcome).toBe('whole');
});

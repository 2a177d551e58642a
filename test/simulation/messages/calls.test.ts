/** `flow.call` within one group: results, failures, and the tree of cancellation. */
import { expect, expectTypeOf, it } from 'vitest';
import { defineAgent, QuorateError } from '../../../src/index.ts';
import { type Code, log, probing, upTo } from './probe.ts';

const waits: Code = ({ flow }) => flow.event('go');
const codeOf = (error: QuorateError): string => error.code;

it('a caller sleeps while it waits, and its call runs once through a crash and a changed deploy', async () => {
  await using scene = await probing({ nodes: 2 });
  const { sim, mesh, host, probe, codes, agent, runsOf } = scene;
  codes['b'] = waits;
  let target = 'b';
  const run = await agent('a', ({ flow }) => flow.call(probe, target).run()).run.start();
  await sim.advance(5_000);
  expect(host.registry.lookup('probe/a')).toBeUndefined();
  sim.crash(host);
  target = 'c';
  (await sim.restart(host)).agents.host(probe);
  const [callee] = await runsOf('b');
  await mesh.workflows.get(`${callee?.id}`).signal('go', 7);
  await expect(run.result()).rejects.toThrow("was 'call probe/b.run', and the code has 'call probe/c.run'");
  target = 'b';
  await run.resume();
  expect(await run.result()).toBe(7);
  expect([await runsOf('b'), await runsOf('c')]).toMatchObject([[{ state: 'done' }], []]);
});

it('an error arrives as from a plain call, and a large value and the subject travel along', async () => {
  await using scene = await probing({ replay: true });
  const { probe, codes, agent } = scene;
  for (const thrown of [new RangeError('Too far.'), new QuorateError('TIMED_OUT', 'Too late.', { afterMs: 5 })]) {
    const plain = (await agent('b', () => Promise.reject(thrown))
      .run()
      .catch((error) => error)) as QuorateError;
    let caught: QuorateError | undefined;
    const keep = (error: QuorateError): void => {
      caught = error;
    };
    await agent('a', ({ flow }) => flow.call(probe, 'b').run().catch(keep)).run();
    expect(caught).toMatchObject({ code: 'HANDLER_FAILED', message: plain.message, data: plain.data });
    expect(caught?.cause).toBeInstanceOf(thrown.constructor);
  }
  const text = 'x'.repeat(200_000);
  expect(await agent('a', async ({ flow }) => (await flow.call(log, 'a').echo(text)) === text).run()).toBe(true);
  codes['b'] = ({ subject }) => subject;
  expect(await agent('a', ({ flow }) => flow.call(probe, 'b').run()).run(undefined, { subject: 'ada' })).toBe('ada');
});

it('a callee is cancelled when nobody waits for it any more', async () => {
  await using scene = await probing();
  const { probe, codes, agent, runsOf } = scene;
  let hasContinued = false;
  const callers: Record<string, Code> = {
    TIMED_OUT: ({ flow }) => flow.call(probe, 'b').run(undefined, { timeoutMs: 3_000 }).catch(codeOf),
    ABORT_ERR({ flow }) {
      const giveUp = new AbortController();
      void flow.sleep(100).then(() => giveUp.abort());
      return flow.call(probe, 'b').run(undefined, { signal: giveUp.signal }).catch(codeOf);
    },
    async lost({ flow }) {
      await flow.race([flow.call(probe, 'b').run(), flow.sleep(100)]);
      // This call would wait behind the loser.
      codes['b'] = () => 'lost';
      return flow.call(probe, 'b').run();
    },
    ended: ({ flow }) => Promise.race([flow.call(probe, 'b').run(), flow.sleep(100).then(() => 'ended')]),
    async continued({ flow }) {
      if (hasContinued) return 'continued';
      void flow.call(probe, 'b').run();
      await flow.sleep(100);
      hasContinued = true;
      return flow.continueAsNew();
    },
  };
  for (const [at, [outcome, code]] of Object.entries(callers).entries()) {
    codes['b'] = waits;
    expect(await agent('a', code).run()).toBe(outcome);
    expect((await runsOf('b')).filter(({ state }) => state === 'cancelled')).toHaveLength(at + 1);
  }
});

it('a delayed call leaves when it is due, and one that is given up before never leaves', async () => {
  await using scene = await probing({ replay: true });
  const waited = await scene
    .agent('a', async ({ flow }) => {
      const { add } = flow.call(log, 'a');
      await add('aborted', { signal: AbortSignal.abort() }).catch(codeOf);
      await flow.race([add('lost', { delayMs: 2_000 }), flow.sleep(10)]);
      const { now } = flow;
      await Promise.all([add('late', { delayMs: 5_000, timeoutMs: 1_000 }), add('early')]);
      return flow.now - now;
    })
    .run();
  expect(waited).toBeGreaterThanOrEqual(5_000);
  expect(await scene.logged()).toEqual(['early', 'late']);
});

it.each(['cancelled', 'failed', 'deleted'])('a %s caller takes its callees along, the deepest first', async (how) => {
  await using scene = await probing();
  const { sim, mesh, probe, codes, agent, runsOf } = scene;
  const undone: string[] = [];
  const undoable =
    (code: Code): Code =>
    async (context) => {
      await context.flow.step('work', () => context.key, { undo: (key) => undone.push(key) });
      return code(context);
    };
  codes['b'] = undoable(({ flow }) => flow.call(probe, 'c').run());
  codes['c'] = undoable(waits);
  codes['sent'] = waits;
  const code = undoable(({ flow }) =>
    Promise.all([flow.send(probe, 'sent').run(), flow.call(probe, 'b').run(), flow.approve('all')]),
  );
  const run = await agent('a', code).run.start();
  await sim.advance(4_000);
  if (how === 'cancelled') await run.cancel();
  else if (how === 'failed') await run.approve('all', { approved: false });
  else await mesh.agents.delete('probe/a');
  await sim.advance(3_000);
  expect(undone).toEqual(how === 'deleted' ? ['c', 'b'] : ['c', 'b', 'a']);
  expect(await runsOf('sent')).toMatchObject([{ state: 'running' }]);
});

it('the undos of a caller do not wait for ever for those of a callee', async () => {
  await using scene = await probing();
  const { sim, probe, codes, agent } = scene;
  codes['b'] = ({ flow }) =>
    flow.step('deaf', () => 1, { undo: () => new Promise(() => {}) }).then(() => flow.event('go'));
  const code: Code = ({ flow }) => flow.step('work', () => 1, { undo() {} }).then(() => flow.call(probe, 'b').run());
  const run = await agent('a', code).run.start();
  await sim.advance(100);
  await run.cancel();
  await sim.advance(61_000);
  expect(await run.status()).toMatchObject({ state: 'cancelled' });
});

it('a caller fails when its callee is cancelled or deleted, and a rerun calls only that one again', async () => {
  await using scene = await probing();
  const { mesh, probe, codes, runsOf } = scene;
  codes['b'] = waits;
  codes['slow'] = waits;
  const { start } = mesh.workflows.define('job', async (flow) => {
    await flow.race([flow.call(probe, 'slow').run(), flow.sleep(10)]);
    await flow.send(log, 'a').add('once');
    return flow.call(probe, 'b').run();
  });
  const first = await start();
  await mesh.workflows.get(`${(await runsOf('b'))[0]?.id}`).cancel();
  await expect(first.result()).rejects.toMatchObject({ cause: { cause: { data: { state: 'cancelled' } } } });
  const second = await first.rerun();
  expect(await runsOf('b')).toHaveLength(2);
  await mesh.agents.delete('probe/b');
  await expect(second.result()).rejects.toMatchObject({ cause: { cause: { code: 'NOT_FOUND' } } });
  codes['b'] = ({ state, flow }) => (++state.count < 3 ? flow.continueAsNew() : state.count);
  expect(await (await second.rerun()).result()).toBe(3);
  expect(await scene.logged()).toEqual(['once']);
});

it('a paused run sends nothing, and an optimistic run and a vote can call', async () => {
  await using scene = await probing();
  const { mesh, logged } = scene;
  const judge = defineAgent({ name: 'judge', vote: async ({ flow }) => (await flow.call(log, 'votes').add(1)) === 1 });
  mesh.agents.host(judge);
  const { start } = mesh.workflows.define(
    'job',
    async (flow) => {
      await flow.event('go');
      void flow.send(log, 'a').add(0);
      for (const item of [1, 2]) await flow.call(log, 'a').add(await flow.step('next', () => item));
      return (await flow.propose('plan', { participants: ['judge/a'], proposal: 1, rule: 'majority' })).accepted;
    },
    { optimistic: true },
  );
  const run = await start();
  await run.pause();
  await run.signal('go');
  expect(await logged()).toEqual([]);
  await run.resume();
  expect(await run.result()).toBe(true);
  expect(await logged()).toEqual(upTo(3));
});

it('definitions that call each other and themselves keep their types', async () => {
  const even = defineAgent({
    name: 'even',
    actions: {
      test: async ({ flow }, n: number): Promise<boolean> => n === 0 || flow.call(odd, `${n - 1}`).test(n - 1),
      again({ send, key }, times: number) {
        if (times > 0) send(even, key).again(times - 1);
        send<typeof log>('log', 'a').add(times);
      },
    },
  });
  const odd = defineAgent({
    name: 'odd',
    actions: {
      async test({ flow }, n: number): Promise<boolean> {
        expectTypeOf(flow.call(even, 'a').test).returns.toEqualTypeOf<Promise<boolean>>();
        expectTypeOf(flow.call<{ sum(all: number[]): number }>('adder', 'a').sum).returns.toEqualTypeOf<
          Promise<number>
        >();
        return n > 0 && flow.call(even, `${n - 1}`).test(n - 1);
      },
    },
  });
  await using scene = await probing();
  scene.mesh.agents.host(odd);
  const four = scene.mesh.agents.host(even).get('4');
  expect(await four.test(4)).toBe(true);
  await four.again(2);
  expect(await scene.logged()).toEqual([2, 1, 0]);
});

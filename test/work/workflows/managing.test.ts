/** Managing runs from outside, where time matters. */
import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { createJournal } from '../../../src/features/journal.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import { stuckError } from '../../../src/work/workflows/failures.ts';
import { MeshWorkflows } from '../../../src/work/workflows/mesh-workflows.ts';
import type { WorkflowRun, WorkflowWait } from '../../../src/work/workflows/workflows.ts';
import { SharedOrder } from '../../protocols/store/local-store.ts';
import { seeds } from '../../simulation/seeds.ts';
import { outcomeOf, until } from './waiting.ts';

const numbers = (count: number): number[] => [...Array(count).keys()];

function setUp() {
  const shared = new SharedOrder([createJournal()]);
  const warnings: string[] = [];
  const workflows = new MeshWorkflows(shared.node(), (text) => warnings.push(text));
  const pass = (ms: number, end = shared.clock.now() + ms) => until(shared, () => shared.clock.now() >= end);
  return {
    ...{ shared, workflows, warnings, pass },
    resultOf: (run: WorkflowRun<unknown>, options = {}) => outcomeOf(shared, run.result(options)),
    async waitsOf(run: WorkflowRun<unknown>) {
      await pass(200);
      return (await run.status()).waitsFor as [WorkflowWait, WorkflowWait];
    },
    [Symbol.asyncDispose]: async () => void (await outcomeOf(shared, workflows.stop())),
  };
}

it('a large question is marked where it is left out', async () => {
  await using scene = setUp();
  const question = 'x'.repeat(50_000);
  const run = await scene.workflows.define('ask', (flow) => flow.approve('send', question)).start();
  expect(await scene.waitsOf(run)).toEqual([expect.not.objectContaining({ omittedBytes: expect.anything() })]);
  expect((await scene.waitsOf(run))[0].question).toBe(question);
  for (const status of [await run.status({ largeValues: false }), ...(await scene.workflows.list())]) {
    expect(status.waitsFor).toMatchObject([{ question: undefined, omittedBytes: 50_003 }]);
  }
});

it('the last events of a history are found behind any number of notes', async () => {
  await using scene = setUp();
  const fail = () => Promise.reject(new Error('no'));
  const run = await scene.workflows
    .define('work', (flow) => flow.step('try', fail, { retries: 9, backoffMs: 1 }))
    .start();
  await scene.resultOf(run);
  const all = await run.history();
  expect(all.map(({ what }) => what)).toEqual(['started', 'taken', 'failed', 'failing', 'ended']);
  for (const last of [1, 4, 5, 6]) expect(await run.history({ last })).toEqual(all.slice(-last));
});

describe('definitions', () => {
  it('those who wait for runs that nobody defines are told, once', async () => {
    await using scene = setUp();
    scene.workflows.define('invoice', () => 1);
    const runs = await Promise.all(numbers(3).map(() => scene.workflows.start('invoce')));
    const message = expect.stringMatching(/within 5 s\. No live node defines workflow 'invoce'.*'invoice'/);
    expect(await scene.resultOf(runs[0] as WorkflowRun, { timeoutMs: 5_000 })).toMatchObject({
      code: 'TIMED_OUT',
      message,
    });
    expect(scene.warnings).toEqual([]);
    await Promise.all([
      outcomeOf(scene.shared, Promise.allSettled(runs.map((run) => run.result({ timeoutMs: 20_000 })))),
    ]);
    expect(scene.warnings).toEqual([expect.stringContaining("No live node defines workflow 'invoce'")]);
  });

  it('a disposed definition finishes its step, and its run says which version is missing', async () => {
    await using scene = setUp();
    const ran: string[] = [];
    const code = (age: string) => async (flow: Flow) => {
      for (const step of [1, 2]) {
        await flow.step(
          'slow',
          () => new Promise((resolve) => scene.shared.clock.after(8_000, () => resolve(ran.push(`${age} ${step}`)))),
        );
      }
    };
    const old = scene.workflows.define('work', code('old'));
    const run = await old.start();
    await scene.pass(1_000);
    scene.workflows.define('work', code('other'), { version: 2 });
    await outcomeOf(scene.shared, old.dispose());
    expect(ran).toEqual(['old 1']);
    await scene.pass(200);
    expect((await run.status()).reason).toContain("version 1 of workflow 'work', only 2");
    scene.workflows.define('work', code('new'), { version: 2, since: 1, replace: true });
    await scene.resultOf(run);
    expect(ran).toEqual(['old 1', 'new 2']);
  });

  it('a run that is assigned just as its definition goes is given back', async () => {
    await using scene = setUp();
    const work = scene.workflows.define('work', (flow) => flow.event('never'));
    await scene.pass(200);
    const [run] = await Promise.all([work.start(), work.dispose()]);
    await scene.pass(200);
    expect((await run.status()).state).toBe('waiting');
  });
});

describe('a rerun', () => {
  it.each(seeds(3))('replays concurrent steps from any of them, seed %i', async (seed) => {
    await using scene = setUp();
    const rng = seededRng(seed);
    let ran: string[] = [];
    const step = (flow: Flow, name: string) =>
      flow.step(name, () => {
        ran.push(name);
        return new Promise<string>((resolve) => scene.shared.clock.after(rng.below(300), () => resolve(name)));
      });
    const each = (flow: Flow) => async (n: number) => (await step(flow, `a${n}`)) + (await step(flow, `b${n}`));
    const run = await scene.workflows
      .define('work', (flow) => flow.map(numbers(5), each(flow), { concurrency: 3 }))
      .start();
    const expected = numbers(5).map((n) => `a${n}b${n}`);
    expect(await scene.resultOf(run)).toEqual(expected);
    const order = ran;
    for (const reused of numbers(11)) {
      ran = [];
      expect(await scene.resultOf(await run.rerun({ from: reused + 1 }))).toEqual(expected);
      expect(ran.sort()).toEqual(order.slice(reused).sort());
    }
    await expect(run.rerun({ from: 12 })).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(run.rerun()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });

  it.each(['denied', 'timed out'])('asks again, with all of its time, if the question was %s', async (how) => {
    await using scene = setUp();
    let drafts = 0;
    const work = scene.workflows.define('work', async (flow) => {
      for (const _ of [1, 2]) await flow.step('draft', () => ++drafts);
      await flow.approve('send', undefined, { timeoutMs: 3_000 });
      return drafts;
    });
    const run = await work.start();
    if (how === 'denied') await run.approve((await scene.waitsOf(run))[0], false);
    expect(await scene.resultOf(run)).toMatchObject({ code: 'WORKFLOW_FAILED' });
    await expect(run.rerun({ from: 'draft' })).rejects.toMatchObject({ data: { steps: [1, 2] } });
    const again = await run.rerun();
    await scene.pass(2_000);
    await again.approve('send', true);
    expect(await scene.resultOf(again)).toBe(2);
  });

  it('lets a wait race again that had lost against the step', async () => {
    await using scene = setUp();
    let isFixed = false;
    const poll = () => (isFixed ? new Promise(() => undefined) : Promise.reject(new Error('broken')));
    const work = scene.workflows.define('work', (flow) =>
      flow.race([() => flow.event('stop'), () => flow.step('poll', poll)]),
    );
    const run = await work.start();
    expect(await scene.resultOf(run)).toMatchObject({ code: 'WORKFLOW_FAILED' });
    isFixed = true;
    const again = await run.rerun({ from: 'poll' });
    expect(await scene.waitsOf(again)).toMatchObject([{ name: 'stop' }]);
  });

  it('of a stuck run goes on where the code has changed, and the original says so', async () => {
    await using scene = setUp();
    const ran: string[] = [];
    const code = (second: string) => async (flow: Flow) => {
      for (const name of ['one', second]) await flow.step(name, () => ran.push(name), { undo: () => ran.push('undo') });
      return flow.event('end');
    };
    const run = await scene.workflows.define('work', code('two')).start();
    await scene.pass(200);
    scene.workflows.define('work', code('second'), { replace: true });
    expect(await scene.resultOf(run)).toMatchObject({ code: 'DEFINITION_CONFLICT' });
    expect(await scene.workflows.list({ state: 'stuck' })).toMatchObject([
      { reason: expect.stringContaining("step 2 was 'two'") },
    ]);
    const again = await run.rerun();
    await again.signal('end', 'over');
    expect([await scene.resultOf(again), ran]).toEqual(['over', ['one', 'two', 'second']]);
    expect(await scene.resultOf(run)).toMatchObject({ data: { state: 'cancelled', rerunAs: again.id } });
  });
});

it('a run whose own code ends its processes does not blame a step', () => {
  const head = { id: 'a', workflow: 'work', state: 'stuck' as const, startedAt: 0, done: 0, waits: [] };
  expect(stuckError(head, { call: 0, was: '', losses: 3 }).message).toContain('its own code, outside of any step');
});

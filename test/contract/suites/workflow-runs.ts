/** The cases of the conformance suite for `Workflows` that manage runs from outside. */
import assert from 'node:assert/strict';
import {
  type Cases,
  eventually,
  failure,
  longTimeout,
  type MeshSubject,
  nodeAt,
  numbers,
} from '../../../src/conformance/suite.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import type { WorkflowRun, WorkflowStatus, Workflows, WorkflowWait } from '../../../src/work/workflows/workflows.ts';

type Subject = MeshSubject<{ readonly workflows: Workflows }>;

async function when(run: WorkflowRun<unknown>, holds: (status: WorkflowStatus) => boolean): Promise<WorkflowStatus> {
  for await (const status of run.watch()) if (holds(status)) return status;
  return assert.fail(`The run has ended before ${holds}.`);
}

async function asked(run: WorkflowRun<unknown>, question: string): Promise<WorkflowWait> {
  const isIt = (wait: WorkflowWait): boolean => wait.question === question;
  return (await when(run, ({ waitsFor }) => waitsFor.some(isIt))).waitsFor.find(isIt) as WorkflowWait;
}

const broken = (): never => {
  throw new RangeError('broken', { cause: new Error('the reason') });
};

export const runCases: Cases<Subject> = {
  'an answer reaches only the question that was seen': async (subject) => {
    nodeAt(subject, 1).workflows.define('agent', async (flow) => {
      const by: unknown[] = [];
      for (const call of ['read', 'drop', 'send']) by.push((await flow.approve('tool', call)).by);
      return by;
    });
    const run = await subject.nodes[0].workflows.start('agent', undefined, longTimeout);
    const first = await asked(run, 'read');
    await run.approve('tool', { approved: true, by: 'ada' }, longTimeout);
    const second = await asked(run, 'drop');
    const waits = [{ id: second.id, name: 'tool', question: 'drop' }];
    const { message } = await failure('NOT_FOUND', run.approve('tool', true, longTimeout), {
      reason: 'asked-again',
      waits,
    });
    assert.ok(message.includes(second.id));
    await failure('NOT_FOUND', run.approve(first, true, longTimeout), { reason: 'closed', waits });
    await run.approve(second.id, { approved: true, by: 'bob' }, longTimeout);
    await run.approve(await asked(run, 'send'), { approved: true, by: 'eve' }, longTimeout);
    assert.deepEqual(await run.result(longTimeout), ['ada', 'bob', 'eve']);
  },

  'a run that reuses an id has other keys and other questions': async (subject) => {
    const keys: string[] = [];
    nodeAt(subject, 1).workflows.define('pay', async (flow) => {
      await flow.step('charge', ({ key }) => void keys.push(key));
      await flow.approve('ship', 'now?');
    });
    const start = (): Promise<WorkflowRun> =>
      subject.nodes[0].workflows.start('pay', 1, { id: 'order', ...longTimeout });
    const former = await start();
    const wait = await asked(former, 'now?');
    await former.approve(wait, true, longTimeout);
    await former.result(longTimeout);
    await former.delete(longTimeout);
    const run = await start();
    await asked(run, 'now?');
    await failure('NOT_FOUND', run.approve(wait, true, longTimeout), { reason: 'closed' });
    await run.approve('ship', true, longTimeout);
    await run.result(longTimeout);
    assert.equal(keys[0], 'order/charge.0');
    assert.equal(new Set(keys).size, 2);
  },

  'a run that nobody can execute says why': async (subject) => {
    const [{ workflows }] = subject.nodes;
    workflows.define('invoice', (flow) => flow.child('remind'));
    const typo = await workflows.start('invoce', undefined, longTimeout);
    await eventually('the workflow is defined', async () => (await workflows.defined(longTimeout)).length > 0);
    assert.match(`${(await typo.status(longTimeout)).reason}`, /defines workflow 'invoce'.*'invoice'/);
    const parent = await workflows.start('invoice', undefined, longTimeout);
    const waiting = (): Promise<readonly WorkflowStatus[]> => workflows.list({ state: 'waiting', ...longTimeout });
    await eventually('the child waits', async () => (await waiting()).length === 2);
    const [child] = await waiting();
    assert.equal(child?.parent, parent.id);
    assert.match(`${child?.reason}`, /defines workflow 'remind'/);
    assert.equal((await parent.status(longTimeout)).reason, undefined);
  },

  'a failed run gives its error as the cause, and keeps the results of its steps': async (subject) => {
    nodeAt(subject, 1).workflows.define('work', async (flow) => {
      await flow.step('write', () => 'x'.repeat(100));
      broken();
    });
    const run = await subject.nodes[0].workflows.start('work', 'input', longTimeout);
    const { cause } = await failure('WORKFLOW_FAILED', run.result(longTimeout), {
      error: { name: 'RangeError', message: 'broken' },
    });
    assert.ok(cause instanceof RangeError && cause.cause instanceof Error);
    assert.equal(cause.cause.message, 'the reason');
    assert.equal((await run.history(longTimeout)).find(({ what }) => what === 'done')?.value, 'x'.repeat(100));
    assert.deepEqual(
      (await run.history({ first: 1, ...longTimeout })).map(({ value }) => value),
      ['input'],
    );
  },

  'a rerun reuses the steps before the failed one, with the latest version': async (subject) => {
    const { workflows } = nodeAt(subject, 1);
    const ran: string[] = [];
    const code = (publish: () => string) => async (flow: Flow, input: string) => {
      const text = await flow.step('write', () => `${input} ${ran.push('write')}`);
      await flow.approve('publish', 'good?');
      return `${text} ${await flow.step('publish', publish)} in version ${flow.version}`;
    };
    const run = await workflows.define('report', code(broken)).start('draft', longTimeout);
    const wait = await asked(run, 'good?');
    await failure('NOT_PERMITTED', run.rerun(longTimeout), { reason: 'open' });
    await run.approve(wait, true, longTimeout);
    await failure('WORKFLOW_FAILED', run.result(longTimeout));
    workflows.define(
      'report',
      code(() => 'is out'),
      { version: 2 },
    );
    await failure('NOT_FOUND', run.rerun({ from: 'wirte', ...longTimeout }), {
      steps: ['write', 'approval publish', 'publish'],
    });
    const again = await run.rerun({ id: 'again', ...longTimeout });
    assert.equal(await again.result(longTimeout), 'draft 1 is out in version 2');
    assert.equal((await run.rerun({ id: 'again', ...longTimeout })).id, 'again');
    assert.deepEqual(
      [(await again.status(longTimeout)).rerunOf, (await run.status(longTimeout)).rerunAs],
      [run.id, 'again'],
    );
    const whole = await again.rerun({ from: 'write', ...longTimeout });
    await whole.approve(await asked(whole, 'good?'), true, longTimeout);
    assert.equal(await whole.result(longTimeout), 'draft 2 is out in version 2');
  },

  'a rerun never reuses a step that was undone': async (subject) => {
    const ran: string[] = [];
    nodeAt(subject, 1).workflows.define('trip', async (flow) => {
      await flow.step('plan', () => ran.push('plan'));
      await flow.step('book', () => ran.push('book'), { undo: () => ran.push('refund') });
      await flow.step('pay', () => ran.length > 2 || broken());
    });
    const run = await subject.nodes[0].workflows.start('trip', undefined, longTimeout);
    await failure('WORKFLOW_FAILED', run.result(longTimeout));
    await failure('NOT_PERMITTED', run.rerun({ from: 'pay', ...longTimeout }), { step: 2 });
    await (await run.rerun(longTimeout)).result(longTimeout);
    assert.deepEqual(ran, ['plan', 'book', 'refund', 'book']);
  },

  'a replaced definition finishes its running step, and the new code goes on': async (subject) => {
    const { workflows } = nodeAt(subject, 1);
    const [begun, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const code = (age: string) => async (flow: Flow) => [
      await flow.step('one', async () => {
        begun.resolve();
        await gate.promise;
        return age;
      }),
      await flow.step('two', () => age),
    ];
    const old = workflows.define('work', code('old'));
    const run = await old.start(undefined, longTimeout);
    await begun.promise;
    assert.match((await failure('ALREADY_EXISTS', () => workflows.define('work', code('new')))).message, /replace/);
    workflows.define('work', code('new'), { replace: true });
    await old.dispose();
    gate.resolve();
    assert.deepEqual(await run.result(longTimeout), ['old', 'new']);
  },

  'the runs of a disposed definition wait for the next one': async (subject) => {
    const code = (age: string) => async (flow: Flow) => `${await flow.event('go')} ${age}`;
    const old = nodeAt(subject, 1).workflows.define('work', code('old'));
    const run = await old.start(undefined, longTimeout);
    await when(run, ({ waitsFor }) => waitsFor.length > 0);
    await old[Symbol.asyncDispose]();
    await when(run, ({ state }) => state === 'waiting');
    await run.signal('go', 'on with the', longTimeout);
    nodeAt(subject, 2).workflows.define('work', code('new'));
    assert.equal(await run.result(longTimeout), 'on with the new');
  },

  'runs that wait for a slot move to a node that has one': async (subject) => {
    const [busy, late] = [nodeAt(subject, 1), nodeAt(subject, 2)];
    if (busy === late) return;
    const gate = Promise.withResolvers<string>();
    const work = busy.workflows.define('work', (flow) => flow.step('do', () => gate.promise), { concurrency: 1 });
    const runs = await Promise.all(numbers(2).map((n) => work.start(n, longTimeout)));
    late.workflows.define('work', (flow) => flow.step('do', () => 'late'));
    assert.equal(await Promise.race(runs.map((run) => run.result(longTimeout))), 'late');
    gate.resolve('busy');
    assert.deepEqual((await Promise.all(runs.map((run) => run.result(longTimeout)))).sort(), ['busy', 'late']);
  },
};

/** Conformance cases for races, errors, children and new beginnings in the code of a workflow. */

import assert from 'node:assert/strict';
import { ignoring } from '../../../src/base/catching.ts';
import { NonRetryableError } from '../../../src/base/thrown.ts';
import { type Cases, failure, longTimeout, type MeshSubject, nodeAt } from '../../../src/conformance/suite.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import type { WorkflowRun, Workflows } from '../../../src/work/workflows/workflows.ts';

type Subject = MeshSubject<{ readonly workflows: Workflows }>;

/** Defines it on one node and starts it on another. */
export async function begin<Result>(
  subject: Subject,
  code: (flow: Flow, input: never) => unknown,
  input?: unknown,
): Promise<WorkflowRun<Result>> {
  nodeAt(subject, 1).workflows.define('work', code);
  return subject.nodes[0].workflows.start<Result>('work', input, longTimeout);
}

export const codeCases: Cases<Subject> = {
  'a wait that loses a race leaves its signal to the next wait': async (subject) => {
    const run = await begin<string[]>(subject, async (flow) => [
      await flow.race([flow.event('ready'), flow.event('error')]),
      await Promise.race([flow.event('ready'), flow.event('error')]),
      await flow.race([() => flow.event('ready'), () => flow.event('error')]),
    ]);
    for (const event of ['error', 'ready', 'error']) await run.signal(event, event, longTimeout);
    assert.deepEqual((await run.result(longTimeout)).sort(), ['error', 'error', 'ready']);
  },

  'a run continues as new with its signals, new keys and an empty history': async (subject) => {
    const run = await begin<string[]>(
      subject,
      async (flow, earlier: string[]) => {
        const word = await flow.event('word');
        const said = [...earlier, await flow.step('say', ({ key }) => `${word} ${key}`)];
        return said.length < 3 ? flow.continueAsNew(said) : said;
      },
      [],
    );
    for (const word of ['a', 'b', 'c']) await run.signal('word', word, longTimeout);
    const said = (await run.result(longTimeout)).map((one) => one.split(' '));
    assert.deepEqual([said.map(([word]) => word), new Set(said.map(([, key]) => key)).size], [['a', 'b', 'c'], 3]);
    assert.equal((await run.steps(longTimeout)).length, 2);
  },

  'a NonRetryableError is not retried, and reaches the caller with its fields and causes': async (subject) => {
    const cause = Object.assign(new Error('no such customer'), { code: 'MISSING', status: 404 });
    const lookUp = (): Promise<never> => Promise.reject(new NonRetryableError('cannot bill', { cause }));
    const run = await begin(subject, (flow) => flow.step('look up', lookUp, { retries: 5, backoffMs: 1 }));
    const thrown = ((await failure('WORKFLOW_FAILED', run.result(longTimeout))).cause as Error).cause;
    assert.ok(thrown instanceof NonRetryableError);
    const { message, code, status } = thrown.cause as typeof cause;
    assert.deepEqual([message, code, status], ['no such customer', 'MISSING', 404]);
    assert.equal((await run.steps(longTimeout))[0]?.tries, 1);
  },

  'a child that is done is undone on request, before the earlier steps of its parent': async (subject) => {
    const undone: unknown[] = [];
    const step = (flow: Flow, name: string): Promise<string> =>
      flow.step(name, () => name, { undo: () => undone.push(name) });
    nodeAt(subject, 2).workflows.define('child', step);
    const run = await begin(subject, async (flow) => {
      await step(flow, 'own');
      await flow.child('child', 'kept');
      await flow.child('child', 'by itself', { undo: true });
      await flow.child('child', 'by its parent', { undo: (result) => undone.push(`${result}!`) });
      throw new Error('sold out');
    });
    await failure('WORKFLOW_FAILED', run.result(longTimeout));
    assert.deepEqual(undone, ['by its parent!', 'by itself', 'own']);
  },

  'steps lists the calls of an ended run with their inputs, results and errors': async (subject) => {
    nodeAt(subject, 2).workflows.define('child', (_, n: number) => n + 1);
    const text = 'x'.repeat(40_000);
    const run = await begin(subject, async (flow) => {
      const shaky = ({ attempt }: { readonly attempt: number }): string => (attempt === 1 ? assert.fail('busy') : text);
      await flow.step('run tests', shaky, { input: { suite: 'all' }, retries: 1, backoffMs: 1 });
      await flow.sleep(-1);
      await flow.child('child', 1, { id: 'one' });
      await flow.approve('publish', 'now?', { timeoutMs: 0.5 }).catch(ignoring('TIMED_OUT'));
    });
    await run.result(longTimeout);
    const steps = await run.steps(longTimeout);
    assert.deepEqual(
      steps.map(({ kind, name, state, input, result, child }) => [kind, name, state, input, result, child]),
      [
        ['step', 'run tests', 'done', { suite: 'all' }, text, undefined],
        ['sleep', 'sleep', 'done', undefined, undefined, undefined],
        ['child', 'child', 'done', 1, 2, 'one'],
        ['approval', 'publish', 'failed', 'now?', undefined, undefined],
      ],
    );
    assert.deepEqual([steps[0]?.tries, steps[0]?.error?.message], [2, 'busy']);
    const [first, ...others] = await run.steps({ last: 1, before: 2, largeValues: false, ...longTimeout });
    assert.deepEqual([first?.number, first?.result, others], [1, undefined, []]);
    assert.ok((first?.omittedBytes ?? 0) >= text.length);
  },
};

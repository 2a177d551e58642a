/** Conformance suite for `Workflows`. */
import assert from 'node:assert/strict';
import { QuorateError } from '../../../src/base/errors.ts';
import {
  type Cases,
  eventually,
  failure,
  longTimeout,
  type MeshSubject,
  nodeAt,
  numbers,
  suite,
  wrongFields,
} from '../../../src/conformance/suite.ts';
import type { Flow, StepContext } from '../../../src/work/workflows/calls.ts';
import type { WorkflowRun, Workflows } from '../../../src/work/workflows/workflows.ts';
import { begin, codeCases } from './workflow-code.ts';
import { runCases } from './workflow-runs.ts';

export interface WorkflowsNode {
  readonly workflows: Workflows;
}
type Subject = MeshSubject<WorkflowsNode>;

/** Its pages are never touched, so it takes no memory. */
const tooLarge = (): Uint8Array => new Uint8Array((64 << 20) + 1);

async function waitsFor(run: WorkflowRun<unknown>, name: string): Promise<void> {
  for await (const status of run.watch()) if (status.waitsFor.some((wait) => wait.name === name)) return;
  assert.fail(`The run has ended without waiting for ${name}.`);
}

const told = async (run: WorkflowRun<unknown>, ...whats: readonly string[]): Promise<(string | undefined)[]> =>
  (await run.history(longTimeout)).filter(({ what }) => whats.includes(what)).map(({ name }) => name);

const cases: Cases<Subject> = {
  'steps run once each, in order, and appear in the history': async (subject) => {
    const seen: string[] = [];
    const run = await begin<number>(
      subject,
      async (flow, by: number) => {
        const one = await flow.step('one', ({ key, attempt }) => {
          seen.push(`one ${attempt} ${key}`);
          return by;
        });
        return flow.step('two', () => one + 1);
      },
      5,
    );
    assert.equal(await run.result(longTimeout), 6);
    assert.deepEqual(seen, [`one 1 ${run.id}/one.0`]);
    assert.deepEqual(await told(run, 'done'), ['one', 'two']);
    assert.deepEqual(
      (await run.history({ last: 2, ...longTimeout })).map(({ name }) => name),
      ['two', 'done'],
    );
    const { state, steps, endedAt, workflow } = await run.status(longTimeout);
    assert.deepEqual([state, steps, workflow], ['done', 2, 'work']);
    assert.ok(endedAt !== undefined);
  },

  'a run waits for a node that defines its workflow': async (subject) => {
    const [{ workflows }] = subject.nodes;
    const run = await workflows.start<string>('later', 'x', longTimeout);
    assert.equal((await run.status(longTimeout)).state, 'waiting');
    nodeAt(subject, 2).workflows.define('later', async (_, input: string) => `${input}!`);
    assert.equal(await run.result(longTimeout), 'x!');
  },

  'reusing an id returns the same run, and is rejected with another input': async (subject) => {
    nodeAt(subject, 1).workflows.define('work', async (flow, input: string) => flow.step('say', () => input));
    const [{ workflows }] = subject.nodes;
    const options = { id: 'only', ...longTimeout };
    const [first, second] = await Promise.all([1, 2].map(() => workflows.start('work', 'a', options)));
    assert.deepEqual([await first?.result(longTimeout), await second?.result(longTimeout)], ['a', 'a']);
    await failure('ALREADY_EXISTS', workflows.start('work', 'b', options), { id: 'only' });
    assert.deepEqual(
      (await workflows.list(longTimeout)).map(({ id }) => id),
      ['only'],
    );
    assert.deepEqual(await workflows.list({ open: true, ...longTimeout }), []);
  },

  "after a step's last retry fails, finished steps are undone in reverse order": async (subject) => {
    const undone: unknown[] = [];
    let tries = 0;
    const run = await begin(subject, async (flow) => {
      const options = {
        undo: (result: string, { key }: StepContext) => undone.push(`${result} ${key.slice(run.id.length)}`),
      };
      await flow.step('ship', () => 'ship', options);
      await flow.step('announce', () => 'announce', options);
      await flow.step(
        'break',
        () => {
          tries += 1;
          throw new QuorateError('CONFLICT', 'no more paper');
        },
        { retries: 2, backoffMs: 1, ...options },
      );
    });
    const { data, message } = await failure('WORKFLOW_FAILED', run.result(longTimeout), { state: 'failed' });
    assert.match(message, /no more paper/);
    assert.equal((data['error'] as { code: string }).code, 'HANDLER_FAILED');
    assert.deepEqual([tries, undone], [3, ['announce /announce.0/undo', 'ship /ship.0/undo']]);
    assert.deepEqual(await told(run, 'undone'), ['announce', 'ship']);
  },

  'the code may catch a failed step and continue': async (subject) => {
    const run = await begin(subject, async (flow) => {
      try {
        return await flow.step('slow', () => new Promise(() => undefined), { timeoutMs: 1 });
      } catch (error) {
        return (error as QuorateError).data['code'];
      }
    });
    assert.equal(await run.result(longTimeout), 'TIMED_OUT');
  },

  'a call that fails before it is awaited throws where it is awaited': async (subject) => {
    const run = await begin(subject, async (flow) => {
      const fails = (name: string): Promise<unknown> => flow.step(name, () => Promise.reject(new Error(name)));
      const early = [fails('photos'), flow.all([() => fails('films')]), flow.event('never', { timeoutMs: 1 })];
      await flow.sleep(20);
      const text = await flow.step('text', () => 'text');
      return [text, ...(await Promise.all(early.map((one) => one.catch(({ code }) => code))))];
    });
    assert.deepEqual(await run.result(longTimeout), ['text', 'HANDLER_FAILED', 'HANDLER_FAILED', 'TIMED_OUT']);
  },

  'inputs, results, signals, questions and approvals may be large': async (subject) => {
    const large = (word: string): string => numbers(20_000).join(word);
    nodeAt(subject, 2).workflows.define('child', (_, input: string) => `${input}!`);
    const run = await begin<readonly unknown[]>(
      subject,
      async (flow, input: string) => {
        const page = await flow.step('fetch', () => large('page'));
        const child = await flow.child('child', large('child'));
        const events = [await flow.event('mail'), await flow.event('mail')];
        const { note } = await flow.approve('publish', large('question'));
        return [input, page, child, ...events, note];
      },
      large('input'),
    );
    await Promise.all([run.signal('mail', large('mail'), longTimeout), run.signal('mail', 'short', longTimeout)]);
    await waitsFor(run, 'publish');
    assert.equal((await run.status(longTimeout)).waitsFor[0]?.question, large('question'));
    const fetched = async (largeValues: boolean) =>
      (await run.history({ largeValues, ...longTimeout })).find(({ name }) => name === 'fetch');
    assert.equal((await fetched(true))?.value, large('page'));
    assert.equal((await fetched(false))?.omittedBytes, large('page').length + 5);
    await run.approve('publish', { approved: true, note: large('note') }, longTimeout);
    const expected = [large('input'), large('page'), `${large('child')}!`, large('mail'), 'short', large('note')];
    assert.deepEqual(await run.result(longTimeout), expected);
  },

  'an oversized result fails its step with a clear error': async (subject) => {
    const run = await begin(subject, (flow) => flow.step('large', tooLarge, { retries: 9 }));
    const { message } = await failure('WORKFLOW_FAILED', run.result(longTimeout));
    assert.match(message, /The result of a step can have at most 64 MiB/);
  },

  'an ended run can be deleted, which frees its id': async (subject) => {
    const [{ workflows }] = subject.nodes;
    const code = (flow: Flow, input: string): Promise<string> => flow.event('go').then(() => input);
    nodeAt(subject, 1).workflows.define('work', code, { keepMs: Number.POSITIVE_INFINITY });
    for (const input of ['first', 'second']) {
      const run = await workflows.start('work', input, { id: 'only', ...longTimeout });
      await failure('NOT_PERMITTED', run.delete(longTimeout), { reason: 'open' });
      await run.signal('go', undefined, longTimeout);
      assert.equal(await run.result(longTimeout), input);
      await run.delete(longTimeout);
      await failure('NOT_FOUND', run.status(longTimeout), { id: 'only' });
    }
  },

  'an ended run is forgotten after the retention of its workflow': async (subject) => {
    const [{ workflows }] = subject.nodes;
    const began = Promise.withResolvers<void>();
    nodeAt(subject, 1).workflows.define('work', () => began.resolve(), { keepMs: 1_000 });
    await workflows.start('work', undefined, longTimeout);
    await began.promise;
    await eventually('the run is forgotten', async () => (await workflows.list(longTimeout)).length === 0);
  },

  'a cancelled run aborts its steps and undoes them': async (subject) => {
    const undone: unknown[] = [];
    const reached = Promise.withResolvers<void>();
    const run = await begin(subject, async (flow) => {
      await flow.step('ship', () => 'ship', { undo: (result) => undone.push(result) });
      await flow.step(
        'wait',
        async ({ signal }) => {
          reached.resolve();
          await new Promise((resolve) => signal.addEventListener('abort', resolve));
          return 'late';
        },
        { undo: (result) => undone.push(result) },
      );
      await flow.step('never', () => undone.push('never'));
    });
    await reached.promise;
    await run.cancel(longTimeout);
    await failure('WORKFLOW_FAILED', run.result(longTimeout), { state: 'cancelled' });
    assert.deepEqual(undone, ['late', 'ship']);
    await failure('NOT_PERMITTED', run.cancel(longTimeout), { state: 'cancelled' });
  },

  'a run receives signals in order, including early ones, and a wait can time out': async (subject) => {
    const run = await begin(subject, async (flow) => {
      const first = await flow.event('paid');
      const second = await flow.event('paid');
      const late = await flow.event('never', { timeoutMs: 1 }).catch((error: QuorateError) => error.code);
      return [first, second, late];
    });
    await run.signal('paid', 1, longTimeout);
    await run.signal('paid', { by: 'ada' }, longTimeout);
    assert.deepEqual(await run.result(longTimeout), [1, { by: 'ada' }, 'TIMED_OUT']);
  },

  'an approval can be granted or denied, but only while it is pending': async (subject) => {
    const run = await begin(subject, async (flow) => {
      const { by } = await flow.approve('build', { tag: 'v1' });
      await flow.approve('publish').catch((error: QuorateError) => {
        throw new Error(`${by}: ${error.message}`);
      });
    });
    await waitsFor(run, 'build');
    const { waitsFor: waits } = await run.status(longTimeout);
    assert.deepEqual(waits[0]?.question, { tag: 'v1' });
    await failure('NOT_FOUND', run.approve('publish', true, longTimeout), { open: ['build'] });
    await run.approve('build', { approved: true, by: 'ada' }, longTimeout);
    await waitsFor(run, 'publish');
    await run.approve('publish', { approved: false, by: 'bob', note: 'on a Friday?' }, longTimeout);
    const { message } = await failure('WORKFLOW_FAILED', run.result(longTimeout));
    assert.match(message, /ada: 'publish' was not approved by bob: on a Friday\?/);
  },

  'a paused run starts no step until it is resumed': async (subject) => {
    let steps = 0;
    const run = await begin(subject, async (flow) => {
      await flow.event('go');
      const counted = flow.step('count', () => {
        steps += 1;
      });
      await flow.event('next');
      await counted;
    });
    await waitsFor(run, 'go');
    await run.pause(longTimeout);
    await run.signal('go', undefined, longTimeout);
    await waitsFor(run, 'next');
    assert.equal((await run.status(longTimeout)).state, 'paused');
    assert.equal(steps, 0);
    await run.signal('next', undefined, longTimeout);
    await run.resume(longTimeout);
    await run.result(longTimeout);
    assert.equal(steps, 1);
  },

  'steps run concurrently up to the limit, and results keep their order': async (subject) => {
    let now = 0;
    let most = 0;
    const run = await begin(subject, async (flow) => {
      const work = async (n: number): Promise<number> => {
        now += 1;
        most = Math.max(most, now);
        await new Promise((resolve) => setImmediate(resolve));
        now -= 1;
        return n * 2;
      };
      const doubled = await flow.map(
        numbers(12),
        async (n) => (await flow.step(`double ${n}`, () => work(n))) + (await flow.step(`again ${n}`, () => work(n))),
        { concurrency: 3 },
      );
      return [...doubled, ...(await flow.all([() => flow.sleep(1), () => flow.step('last', () => 'last')]))];
    });
    assert.deepEqual(await run.result(longTimeout), [...numbers(12).map((n) => n * 4), undefined, 'last']);
    assert.equal(most, 3);
  },

  'child runs are cancelled with their parent': async (subject) => {
    for (const { workflows } of new Set(subject.nodes)) {
      workflows.define('child', async (flow, n: number) => (n > 0 ? n : flow.event('never')));
    }
    const run = await begin(subject, async (flow) => {
      const three = await flow.child<number>('child', 3);
      return three + (await flow.child<number>('child', 0, { id: 'stuck' }));
    });
    const child = subject.nodes[0].workflows.get('stuck');
    await eventually('the second child has begun', async () =>
      (await subject.nodes[0].workflows.list(longTimeout)).some(({ id }) => id === child.id),
    );
    await waitsFor(child, 'never');
    await run.cancel(longTimeout);
    await failure('WORKFLOW_FAILED', child.result(longTimeout), { state: 'cancelled' });
    await failure('WORKFLOW_FAILED', run.result(longTimeout), { state: 'cancelled' });
  },

  'concurrency limits the steps of all runs, and waiting for a child takes no slot': async (subject) => {
    const [{ workflows }] = subject.nodes;
    let [now, most] = [0, 0];
    const code = async (flow: Flow, depth: number): Promise<unknown> => {
      await flow.step('one', async () => {
        most = Math.max(most, ++now);
        await new Promise((resolve) => setImmediate(resolve));
        now -= 1;
      });
      return depth > 0 ? flow.child('work', depth - 1) : 'done';
    };
    workflows.define('work', code, { concurrency: 2 });
    const runs = await Promise.all([1, 2, 3, 4, 5].map((depth) => workflows.start('work', depth, longTimeout)));
    for (const run of runs) assert.equal(await run.result(longTimeout), 'done');
    assert.equal(most, 2);
  },

  'errors name the invalid arguments': async ({ nodes: [{ workflows }] }) => {
    const code = async (): Promise<void> => undefined;
    const wrong = await failure('INVALID_ARGUMENT', () =>
      workflows.define('', code, { version: 0, concurrency: 0, keepMs: 0 }),
    );
    assert.deepEqual(wrongFields(wrong), ['concurrency', 'keepMs', 'name', 'version']);
    workflows.define('work', code);
    await failure('ALREADY_EXISTS', () => workflows.define('work', code), { version: 1 });
    workflows.define('work', code, { version: 2 });
    await failure('INVALID_ARGUMENT', () => workflows.define('work', code, { version: 4, since: 5 }));
    const late = await failure(
      'INVALID_ARGUMENT',
      workflows.get('any').result({ timeoutMs: '5s' as unknown as number }),
    );
    assert.deepEqual(wrongFields(late), ['timeoutMs']);
    await failure('NOT_FOUND', workflows.get('nothing').result(longTimeout), { id: 'nothing' });
    await failure('PAYLOAD_TOO_LARGE', workflows.start('work', tooLarge()));
  },

  'a rate-limited step is retried later without using up an attempt': async (subject) => {
    let refusals = 3;
    const run = await begin<number>(subject, (flow) =>
      flow.step(
        'ask',
        ({ attempt }) => {
          if (refusals-- > 0) throw new QuorateError('RATE_LIMITED', 'The limit is used up.', { retryAfterMs: 20 });
          return attempt;
        },
        { backoffMs: 1 },
      ),
    );
    assert.equal(await run.result(longTimeout), 1);
  },

  'a non-function is rejected where a function is expected': async (subject) => {
    const run = await begin<string[][]>(subject, async (flow) => {
      const calls = [flow.step('a', 1 as never), flow.map([1], 1 as never), flow.all([Promise.resolve() as never])];
      const ended = await Promise.all(calls.map((call) => failure('INVALID_ARGUMENT', call)));
      return ended.map(wrongFields);
    });
    assert.deepEqual(await run.result(longTimeout), [['run'], ['each'], ['tasks']]);
  },
};

export const workflowsConformance = suite<Subject>({ ...cases, ...codeCases, ...runCases });

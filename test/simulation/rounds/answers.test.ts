/** The side of the agent that a round asks. */
import { describe, expect, expectTypeOf, it, vi } from 'vitest';
import { type AnswerContext, defineAgent, type Mesh, type RoundAnswer } from '../../../src/index.ts';
import { ValueLoader } from '../../../src/protocols/store/client/value-loader.ts';
import { checkDeploy, simulateMesh } from '../../../src/testing.ts';

type State = { credits: number; notes: string };
// biome-ignore lint/suspicious/noExplicitAny: each test gives its question a type, as a definition does.
type Answers = Record<string, (context: AnswerContext<State>, question: any) => unknown>;

const judgeWith = (answers: Answers, options: object = {}) =>
  defineAgent({
    name: 'judge',
    idleMs: 2_000,
    state: { credits: 100, notes: '' },
    actions: {
      set: ({ state }, fields: Partial<State>) => void Object.assign(state, fields),
      wait: ({ flow }) => flow.sleep(3_600_000),
    },
    answers,
    ...options,
  });

/** Node 0 validates and asks, and node 1 hosts. */
async function court(answers: Answers, options?: object) {
  const sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [mesh, host] = sim.nodes;
  const judge = judgeWith(answers, options);
  host.agents.host(judge);
  const asking = mesh.workflows.define('ask', async (flow, [keys, question]: [string[], unknown]) => {
    const participants = keys.map((key) => `judge/${key}`);
    return (await flow.ask('rank', { participants, question, deadlineMs: 30_000 })).answers.map(inBrief);
  });
  await sim.advance(1_000);
  return {
    sim,
    mesh,
    host,
    ada: mesh.agents.get(judge, 'ada'),
    ask: async (question?: unknown, keys = ['ada']) => (await asking.start([keys, question])).result(),
    deploy: (next: Answers, more?: object) => host.agents.host(judgeWith(next, more), { replace: true }),
    check: (next: Answers) => checkDeploy(mesh, (other: Mesh) => void other.agents.host(judgeWith(next))),
    async runAfter(ms: number, node: Mesh = mesh) {
      await sim.advance(ms);
      const [found] = await mesh.workflows.list({ workflow: 'judge.answers.rank' });
      return node.workflows.get(`${found?.id}`);
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}

function inBrief(answer: RoundAnswer): unknown {
  if (answer.state === 'answered') return answer.value;
  return answer.state === 'failed' ? `failed: ${answer.cause}` : answer.state;
}

const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);
const afterApproval: Answers[string] = async ({ flow, state }) => {
  await flow.approve('go');
  return state.credits;
};

describe('an answer', () => {
  it('gets the committed state, the question and the round, while an action waits', async () => {
    await using scene = await court({
      rank: ({ state, round, flow }, question) => [state.credits, question, round.name, round.deadlineAt - flow.now],
    });
    await scene.ada.set({ credits: 5 });
    await scene.ada.wait.start();
    expect(await scene.ask('drafts')).toEqual([[5, 'drafts', 'rank', 30_000]]);
  });

  it('abstains, or fails with its own cause', async () => {
    await using scene = await court({
      rank({ key, flow, state }) {
        if (key === 'writes') Object.assign(state, { credits: 1 });
        return key === 'step' ? flow.step('judge', () => Promise.reject(new Error('429'))) : undefined;
      },
    });
    expect(await scene.ask(1, ['silent', 'step', 'writes'])).toEqual([
      'abstained',
      'failed: 429',
      expect.stringContaining("failed: An answer of agent 'judge/writes' only reads"),
    ]);
  });

  it.each([0, 200_000])('sees the same state of %i more bytes after a sleep and a crash', async (bytes) => {
    await using scene = await court({ rank: afterApproval });
    await scene.ada.set({ credits: 7, notes: 'x'.repeat(bytes) });
    const answers = scene.ask();
    const run = await scene.runAfter(5_000);
    expect(scene.mesh.registry.lookup('judge/ada')).toBeUndefined();
    await scene.ada.set({ credits: 8 });
    scene.sim.crash(scene.host);
    scene.mesh.agents.host(judgeWith({ rank: afterApproval }));
    await run.approve('go', { approved: true });
    expect(await answers).toEqual([7]);
  });

  it('is cancelled and undone when the round ends first', async () => {
    const undo = vi.fn();
    await using scene = await court({
      async rank({ flow }) {
        await flow.step('reserve', () => 'seat', { undo });
        await flow.approve('go');
      },
    });
    expect(await scene.ask()).toEqual(['late']);
    expect(await (await scene.runAfter(1_000)).status()).toMatchObject({ state: 'cancelled' });
    expect(undo).toHaveBeenCalledExactlyOnceWith('seat', expect.anything());
  });

  it('can continue as new', async () => {
    await using scene = await court({ rank: ({ flow }, n: number) => (n < 3 ? flow.continueAsNew(n + 1) : n) });
    expect(await scene.ask(1)).toEqual([3]);
  });

  it('shows no value in its run, even on its host', async () => {
    await using scene = await court({
      async rank({ flow, state }) {
        const short = await flow.step('short', () => state.notes, { input: state.notes });
        await flow.step('long', () => short.repeat(100));
        await flow.sleep(1_000);
        return short;
      },
    });
    await scene.ada.set({ notes: 'secret' });
    const answers = scene.ask();
    const run = await scene.runAfter(500, scene.host);
    expect([await run.result(), await run.result(), await answers]).toEqual([undefined, undefined, ['secret']]);
    const steps = await run.steps();
    expect(steps.map(({ name }) => name)).toEqual(['short', 'long', 'sleep']);
    expect(JSON.stringify([steps, await run.history(), await run.status()])).not.toContain('secret');
    await expect(run.rerun({ from: 1 })).rejects.toThrow('answers a round');
  });

  it('cannot be called', async () => {
    const rank = vi.fn(() => 1);
    await using scene = await court({ rank });
    const call = (method: string) => scene.mesh.call('judge/ada', 1, { method });
    for (const method of ['rank', 'answers.rank', '$answers', '$answers.start', '$answers.rank'])
      await expect(call(method)).rejects.toThrow('has no method');
    expect(rank).not.toHaveBeenCalled();
  });

  it('waits for a rate limit', async () => {
    await using scene = await court({ rank: () => 1 });
    const limit = { id: 'ranks', agent: { kind: 'judge' }, method: 'answers.rank', scope: 'node' } as const;
    scene.host.infrastructure.rateLimiter({ ...limit, requestsPerSecond: 0.1, burst: 1 });
    await scene.ask();
    const answers = scene.ask();
    expect((await (await scene.runAfter(3_000)).status()).delay?.kind).toBe('limit');
    expect(await answers).toEqual([1]);
  });

  it('counts for a breaker', async () => {
    await using scene = await court({ rank: () => Promise.reject(new Error('down')) });
    const breaker = scene.host.infrastructure.circuitBreaker({ agent: 'judge/ada', failureThreshold: 2 });
    expect([await scene.ask(), await scene.ask()]).toEqual([['failed: down'], ['failed: down']]);
    await scene.sim.advance(10); // The asker validates, so it hears of the second end before the host does.
    expect(breaker.state()).toBe('open');
  });
});

describe('many questions', () => {
  it('to one agent are answered, although the first forty wait and the agent stays awake', async () => {
    await using scene = await court(
      { rank: ({ flow }, n: number) => (n < 40 ? flow.approve('go') : n) },
      { idleMs: 3_600_000 },
    );
    const answers = await Promise.all(upTo(50).map((n) => scene.ask(n)));
    expect(answers.flat()).toEqual(upTo(50).map((n) => (n < 40 ? 'late' : n)));
  });

  it('on one host share the fetch of a large value, but not the value', async () => {
    await using scene = await court({ rank: (_, question: string[]) => question.pop()?.length });
    using loads = vi.spyOn(ValueLoader.prototype, 'load');
    expect(await scene.ask(['x'.repeat(100_000)], upTo(20).map(String))).toEqual(Array(20).fill(100_000));
    // The asker may fetch its own input.
    expect(loads.mock.calls.length).toBeLessThanOrEqual(3);
  });
});

describe('a deploy', () => {
  it.each([
    ['returns', () => 1, 1],
    ['throws', () => Promise.reject(new Error('no')), 'failed: no'],
  ])('brings a missing function that %s', async (_, rank, expected) => {
    await using scene = await court({ ranks: rank });
    const answers = scene.ask();
    const run = await scene.runAfter(5_000);
    await expect(run.result()).rejects.toThrow("no 'rank' in its answers. (Did you mean 'ranks'?)");
    await scene.ada.set({ credits: 1 });
    scene.deploy({ rank });
    expect(await answers).toEqual([expected]);
  });

  it('is checked against the recorded state and results of an open answer', async () => {
    const rank: Answers[string] = async ({ flow, state }) => {
      const first = await flow.step(`with ${state.credits}`, () => 'a');
      await flow.step(`after ${first}`, () => 'b');
      return flow.approve('go');
    };
    await using scene = await court({ rank });
    const answers = scene.ask();
    await scene.sim.advance(5_000);
    await scene.ada.set({ credits: 1 });
    expect(await scene.check({ rank })).toMatchObject({ runs: 1, broken: 0 });
    expect(await scene.check({ rank: afterApproval })).toMatchObject({ broken: 1 });
    expect(await scene.check({})).toMatchObject({ broken: 1 });
    expect(await answers).toEqual(['late']);
  });

  it('that is rolled back leaves an answer to the code that knows its state', async () => {
    const answers = { rank: afterApproval };
    const newer = { stateVersion: 2, migrate: ({ credits }: State) => ({ credits: 100 * credits }) };
    await using scene = await court(answers);
    await scene.ada.set({ credits: 3 });
    await scene.sim.advance(5_000);
    scene.deploy(answers, newer);
    const asked = scene.ask();
    const run = await scene.runAfter(5_000);
    scene.deploy(answers);
    await run.approve('go', { approved: true });
    await expect(run.result()).rejects.toThrow('Its state has version 2');
    scene.deploy(answers, newer);
    expect(await asked).toEqual([300]);
  });
});

describe('a definition', () => {
  it.each([
    [() => 1, 'must be an object of functions'],
    [{ rank: 1 }, 'must be a function'],
    [{ '': () => 1 }, 'the name of a round'],
    [{ rank: (_: unknown, a: number, b: number) => a + b }, 'more than one question'],
    [{ *rank() {} }, 'cannot yield'],
  ])('refuses the answers %o', (answers, text) => {
    expect(() => judgeWith(answers as never)).toThrow(text);
  });

  it('needs no methods, and gives its answers the types of its state and local', () => {
    const judge = defineAgent({
      name: 'judge',
      state: { tags: ['a'] },
      local: () => ({ model: 'small' }),
      answers: {
        'best draft': ({ state, local }) => {
          expectTypeOf(state.tags).toEqualTypeOf<readonly string[]>();
          expectTypeOf(local.model).toEqualTypeOf<string>();
        },
      },
    });
    expect(judge.name).toBe('judge');
  });
});

import { setTimeout as sleep } from 'node:timers/promises';
import {
  Agent,
  computerTool,
  handoff,
  InputGuardrailTripwireTriggered,
  MemorySession,
  ModelBehaviorError,
  RunState,
  retryPolicies,
  run,
  shellTool,
  ToolTimeoutError,
  Usage,
} from '@openai/agents';
import { SandboxAgent } from '@openai/agents/sandbox';
import { modelError, modelResponder, modelStream } from '@openai/agents/testing';
import { describe, expect, it, vi } from 'vitest';
import * as z from 'zod';
import type { Flow, Mesh, WorkflowRun } from '../../../src/index.ts';
import { durable, MeshSession, meshTools, stepOf } from '../../../src/openai-agents.ts';
import { newMesh, replayed } from '../ai-sdk/replayed.ts';
import { calls, says, scripted, sumsUp, toolOf, user } from './scripted.ts';

const outputOf =
  (agent: Agent, options = {}) =>
  async (flow: Flow) =>
    (await durable(flow, options).run(agent, 'go')).finalOutput;

async function answer(
  run: WorkflowRun<unknown>,
  decide: (question: never) => { approved: boolean; note?: string },
  count = 1,
) {
  const answered = new Set<string>();
  for await (const { waitsFor } of run.watch()) {
    for (const wait of waitsFor.filter(({ id, question }) => question !== undefined && !answered.has(id))) {
      answered.add(wait.id);
      await run.approve(wait, decide(wait.question as never));
    }
    if (answered.size === count) return;
  }
}

describe('a durable run', () => {
  it.each([false, true])(
    'repeats no call across handoffs, and gives what the SDK gives (stream: %s)',
    async (stream) => {
      const turns = [
        calls(['look']),
        calls(['transfer_to_B']),
        calls(['look']),
        calls(['transfer_to_A']),
        says('done'),
      ];
      const look = vi.fn(() => ({ at: new Date(0), url: new URL('http://localhost/a') }));
      const team = () => {
        const usage = new Usage({ inputTokens: 3, outputTokens: 4 });
        const model = scripted(...turns.map((output) => ({ output, usage })));
        const [a, b] = ['A', 'B'].map((name) => new Agent({ name, model, tools: [toolOf('look', look)] })) as [
          Agent,
          Agent,
        ];
        a.handoffs = [b];
        b.handoffs = [handoff(a)];
        return a;
      };
      const outcome = async (runner: { run: typeof run }, agent: Agent) => {
        const result = await runner.run(agent, 'go', { stream } as { stream: true });
        const text = stream ? (await Array.fromAsync(result.toTextStream())).join('') : '';
        return [text, result.finalOutput, result.history, result.lastAgent?.name, result.state.usage.totalTokens];
      };
      const agent = team();
      const onEnd = vi.fn();
      agent.on('agent_end', onEnd);
      const { result, names } = await replayed((flow) => outcome(durable(flow), agent));
      expect(look).toHaveBeenCalledTimes(2);
      expect(onEnd).toHaveBeenCalled();
      expect(names).toEqual(['model', 'tool look', 'model', 'model', 'tool look', 'model', 'model']);
      expect(result).toEqual(await outcome({ run }, team()));
    },
  );

  it('finds a model by its name, with the settings that the SDK gives that name', async () => {
    const model = scripted(says('one'), says('two'));
    const getModel = vi.fn(() => model);
    const agent = new Agent({ name: 'A', model: 'gpt-5' });
    expect((await replayed(outputOf(agent, { modelProvider: { getModel } }))).result).toBe('one');
    expect(getModel).toHaveBeenCalledWith('gpt-5');
    expect(model.firstCall?.request.modelSettings).toMatchObject(agent.modelSettings);
    expect((await replayed(outputOf(new Agent({ name: 'B' }), { model }))).names).toEqual(['model']);
  });

  it('gives parallel tools their own results, although their guardrails end in another order', async () => {
    const model = scripted(calls(['echo', { ms: 30 }], ['echo', { ms: 0 }], ['echo', { ms: 10 }]), sumsUp);
    const guard = vi.fn(async ({ toolCall }) => {
      await sleep(JSON.parse(toolCall.arguments).ms);
      return { behavior: { type: 'allow' } };
    });
    const options = { parameters: z.object({ ms: z.number() }), inputGuardrails: [{ name: 'slow', run: guard }] };
    const agent = new Agent({ name: 'A', model, tools: [toolOf('echo', ({ ms }) => ms, options)] });
    const { result } = await replayed(async (flow) => (await durable(flow).run(agent, 'go')).history);
    expect(result.at(-1)).toMatchObject({ content: [{ text: '30, 0, 10' }] });
    expect(guard).toHaveBeenCalledTimes(3);
  });

  it('trips a guardrail again without asking it', async () => {
    const execute = vi.fn(async () => ({ tripwireTriggered: true, outputInfo: 'rude' }));
    const agent = new Agent({
      name: 'A',
      model: scripted(),
      inputGuardrails: [{ name: 'tone', execute, runInParallel: false }],
    });
    const { result } = await replayed((flow) =>
      outputOf(agent)(flow).catch((error) => error instanceof InputGuardrailTripwireTriggered),
    );
    expect([result, execute.mock.calls.length]).toEqual([true, 1]);
  });

  it('retries a model by the advice that it gave the first time', async () => {
    const busy = Object.assign(new Error('busy'), { status: 503, headers: new Headers() });
    const model = scripted(modelError(busy, { suggested: true, retryAfterMs: 1 }), says('ok'));
    const retry = { maxRetries: 1, policy: retryPolicies.providerSuggested() };
    const { result, steps } = await replayed(outputOf(new Agent({ name: 'A', model, modelSettings: { retry } })));
    expect([result, ...steps.map(({ state }) => state)]).toEqual(['ok', 'failed', 'done']);
  });

  it('passes text on live, and lets no policy of the SDK retry a stream after it', async () => {
    const seen = Promise.withResolvers<void>();
    async function* events() {
      yield { type: 'output_text_delta' as const, delta: 'Hel' };
      await seen.promise;
      throw new ModelBehaviorError('cut');
    }
    const retry = { maxRetries: 1, policy: () => true };
    const agent = new Agent({
      name: 'A',
      model: scripted(modelStream(events()), says('no')),
      modelSettings: { retry },
    });
    const { result, names } = await replayed(async (flow) => {
      try {
        for await (const _event of await durable(flow).run(agent, 'go', { stream: true })) seen.resolve();
      } catch (error) {
        return (error as Error).message;
      }
      return 'whole';
    });
    expect([result, names]).toEqual(['cut', ['model']]);
  });

  it('keeps a tool’s timeout, retries and key, and lets the model mend its arguments', async () => {
    const hang = toolOf('hang', () => new Promise(() => undefined), {
      timeoutMs: 5,
      timeoutBehavior: 'raise_exception',
    });
    const late = outputOf(new Agent({ name: 'A', model: scripted(calls(['hang'])), tools: [hang] }));
    expect((await replayed((flow) => late(flow).catch((error) => error instanceof ToolTimeoutError))).result).toBe(
      true,
    );
    const pay = (_input: never, _context: never, details: never) => {
      if (stepOf(details)?.attempt === 1) throw new Error('busy');
      return stepOf(details)?.key;
    };
    const model = scripted(calls(['pay'], ['pay', '{broken']), sumsUp);
    const agent = new Agent({ name: 'A', model, tools: [toolOf('pay', pay, { errorFunction: null })] });
    const { result, run } = await replayed(outputOf(agent, { tools: { pay: { retries: 1, backoffMs: 1 } } }));
    expect(result).toMatch(new RegExp(`^${run.id}/~\\w+\\.0, .*valid JSON`));
  });

  it('runs an agent that is a tool in one step, or in steps of its own', async () => {
    const model = scripted(calls(['inner', { input: 'a' }]), says('first'), calls(['own']), says('second'), sumsUp);
    const inner = new Agent({ name: 'inner' });
    const { result, names } = await replayed((flow) => {
      const own = toolOf('own', () => outputOf(inner, { model })(flow));
      const agent = new Agent({ name: 'A', tools: [inner.asTool({}), own] });
      return outputOf(agent, { modelProvider: { getModel: () => model }, tools: { own: false } })(flow);
    });
    expect([result, names]).toEqual([
      'first, second',
      ['model', 'tool inner', 'model', 'policy own', 'model #2', 'model'],
    ]);
  });

  it('makes steps of the tools of MCP servers and of shells', async () => {
    const callTool = vi.fn(async () => [{ type: 'text', text: 'read' }]);
    const listTools = async () => [{ name: 'read', inputSchema: { type: 'object', properties: {} } }];
    const shell = {
      run: vi.fn(async () => ({ output: [{ stdout: 'a', stderr: '', outcome: { type: 'exit', exitCode: 0 } }] })),
    };
    const command = { type: 'shell_call', callId: 'sh', status: 'completed', action: { commands: ['ls'] } };
    const model = scripted(calls(['read']), [command as never], says('done'));
    const tools = [shellTool({ shell: shell as never, needsApproval: true })];
    const agent = new Agent({ name: 'A', model, tools, mcpServers: [{ name: 'files', listTools, callTool } as never] });
    const { result, names } = await replayed(async (flow) => {
      const runner = durable(flow);
      const { state, interruptions } = await runner.run(agent, 'go');
      for (const one of interruptions) state.approve(one);
      return (await runner.run(agent, state)).finalOutput;
    });
    expect([result, names]).toEqual(['done', ['model', 'tool read', 'model', 'tool shell', 'model']]);
    expect([callTool.mock.calls.length, shell.run.mock.calls.length]).toEqual([1, 1]);
  });

  it('refuses what it cannot make durable', async () => {
    const agent = new Agent({ name: 'A', model: scripted(says('a')) });
    const saved = await RunState.fromString(agent, (await run(agent, 'go')).state.toString());
    const mistakes: [(flow: Flow) => unknown, RegExp][] = [
      [() => durable(agent as never), /must be the `flow`/],
      [(flow) => durable(flow, agent as never), /\.run\(agent, input\)/],
      [(flow) => durable(flow).run(agent, saved), /its own results/],
      [outputOf(new SandboxAgent({ name: 'S' })), /its sandbox/],
      [outputOf(agent.clone({ tools: [computerTool({ computer: {} as never })] })), /its computer/],
    ];
    for (const [mistake, text] of mistakes)
      expect(String((await replayed(async (flow) => mistake(flow))).result)).toMatch(text);
  });
});

describe('a tool that needs approval', () => {
  it('runs only if approved, and its policy judges the parsed arguments once', async () => {
    const wipe = vi.fn(({ host }) => `wiped ${host}`);
    const needsApproval = vi.fn(async (_context, { host }) => host.startsWith('prod'));
    const parameters = z.object({ host: z.string().toLowerCase() });
    const model = scripted(calls(...['PROD1', 'test', 'PROD2'].map((host) => ['wipe', { host }] as never)), sumsUp);
    const agent = new Agent({ name: 'A', model, tools: [toolOf('wipe', wipe, { parameters, needsApproval })] });
    const { result } = await replayed(outputOf(agent), {
      during: (run) => answer(run, ({ input: { host } }) => ({ approved: host === 'PROD2', note: 'no' }), 2),
    });
    expect(result).toBe('The call was denied: no, wiped test, wiped prod2');
    expect([wipe.mock.calls.length, needsApproval.mock.calls.length]).toEqual([2, 3]);
  });

  it('is denied when nobody answers, however short its own timeout', async () => {
    const wipe = vi.fn();
    const tools = [toolOf('wipe', wipe, { needsApproval: true, timeoutMs: 1 })];
    const agent = new Agent({ name: 'A', model: scripted(calls(['wipe']), sumsUp), tools });
    expect((await replayed(outputOf(agent, { approvalTimeoutMs: 20 }))).result).toBe(
      'Nobody approved the call in time.',
    );
    expect(wipe).not.toHaveBeenCalled();
  });
});

describe('a session in a durable run', () => {
  const counts = modelResponder(({ request }) => says(`${request.input.length} items`));

  it.each([false, true])('gets each turn once, and a replay sees the first history (stream: %s)', async (stream) => {
    const mesh = await newMesh();
    const session = () => new MeshSession(mesh, 'ada');
    await session().addItems([user('earlier')]);
    const agent = new Agent({ name: 'A', model: scripted(counts, counts) });
    const { result } = await replayed(
      async (flow) => {
        const turn = async () => {
          const result = await durable(flow).run(agent, 'go', { session: session(), stream } as { stream: true });
          await result.completed;
          return result.history;
        };
        return [await turn(), await durable(flow).session(session()).popItem(), await turn()] as const;
      },
      { mesh, between: () => session().addItems([user('later')]) },
    );
    expect(result[2].at(-1)).toMatchObject({ content: [{ text: '3 items' }] });
    expect(await session().getItems()).toMatchObject([
      { content: 'earlier' },
      { role: 'user' },
      { role: 'user' },
      { role: 'assistant' },
      { content: 'later' },
    ]);
  });

  it('gets a turn once if the answer to its write is lost', async () => {
    const mesh = await newMesh();
    const session = new MeshSession(mesh, 'ada');
    vi.spyOn(session, 'addItems').mockImplementationOnce(async (items) => {
      await MeshSession.prototype.addItems.call(session, items);
      await new MeshSession(mesh, 'ada').addItems([user('other')]);
      throw new Error('lost');
    });
    const agent = new Agent({ name: 'A', model: scripted(counts) });
    await replayed(async (flow) => (await durable(flow).run(agent, 'go', { session })).finalOutput, { mesh });
    expect(await session.getItems()).toMatchObject([{ role: 'user' }, { role: 'assistant' }, { content: 'other' }]);
  });

  it('is filled again by a replay if it is in memory', async () => {
    const agent = new Agent({ name: 'A', model: scripted(counts) });
    const { result } = await replayed(async (flow) => {
      const session = new MemorySession();
      await durable(flow).run(agent, 'go', { session });
      return session.getItems();
    });
    expect(result).toHaveLength(2);
  });

  it('costs a run of many turns bytes in proportion to the conversation', { tags: ['large'] }, async () => {
    const mesh = await newMesh();
    const turns = Array.from({ length: 100 }, (_, turn) => says(`${turn}`.padEnd(2_000, 'x')));
    const agent = new Agent({ name: 'A', model: scripted(...turns) });
    const { steps } = await replayed(
      async (flow) => {
        for (const _turn of turns) await durable(flow).run(agent, 'go', { session: new MeshSession(mesh, 'ada') });
      },
      { mesh },
    );
    expect(steps).toHaveLength(300);
    expect(JSON.stringify(steps).length).toBeLessThan(4 * 100 * 2_000);
  });
});

describe('meshTools', () => {
  const register = (mesh: Mesh, id: string, reply: (input: never) => unknown) =>
    mesh.registry.register(
      id,
      reply as never,
      {
        capabilities: ['work'],
        description: id,
        input: z.object({ n: z.number(), unit: z.string().optional() }),
      } as never,
    );

  it('lets a model call agents, and read their errors', async () => {
    const mesh = await newMesh();
    await register(mesh, 'a-b', ({ n }) => ({ twice: 2 * n }));
    await register(mesh, 'a_b', () => Promise.reject(new Error('out of paper')));
    const model = scripted(calls(['a-b', { n: 2 }], ['a_b', { n: 1 }]), sumsUp);
    const { finalOutput } = await run(new Agent({ name: 'A', model, tools: meshTools(mesh) }), 'go');
    expect(finalOutput).toMatch(/^\{\s*"twice": ?4\s*\}, .*out of paper/s);
    const alone = scripted(says('none'));
    await run(new Agent({ name: 'A', model: alone, tools: meshTools(mesh, { capabilities: 'other' }) }), 'go');
    expect(alone.firstCall?.request.tools).toEqual([]);
  });

  it('lets a run be replayed by a process that knows none of its agents', async () => {
    const mesh = await newMesh();
    const worker = await register(mesh, 'worker', ({ n }) => `got ${n}`);
    const model = scripted(calls(['worker', { n: 2 }]), sumsUp);
    const { result, names } = await replayed(
      (flow) => outputOf(new Agent({ name: 'A', model, tools: meshTools(mesh) }))(flow),
      {
        mesh,
        between: () => worker[Symbol.asyncDispose](),
      },
    );
    expect([result, names]).toEqual(['got 2', ['mesh tools', 'model', 'tool worker', 'model']]);
  });
});

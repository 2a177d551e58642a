/** Fails when the SDK declares a member for which nobody has decided what a durable run does with it. */
import { readFileSync } from 'node:fs';
import { Agent, MemorySession, type RunContext, type Session, Usage } from '@openai/agents';
import { expect, it, vi } from 'vitest';
import { durable, MeshSession } from '../../../src/openai-agents.ts';
import { replayed } from '../ai-sdk/replayed.ts';
import { calls, says, scripted, sumsUp, toolOf } from './scripted.ts';

/**
 * `steps`: its calls are steps, or those of what it holds or returns. `stored`: a step's result has it.
 * `replayed`: a callback that runs again in a replay, as the manual says. `passed`: reaches the SDK as it is.
 */
type Decisions = Partial<Record<'steps' | 'stored' | 'replayed' | 'passed' | 'refused', string>>;

const sessions = {
  steps: `getSessionId getItems addItems replaceHistoryWithCompaction popItem clearSession applyHistoryMutations
    applyHistoryTransaction runCompaction getItemsWithCompactionOwnership addItemsWithCompactionOwnership`,
  replayed: `prepareHistoryItemForModelInput prepareHistoryItemsForPersistenceComparison
    preserveReasoningItemIdsForPersistence`,
  passed: 'acceptsRunContext',
};

const decided: [file: string, types: RegExp, Decisions][] = [
  ['memory/session', /Session$/, sessions],
  [
    'model',
    /^Model(Provider)?$/,
    {
      steps: 'getResponse getStreamedResponse getModel',
      stored: 'getRetryAdvice',
      passed: 'supportsPromptModelSelection',
    },
  ],
  ['model', /^ModelResponse$/, { stored: 'usage output responseId requestId providerData rawUsage' }],
  [
    'tool',
    /^(Function|Hosted|HostedMCP|(Local|Hosted)Shell|ApplyPatch)Tool$|^ShellToolBase$/,
    {
      steps:
        'invoke needsApproval timeoutMs timeoutBehavior timeoutErrorFunction errorFunction inputGuardrails outputGuardrails shell editor',
      replayed: 'isEnabled onApproval customDataExtractor',
      passed:
        'type name description parameters strict deferLoading providerData allowedCallers outputSchema environment',
    },
  ],
  ['editor', /^Editor$/, { steps: 'createFile updateFile deleteFile' }],
  ['shell', /^Shell$/, { steps: 'run' }],
  ['guardrail', /^(In|Out)putGuardrail$/, { steps: 'execute', passed: 'name runInParallel' }],
  [
    'agent',
    /^Agent$/,
    {
      steps:
        'model tools mcpServers handoffs inputGuardrails outputGuardrails getMcpTools getAllTools getEnabledHandoffs asTool',
      replayed: 'instructions prompt getSystemPrompt getPrompt toolUseBehavior processFinalOutput',
      passed:
        'name handoffDescription modelSettings mcpConfig outputSchemaName outputType resetToolChoice clone hasExplicitToolConfig toJSON',
    },
  ],
  [
    'handoff',
    /^Handoff$/,
    {
      steps: 'agent',
      replayed: 'onInvokeHandoff inputFilter isEnabled',
      passed: 'toolName toolDescription inputJsonSchema strictJsonSchema agentName getHandoffAsFunctionTool clone',
    },
  ],
  [
    'run',
    /^(Runner|RunConfig|SharedRunOptions)$/,
    {
      steps: 'run model modelProvider inputGuardrails outputGuardrails session',
      replayed: `handoffInputFilter sessionInputCallback callModelInputFilter toolErrorFormatter errorHandlers
      outputGuardrailBlockedMessage`,
      passed: `config modelSettings tracingDisabled traceIncludeSensitiveData workflowName traceId groupId traceMetadata
      tracing toolExecution toolNotFoundBehavior toolNameCollisionPolicy reasoningItemIdPolicy context maxTurns signal
      previousResponseId conversationId`,
      refused: 'sandbox',
    },
  ],
];

const wordsOf = (text = '') => text.match(/\w+/g) ?? [];

function declarationsOf(file: string) {
  const url = new URL(`../../../node_modules/@openai/agents-core/dist/${file}.d.ts`, import.meta.url);
  // A comment among parameters moves the next of them to the start of a line.
  return readFileSync(url, 'utf8')
    .replace(/, *\n *\/\*[\s\S]*?\*\/\n */g, ', ')
    .replace(/\/\*[\s\S]*?\*\//g, '');
}

it.each(decided)('has decided on each member in %s of %s', (file, types, decisions) => {
  const blocks = declarationsOf(file).matchAll(/^[a-z ]*(?:interface|class|type) (\w+).*\{\n([\s\S]*?)^\}/gm);
  const declared = [...blocks]
    .filter(([, name]) => types.test(name as string))
    .flatMap(([, , body]) => body?.match(/(?<=^ {4}(?:readonly |get )?)\w+(?=[?(:<])/gm) ?? []);
  expect(new Set(declared).add('constructor')).toEqual(
    new Set([...Object.values(decisions).flatMap(wordsOf), 'constructor']),
  );
});

it('has decided on each kind of tool', () => {
  const kinds = /^export type Tool<.*?> = (.*);/m.exec(declarationsOf('tool'))?.[1]?.match(/\w+Tool/g);
  expect(kinds).toEqual(['FunctionTool', 'ComputerTool', 'ShellTool', 'ApplyPatchTool', 'HostedTool']);
});

it('gives MeshSession each method of MemorySession', () => {
  expect(Object.getOwnPropertyNames(MeshSession.prototype)).toEqual(
    expect.arrayContaining(Object.getOwnPropertyNames(MemorySession.prototype)),
  );
});

it('makes each method of a session a step, also one that the SDK does not know, and passes on the rest', async () => {
  const effects = [...wordsOf(sessions.steps), 'archive'];
  const results: Record<string, unknown> = {
    getItems: [],
    getItemsWithCompactionOwnership: { items: [], ownership: {} },
  };
  const methods = Object.fromEntries(effects.map((name) => [name, vi.fn(async () => results[name])]));
  const conversions = Object.fromEntries(wordsOf(sessions.replayed).map((name) => [name, () => name]));
  const mark = Symbol('mark');
  const session = Object.freeze(
    Object.defineProperty({ ...methods, ...conversions, [mark]: 1 }, 'acceptsRunContext', { value: true }),
  );
  const { result, steps } = await replayed(async (flow) => {
    const made = durable(flow).session(session as unknown as Session);
    for (const name of effects) await Reflect.get(made, name)();
    const converted = wordsOf(sessions.replayed).map((name) => Reflect.get(made, name)());
    return [Reflect.get(made, mark), Reflect.get(made, 'acceptsRunContext'), ...converted];
  });
  expect([steps.length, result]).toEqual([effects.length, [1, true, ...wordsOf(sessions.replayed)]]);
  for (const method of Object.values(methods)) expect(method).toHaveBeenCalledOnce();
});

it('keeps what subclasses add: getters, private fields and tools', async () => {
  const look = vi.fn(() => 'seen');
  class Extended extends Agent {
    readonly #prompt = 'Be brief.';
    override async getSystemPrompt() {
      return this.#prompt;
    }
    override async getAllTools(context: RunContext) {
      return [...(await super.getAllTools(context)), toolOf('look', look)];
    }
  }
  class Guard {
    readonly #isTripped = false;
    get name() {
      return 'tone';
    }
    async execute() {
      return { tripwireTriggered: this.#isTripped, outputInfo: null };
    }
  }
  const model = scripted(calls(['look']), sumsUp);
  const agent = new Extended({ name: 'A', model, outputGuardrails: [new Guard()] });
  const { result } = await replayed(async (flow) => {
    const { finalOutput, outputGuardrailResults } = await durable(flow).run(agent, 'go');
    return [finalOutput, outputGuardrailResults[0]?.guardrail.name];
  });
  expect([result, look.mock.calls.length]).toEqual([['seen', 'tone'], 1]);
  expect(model.firstCall?.request.systemInstructions).toBe('Be brief.');
});

it('stores the members of a response that are not enumerable', async () => {
  const response = Object.create({ usage: new Usage(), output: says('hi'), responseId: 'one', requestId: 'two' });
  const agent = new Agent({ name: 'A', model: { getResponse: async () => response } as never });
  const { result } = await replayed(async (flow) => (await durable(flow).run(agent, 'go')).rawResponses);
  expect(result).toMatchObject([{ output: says('hi'), responseId: 'one', requestId: 'two' }]);
});

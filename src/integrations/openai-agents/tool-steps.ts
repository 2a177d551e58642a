/** Makes each call of a tool a step, and asks for approvals through `flow.approve`. */
import {
  Agent,
  attachClientToolSearchExecutor,
  type FunctionTool,
  getClientToolSearchExecutor,
  type HostedTool,
  invokeFunctionTool,
  type Model,
  type RunContext,
  Runner,
  type Tool,
  tool,
  Usage,
} from '@openai/agents';
import { isQuorateError, QuorateError, type StepContext, type StepOptions } from '../../index.ts';
import { signalOf } from '../flow-steps.ts';
import { copyWith, withMembers } from '../wrappers.ts';
import { guardrailSteps, type Steps } from './steps.ts';

/** The options of the steps of one tool. */
export type ToolStepOptions = Omit<StepOptions<never>, 'key' | 'input' | 'signal'>;

export interface ToolOptions {
  /**
   * By the name of a tool: the options of its steps, such as `retries` and `undo`. With `false` the tool is not a step
   * but code of the workflow, so it may use `flow`, and runs again on each replay. The SDK turns a tool's errors into
   * text, so `retries` needs `errorFunction: null` on the tool.
   */
  readonly tools?: Readonly<Record<string, ToolStepOptions | false>>;
  /** Denies a tool call that nobody has approved within this time. Default: waits without end. */
  readonly approvalTimeoutMs?: number;
}

type Details = Parameters<FunctionTool['invoke']>[2];

interface Call {
  readonly runContext: RunContext;
  readonly input: string;
  readonly details: NonNullable<Details>;
}

/**
 * Returns the step in which a tool runs, given the third argument of its `execute`. Undefined outside of `durable`.
 *
 * @example
 * execute: (order, _context, details) => charge(order, { idempotencyKey: stepOf(details)?.key })
 */
export const stepOf = (details: Details): StepContext | undefined =>
  (details as { readonly step?: StepContext } | undefined)?.step;

/** The SDK knows this function. With any other, it stops the run to ask about arguments that it cannot parse. */
export const noApproval = tool({
  name: 'none',
  description: '',
  parameters: { type: 'object', properties: {}, required: [], additionalProperties: false },
  execute: () => '',
}).needsApproval as unknown as FunctionTool['needsApproval'];

/** The tools of one runner, wherever they come from. Each has one wrapper, because the SDK compares them by identity. */
export class ToolSteps {
  readonly #steps: Steps;
  readonly #options: ToolOptions;
  readonly #made = new WeakMap<Tool, Tool>();

  constructor(steps: Steps, options: ToolOptions) {
    this.#steps = steps;
    this.#options = options;
  }

  of(given: Tool): Tool {
    const made =
      this.#made.get(given) ??
      (given.type === 'hosted_tool' ? this.#search(given) : localSteps(this.#steps, given, this.#options));
    this.#made.set(given, made).set(made, made);
    return made;
  }

  /** For a tool that a subclass of `Agent` has found. */
  ofFound(given: Tool): Tool {
    const known = this.#made.get(given);
    if (known !== undefined) return known;
    const made = new Proxy(this.of(given), {
      get: (inSteps, key) => Reflect.get(this.#steps.isEarlierTurn ? given : inSteps, key),
    });
    this.#made.set(given, made).set(made, made);
    return made;
  }

  /** The provider runs a hosted tool. But a search may run here, and return tools that no agent lists. */
  #search(given: HostedTool): HostedTool {
    const search = getClientToolSearchExecutor(given);
    if (search === undefined) return given;
    return attachClientToolSearchExecutor(copyWith(given, {}), async (asked) => {
      const found = [(await search(asked)) ?? []].flat();
      // These stay as they are for the rest of the run, because the SDK may have stopped it for their approval.
      return this.#steps.isEarlierTurn ? found : found.map((one) => this.of(one));
    });
  }
}

function localSteps(steps: Steps, given: Exclude<Tool, HostedTool>, options: ToolOptions): Tool {
  const { tools = {} } = options;
  const stepOptions = Object.hasOwn(tools, given.name) ? tools[given.name] : undefined;
  if (given.type === 'function') return functionSteps(steps, given, stepOptions, options.approvalTimeoutMs);
  if (stepOptions === false) return given;
  const methodSteps = (owner: object, methods: readonly string[]): object => {
    const asStep = (method: string) => (input: unknown, context: unknown) =>
      steps.run(`tool ${given.name}`, () => Reflect.get(owner, method).call(owner, input, context), {
        ...(stepOptions as StepOptions<unknown>),
        input,
      });
    return withMembers(owner, (key) => (typeof key === 'string' && methods.includes(key) ? asStep(key) : undefined));
  };
  if (given.type === 'shell')
    return given.shell ? copyWith(given, { shell: methodSteps(given.shell, ['run']) }) : given;
  if (given.type === 'apply_patch') {
    return copyWith(given, { editor: methodSteps(given.editor, ['createFile', 'updateFile', 'deleteFile']) });
  }
  const text = `Tool '${given.name}' cannot be durable: another process would not have its computer. Run this agent with the SDK's own run, inside one flow.step.`;
  throw new QuorateError('INVALID_ARGUMENT', text, { name: 'agent' });
}

/** A step either has run the tool, or has found that a person must approve it first. */
type Outcome = { readonly output: unknown } | { readonly needsApproval: true };

function functionSteps(
  steps: Steps,
  given: FunctionTool,
  stepOptions: ToolStepOptions | false | undefined,
  approvalTimeoutMs: number | undefined,
): FunctionTool {
  const { undo, ...options } = stepOptions || {};
  const attempt = async (call: Call, isApproved: boolean): Promise<Outcome> => {
    const shown = { input: argumentsOf(call) };
    if (stepOptions === false) {
      const asks = !isApproved && given.needsApproval !== noApproval;
      if (asks && (await steps.run(`policy ${given.name}`, () => needsApproval(given, call), shown))) {
        return { needsApproval: true };
      }
      return { output: await invokeFunctionTool({ tool: given, ...call }) };
    }
    const { signal } = call.details;
    const work = async (step: StepContext): Promise<Outcome> => {
      if (!isApproved && (await needsApproval(given, call))) return { needsApproval: true };
      const details = copyWith(call.details, { step, signal: signalOf(step, signal) });
      return { output: await invokeFunctionTool({ tool: given, ...call, details }) };
    };
    const undoCall = (done: Outcome, step: StepContext): unknown =>
      'output' in done && undo?.(done.output as never, step);
    return steps.run(`tool ${given.name}`, work, { ...options, ...shown, signal, ...(undo && { undo: undoCall }) });
  };
  const invoke = async (call: Call, isApproved: boolean): Promise<unknown> => {
    const outcome = await attempt(call, isApproved);
    if ('output' in outcome) return outcome.output;
    const refusal = await askPerson(steps, given.name, call, approvalTimeoutMs);
    if (refusal === undefined) return invoke(call, true);
    if (given.outputSchema === undefined) return refusal;
    // Text would not fit the schema.
    if (!given.errorFunction) throw new Error(refusal);
    return given.errorFunction(call.runContext, new Error(refusal), call.details);
  };
  return copyWith(given, {
    invoke: (runContext: RunContext, input: string, details: Details = {}) =>
      invoke({ runContext, input, details }, false),
    needsApproval: noApproval,
    // The step applies the timeout, so that it counts neither a replay nor the wait for a person.
    timeoutMs: undefined,
    inputGuardrails: given.inputGuardrails?.map((one) => guardrailSteps(steps, one, 'run')),
    outputGuardrails: given.outputGuardrails?.map((one) => guardrailSteps(steps, one, 'run')),
  });
}

/** An MCP tool keeps what its server's extractor reads in the process that called it, so a replay could not extract it. */
export function withStoredCustomData(steps: Steps, given: Tool): Tool {
  const extract = given.type === 'function' ? given.customDataExtractor : undefined;
  if (extract === undefined) return given;
  return copyWith(given, {
    customDataExtractor: (context: Parameters<typeof extract>[0]) =>
      steps.isEarlierTurn ? extract(context) : steps.run(`custom data ${given.name}`, () => extract(context)),
  });
}

/** The SDK calls a tool only with arguments that are JSON. */
const argumentsOf = ({ input }: Call): unknown => JSON.parse(input);

/**
 * A policy must judge the arguments that the tool will get, after the defaults and transforms of its schema. Only a run
 * of the SDK applies those, so this begins one with the same call, which stops at the approval.
 */
async function needsApproval(given: FunctionTool, call: Call): Promise<boolean> {
  const { runContext, details } = call;
  const { toolCall } = details;
  if (given.needsApproval.length === 0 || toolCall === undefined) {
    return given.needsApproval(runContext, argumentsOf(call) as never, toolCall?.callId);
  }
  let parsed: { readonly input: unknown } | undefined;
  const probe = copyWith(given, {
    isEnabled: true,
    deferLoading: false,
    allowedCallers: undefined,
    async needsApproval(_context: unknown, input: unknown): Promise<boolean> {
      parsed = { input };
      return true;
    },
  });
  const { caller: _caller, ...direct } = toolCall;
  const model = { getResponse: async () => ({ usage: new Usage(), output: [direct] }) } as unknown as Model;
  await new Runner({ tracingDisabled: true }).run(new Agent({ name: 'policy', model, tools: [probe] }), '');
  // The SDK shows a policy no arguments that it cannot judge, and asks a person.
  return parsed === undefined || given.needsApproval(runContext, parsed.input as never, toolCall.callId);
}

/** Resolves with what the model is told of a refusal, if there is one. */
async function askPerson(
  { flow }: Steps,
  name: string,
  call: Call,
  timeoutMs: number | undefined,
): Promise<string | undefined> {
  try {
    const { signal, toolCall: { namespace } = {} } = call.details;
    // Tools of two namespaces may have one name.
    const question = { tool: name, ...(namespace !== undefined && { namespace }), input: argumentsOf(call) };
    await flow.approve(name, question, { signal, ...(timeoutMs !== undefined && { timeoutMs }) });
    return undefined;
  } catch (error) {
    if (isQuorateError(error, 'TIMED_OUT')) return 'Nobody approved the call in time.';
    if (!isQuorateError(error, 'NOT_PERMITTED')) throw error;
    const { note } = error.data;
    return typeof note === 'string' ? `The call was denied: ${note}` : 'The call was denied.';
  }
}

/** A runner whose calls are steps of a workflow. */
import {
  Agent,
  type AgentInputItem,
  Handoff,
  type Model,
  type NonStreamRunOptions,
  type RunConfig,
  Runner,
  type RunResult,
  RunState,
  type Session,
  type StreamedRunResult,
  type StreamRunOptions,
  type Tool,
} from '@openai/agents';
import { type Flow, QuorateError } from '../../index.ts';
import { withMembers } from '../wrappers.ts';
import { withFirstTools } from './mesh-tools.ts';
import { modelSteps } from './model-steps.ts';
import { sessionSteps } from './session-steps.ts';
import { guardrailSteps, Steps } from './steps.ts';
import { type ToolOptions, ToolSteps, withStoredCustomData } from './tool-steps.ts';

/** The settings of the SDK's `Runner`, and those of the steps. */
export interface DurableOptions extends Partial<RunConfig>, ToolOptions {}

// biome-ignore lint/suspicious/noExplicitAny: the constraint of `Runner.run`, which an override must repeat.
type AnyAgent = Agent<any, any>;

/**
 * Returns a runner in which each model call, tool call, guardrail and use of a session is a step of `flow`. A tool that
 * needs approval waits in `flow.approve`.
 *
 * @remarks
 * **Replays** see the same history and mesh tools. Calls after a handoff, and tools of MCP servers or a tool search,
 * are steps too. Instructions, `isEnabled`, `onHandoff`, `onApproval`, the search itself, filters and listeners run
 * again, and must be deterministic. MCP servers must still list the tools that the run has called. `result.lastAgent`
 * is a copy, so compare its `name`. Computer tools and sandbox agents are refused.
 *
 * **Approvals.** The question has the `tool`, its `namespace` if any, and the `input`. Answer it by its wait, so that a
 * repeated answer never reaches the next call. Shell, patch and hosted MCP tools interrupt the run as in the SDK: ask
 * with `flow.approve`, and pass `result.state` to the same runner. An agent used through `asTool` is one step, and
 * cannot ask. To give it steps, call `durable(flow).run` in a tool that `options.tools` sets to `false`.
 *
 * **Retries** follow `modelSettings.retry`, and each attempt is a step. The run's `signal` also ends the pause before a
 * retry, and withdraws an open question.
 *
 * **Streams** are live. A replay has each answer as one delta and no raw events, so do not call `flow` for each delta.
 * An attempt fails if its stream throws after its first event, or ends without its final one (for Chat Completions, a
 * chunk with a `finish_reason` or only the usage). The run then replays and calls the model again, without asking
 * `retry.policy`. Here `maxRetries` defaults to 2, counting retries that find the server down, and `backoff` doubles
 * from 1 s to a minute without jitter. `modelSettings.timeoutMs` covers the pauses. A call with a `conversationId` is
 * not retried, because the provider may already have added its input.
 *
 * **Sessions.** A `MeshSession` gets each turn once, but other sessions may get it twice after a crash. A run stores
 * the history that it reads as one step's result, so give the workflow a short `keepMs` if conversations are long.
 * `OpenAIResponsesCompactionSession` skips the compaction of a replayed turn. Give it a lasting `underlyingSession`,
 * because a replay does not fill the default one.
 *
 * @example
 * mesh.workflows.define('agent', async (flow, prompt: string) => (await durable(flow).run(agent, prompt)).finalOutput);
 */
export function durable(flow: Flow, options: DurableOptions = {}): DurableRunner {
  if (options instanceof Agent || options instanceof Runner) {
    throw refused(
      'options',
      'durable takes the settings of a Runner, and returns one: durable(flow, runner.config).run(agent, input).',
    );
  }
  return new DurableRunner(new Steps(flow), options);
}

const refused = (name: string, text: string): QuorateError => new QuorateError('INVALID_ARGUMENT', text, { name });

/** The agent of which each copy was made. `result.lastAgent` is a copy, and may be run again. */
const originals = new WeakMap<AnyAgent, AnyAgent>();

const modelOrName = <Name>(steps: Steps, model: Model | Name): Model | Name =>
  typeof model === 'object' && model !== null ? modelSteps(steps, model as Model) : model;

export class DurableRunner extends Runner {
  readonly #steps: Steps;
  readonly #tools: ToolSteps;
  readonly #agents = new Map<AnyAgent, AnyAgent>();
  readonly #sessions = new WeakMap<Session, Session>();
  /** For an agent that runs inside a step. */
  readonly #plain: Runner;

  constructor(steps: Steps, options: DurableOptions) {
    const plain = new Runner(options);
    const { model, modelProvider, inputGuardrails = [], outputGuardrails = [] } = plain.config;
    const getModel = async (name?: string): Promise<Model> => modelSteps(steps, await modelProvider.getModel(name));
    super({
      ...options,
      ...(model !== undefined && { model: modelOrName(steps, model) }),
      modelProvider: withMembers(modelProvider, (key) => (key === 'getModel' ? getModel : undefined)),
      inputGuardrails: inputGuardrails.map((one) => guardrailSteps(steps, one, 'execute')),
      outputGuardrails: outputGuardrails.map((one) => guardrailSteps(steps, one, 'execute')),
    });
    this.#steps = steps;
    this.#tools = new ToolSteps(steps, options);
    this.#plain = plain;
  }

  override run<TAgent extends AnyAgent, TContext = undefined>(
    agent: TAgent,
    input: string | AgentInputItem[] | RunState<TContext, TAgent>,
    options?: NonStreamRunOptions<TContext, TAgent>,
  ): Promise<RunResult<TContext, TAgent>>;
  override run<TAgent extends AnyAgent, TContext = undefined>(
    agent: TAgent,
    input: string | AgentInputItem[] | RunState<TContext, TAgent>,
    options?: StreamRunOptions<TContext, TAgent>,
  ): Promise<StreamedRunResult<TContext, TAgent>>;
  override async run(agent: AnyAgent, input: unknown, options: { readonly session?: Session } = {}): Promise<unknown> {
    if (this.#steps.isInStep) return this.#plain.run(originals.get(agent) ?? agent, input as string, options);
    if (input instanceof RunState && !this.#isOwn(input.currentAgent)) {
      throw refused(
        'input',
        'A durable runner continues only the `state` of its own results. A workflow needs no saved state: it replays the run.',
      );
    }
    const { session } = options;
    this.#steps.earlierOutput = undefined;
    return super.run(this.#copyOf(agent), input as string, {
      ...options,
      ...(session && { session: this.session(session) }),
    });
  }

  /**
   * Returns a session whose methods are steps, for use in the code of the workflow. `run` does this by itself. The
   * SDK's synchronous hooks are not steps.
   */
  session(session: Session): Session {
    const made = this.#sessions.get(session) ?? sessionSteps(this.#steps, session);
    this.#sessions.set(session, made).set(made, made);
    return made;
  }

  #isOwn(agent: AnyAgent): boolean {
    return this.#agents.get(originals.get(agent) ?? agent) === agent;
  }

  /** Many runs share an agent, so it stays as it is. The copy inherits its listeners, which `clone` would drop. */
  #copyOf(given: AnyAgent): AnyAgent {
    if (!(given instanceof Agent)) throw refused('agent', 'The first argument of run must be an Agent.');
    const agent = originals.get(given) ?? given;
    const made = this.#agents.get(agent);
    if (made !== undefined) return made;
    if ('defaultManifest' in agent) {
      throw refused(
        'agent',
        `Agent '${agent.name}' cannot be durable: another process would not have its sandbox. Run it with the SDK's own run, inside one flow.step.`,
      );
    }
    const [steps, copy] = [this.#steps, Object.create(agent) as AnyAgent];
    this.#agents.set(agent, copy);
    originals.set(copy, agent);
    copy.model = modelOrName(steps, agent.model);
    copy.inputGuardrails = agent.inputGuardrails.map((one) => guardrailSteps(steps, one, 'execute'));
    copy.outputGuardrails = agent.outputGuardrails.map((one) => guardrailSteps(steps, one, 'execute'));
    copy.handoffs = agent.handoffs.map((one) => (one instanceof Handoff ? this.#handoff(one) : this.#copyOf(one)));
    const inSteps = (tools: readonly Tool[]): Tool[] => tools.map((one) => this.#tools.of(one));
    let pinned: Promise<void> | undefined;
    copy.getMcpTools = async (...given) => {
      const found = await agent.getMcpTools(...given);
      const extracts = agent.mcpServers.some((server) => server.customDataExtractor !== undefined);
      return inSteps(extracts ? found.map((one) => withStoredCustomData(steps, one)) : found);
    };
    copy.getAllTools = async (...given) => {
      pinned ??= withFirstTools(steps, agent.tools).then((tools) => {
        copy.tools = inSteps(tools);
      });
      await pinned;
      return (await agent.getAllTools.apply(copy, given)).map((one) => this.#tools.ofFound(one));
    };
    // These read nothing that the copy changes, and in a subclass they may use private fields.
    copy.getSystemPrompt = agent.getSystemPrompt.bind(agent);
    copy.getPrompt = agent.getPrompt.bind(agent);
    copy.processFinalOutput = agent.processFinalOutput.bind(agent);
    return copy;
  }

  #handoff(handoff: AnyAgent['handoffs'][number] & Handoff): Handoff {
    return handoff.clone({
      agent: this.#copyOf(handoff.agent),
      agentName: handoff.agentName,
      onInvokeHandoff: async (...given) => this.#copyOf(await handoff.onInvokeHandoff(...given)),
    });
  }
}

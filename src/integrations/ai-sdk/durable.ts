/** Turns the settings of a tool loop into ones whose calls are steps of a workflow. */
import { hash } from 'node:crypto';
import {
  createDownload,
  customProvider,
  type Experimental_DownloadFunction as Download,
  type LanguageModel,
  type PrepareStepFunction,
  type Tool,
  type ToolCallRepairFunction,
  ToolLoopAgent,
  type ToolSet,
  wrapLanguageModel,
} from 'ai';
import * as v from 'valibot';
import { checkCall, functionOf, wholeFrom } from '../../base/checks/arguments.ts';
import { type Flow, QuorateError } from '../../index.ts';
import { boundCopy } from '../wrappers.ts';
import { agentLike } from './agent-copy.ts';
import { approvals, type Policy } from './approvals.ts';
import { MeshToolSet } from './mesh-tools.ts';
import { modelSteps, replayedAbort } from './model-steps.ts';
import type { Model } from './recording.ts';
import { Steps } from './steps.ts';
import { type ToolStepOptions, Turns, toolSteps } from './tool-steps.ts';

export interface DurableOptions {
  /**
   * By the name of a tool: the options of its steps, such as `retries` and `undo`. With `false` the tool is not a step
   * but code of the workflow, so it may use `flow`, and runs again on each replay.
   */
  readonly tools?: Readonly<Record<string, ToolStepOptions | false>>;
  /** Denies a tool call that nobody has approved within this time. Default: waits without end. */
  readonly approvalTimeoutMs?: number;
}

const span = v.optional(wholeFrom(1, 10 * 365 * 86_400_000));
const durableOptions = v.object({ tools: v.optional(v.record(v.string(), v.unknown())), approvalTimeoutMs: span });
const toolOptions = v.object({
  retries: v.optional(wholeFrom(0, 1_000_000)),
  backoffMs: span,
  timeoutMs: span,
  undo: v.optional(functionOf()),
});

/** `flow.step` would find a wrong option too, but only the model would read its error. */
function check(options: DurableOptions): void {
  checkCall('durable', durableOptions, options);
  for (const [name, ofTool] of Object.entries(options.tools ?? {})) {
    if (ofTool !== false) checkCall(`The tool '${name}'`, toolOptions, ofTool);
  }
}

/** The settings that `durable` reads or replaces. */
interface Settings {
  readonly model: LanguageModel;
  readonly maxRetries?: number;
  readonly streamRetries?: number;
  readonly tools?: ToolSet;
  readonly toolApproval?: Policy;
  readonly prepareStep?: PrepareStepFunction<ToolSet>;
  readonly prepareCall?: (settings: Settings) => Promise<Settings | undefined>;
  readonly repairToolCall?: ToolCallRepairFunction<ToolSet>;
  readonly experimental_repairToolCall?: ToolCallRepairFunction<ToolSet>;
  readonly experimental_download?: Download;
  readonly experimental_toolApprovalSecret?: unknown;
}

/**
 * Takes the settings of `generateText` or `streamText`, or a `ToolLoopAgent` or its settings, and returns a copy in which
 * each model call and each tool call is a step of `flow`. A tool that needs approval waits in `flow.approve`.
 *
 * @remarks
 * **Replays.** The journal stores the model's answers, tool calls, approval rules that are functions, `repairToolCall`
 * and downloads, but not the bodies of requests and responses. Callbacks such as `onStepEnd`, `prepareStep`, `stopWhen`
 * and `toModelOutput` run again. `performance` and the ids of approvals differ on a replay. Do not steer a durable
 * loop. The copy of an agent has the methods and fields of its subclass, but not the `#private` ones. An override that
 * needs those, such as of `generate`, is left out, so call `durable` on the settings and construct the subclass from them.
 *
 * **Tools.** A tool's `abortSignal` aborts with its step. Dates, bytes, URLs, maps and sets in its output are restored,
 * and other classes come back as their JSON. Tools without `execute`, and those that the provider runs, end the loop
 * and are approved as in the SDK.
 *
 * **Approvals.** A call waits under the name of its tool. The calls of one response are asked in turn, and start when
 * all are answered. A denial reaches the model as `execution-denied`. An approval that the messages already contain
 * counts only with `experimental_toolApprovalSecret`, because a page could have forged it.
 *
 * **Retries.** `maxRetries` applies as usual. Each attempt is a step, and pauses obey `Retry-After` for up to an hour.
 * An `APICallError` keeps its class, and other errors of the SDK keep their `name` and fields.
 *
 * **Streams.** Text is live, and tools start once the answer is stored. A replay gives each block of text in one piece,
 * so do not call `flow` for each piece. A stream that breaks off is a failed attempt, and is retried unless its error
 * is permanent, like status 400. If your code has read part of it, the run is replayed first, once its other steps have
 * ended. So `textStream`, `text` and `output` have only the whole answer, or the error.
 *
 * **Aborts.** `abortSignal` and `timeout` also end the wait for a retry, a budget or an approval. `timeout.totalMs` and
 * `timeout.stepMs` restart with each replay. An aborted stream is replayed as an error. In `streamText`, tools must
 * obey their `abortSignal`, or a replay waits for them in vain. From another process, cancel the run.
 *
 * **Concurrent loops** in one run each need their own call of `durable`. If their callbacks wait for I/O, a replay may
 * meet them in another order, and the run is `stuck` with `DEFINITION_CONFLICT`. Give each such loop a `flow.child`.
 *
 * @example
 * mesh.workflows.define('agent', async (flow, prompt: string) =>
 *   (await generateText(durable(flow, { model, prompt, tools, stopWhen: isStepCount(20) }))).text);
 */
export function durable<Given extends { readonly model: LanguageModel } | { readonly version: 'agent-v1' }>(
  flow: Flow,
  given: Given,
  options: DurableOptions = {},
): Given {
  check(options);
  const steps = new Steps(flow);
  const isAgent = given instanceof ToolLoopAgent;
  const settings = (isAgent ? given.settings : given) as Settings;
  if (settings?.model === undefined) {
    const text = 'durable needs a ToolLoopAgent, or settings with a model, as in durable(flow, { model, prompt }).';
    throw new QuorateError('INVALID_ARGUMENT', text, { name: 'settings' });
  }
  const { prepareCall } = settings;
  // `prepareCall` may replace the model and the tools, so it goes first.
  const made: Settings =
    prepareCall === undefined
      ? inSteps(steps, settings, options)
      : { ...settings, prepareCall: async (call) => inSteps(steps, (await prepareCall(call)) ?? call, options) };
  return (isAgent ? agentLike(given, made) : made) as Given;
}

/** Like `durable`, for messages that the server keeps. With `endsToAsk`, a later loop has the answer to a question. */
export function durableTurn<Given extends { readonly model: LanguageModel }>(
  steps: Steps,
  given: Given,
  options: DurableOptions,
  endsToAsk: boolean,
): Given {
  check(options);
  return inSteps(steps, given, options, endsToAsk) as Given;
}

/** Looks up a model that is given by its id, as the SDK does. */
const resolved = (model: LanguageModel): Model => customProvider({ languageModels: { model } }).languageModel('model');

function inSteps(steps: Steps, settings: Settings, options: DurableOptions, endsToAsk = false): Settings {
  const { maxRetries, streamRetries, prepareStep, toolApproval: policy } = settings;
  const middleware = modelSteps(steps, { maxRetries }, streamRetries !== undefined);
  const wrapped = (model: Model): Model => boundCopy(model, wrapLanguageModel({ model, middleware }));
  const model = resolved(settings.model);
  const [turns, executes] = [new Turns(), new WeakSet<object>()];
  const asSteps = (name: string, tool: Tool): Tool => {
    const ofTool = options.tools !== undefined && Object.hasOwn(options.tools, name) ? options.tools[name] : undefined;
    if (tool.execute === undefined || ofTool === false) return tool;
    const made = toolSteps(steps, turns, name, tool, ofTool);
    executes.add(made.execute as object);
    return made;
  };
  const given = (settings.tools ?? {}) as Record<string, Tool>;
  const tools = Object.fromEntries(Object.entries(given).map(([name, tool]) => [name, asSteps(name, tool)]));
  const repair = settings.repairToolCall ?? settings.experimental_repairToolCall;
  const isSigned = Boolean(settings.experimental_toolApprovalSecret);
  let pinned: Promise<void> | undefined;
  return {
    ...settings,
    model: wrapped(model),
    maxRetries: 0,
    ...(settings.tools && { tools }),
    toolApproval: approvals({
      steps,
      turns,
      policy,
      timeoutMs: options.approvalTimeoutMs,
      endsToAsk,
      isSigned,
      inSteps: executes,
    }),
    async prepareStep(step) {
      steps.wasAborted &&= step.stepNumber > 0;
      if (steps.wasAborted)
        throw replayedAbort(new DOMException('The loop was aborted during a tool call.', 'AbortError'));
      pinned ??= pinMeshTools(steps, given, tools, asSteps);
      await pinned;
      const prepared = await prepareStep?.({ ...step, model });
      if (prepared?.model === undefined) return prepared;
      return { ...prepared, model: wrapped(resolved(prepared.model)) };
    },
    ...(repair && { repairToolCall: (call) => steps.run(`repair ${call.toolCall.toolName}`, () => repair(call)) }),
    experimental_download: downloadSteps(steps, settings.experimental_download ?? downloadUnsupported),
  };
}

/**
 * Puts into `tools` the agents that were offered when the loop first began. The process that takes a run over may know
 * other agents, or none yet.
 */
async function pinMeshTools(
  steps: Steps,
  given: Readonly<Record<string, Tool>>,
  tools: Record<string, Tool>,
  asSteps: (name: string, tool: Tool) => Tool,
): Promise<void> {
  for (const { described, toolOf } of MeshToolSet.in(given)) {
    const now = Object.entries(given).flatMap(([key, tool]) => {
      const agent = described.get(tool);
      return agent === undefined ? [] : [{ key, agent }];
    });
    const first = await steps.run('mesh tools', () => now);
    for (const { key } of now) delete tools[key];
    for (const { key, agent } of first) tools[key] ??= asSteps(key, toolOf(agent));
  }
}

const downloadUnsupported: Download = (files) =>
  Promise.all(
    files.map(({ url, isUrlSupportedByModel }) => (isUrlSupportedByModel ? null : createDownload()({ url }))),
  );

/** The SDK fetches the files of a conversation before each model call. A replay must not: the link may have expired. */
function downloadSteps(steps: Steps, download: Download): Download {
  type File = Awaited<ReturnType<Download>>[number];
  const fetched = new Map<string, Promise<File>>();
  return (files) =>
    Promise.all(
      files.map((file) => {
        if (file.isUrlSupportedByModel && download === downloadUnsupported) return null;
        const key = `${file.isUrlSupportedByModel} ${file.url.href}`;
        // The input tells a chat's recorded downloads apart. The link itself may hold a secret.
        return fetched.getOrInsertComputed(key, () =>
          steps.run('download', async () => (await download([file]))[0] ?? null, { input: hash('sha256', key) }),
        );
      }),
    );
}

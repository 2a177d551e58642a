/**
 * What happens between two model calls of a turn: `beforeStep`, the changes of the window, and the look for a message
 * that steers. It is the SDK's `prepareStep`, so the turn keeps its one loop.
 *
 * A replay runs the hook for every step again, because only that brings back its changes of the state. Its calls then get
 * what the record has for their round. It has no say about a round that is over: no new call, no summary and no error.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import {
  getToolName,
  isToolUIPart,
  type ModelMessage,
  type PrepareStepFunction,
  type ToolSet,
  type UIMessage,
} from 'ai';
import * as v from 'valibot';
import { ignorePromise } from '../../../base/catching.ts';
import { checked } from '../../../base/checks/arguments.ts';
import { type ActionContext, QuorateError } from '../../../index.ts';
import { guessTokens } from '../token-count.ts';
import { Declined } from './answer.ts';
import { stepsIn } from './opening.ts';
import { type Prompt, stepsOf } from './prompt.ts';
import { compactStep, outputIn, type Round } from './record.ts';
import { isStop, type Stop, stoppable } from './stopping.ts';
import { type Lookup, recordedOr, redirected, take } from './turn-journal.ts';
import type { TurnSteps } from './turn-steps.ts';
import type { ChatCode, ChatStep, ChatTurn } from './types.ts';

type Prepare = PrepareStepFunction<ToolSet>;
type SdkStep = Parameters<Prepare>[0];
type Flow = ActionContext<object>['flow'];

export interface StepHookParts {
  readonly hook: ChatCode<object, unknown>['beforeStep'];
  readonly call: ActionContext<object>;
  readonly turn: ChatTurn;
  readonly steps: TurnSteps;
  readonly prompt: Prompt;
  readonly before: UIMessage;
  readonly stop: Stop;
  /** Stops the turn if a message waits that should steer it. */
  readonly giveWay: () => Promise<void>;
  readonly report: (error: unknown) => void;
  /** For how many steps this execution has run the hook. */
  hooked: number;
}

/** What the hook is told of a step. */
interface Told {
  readonly stepNumber: number;
  readonly isBehind: boolean;
  readonly toolResults: readonly object[];
  readonly contextTokens: () => number;
  readonly messages: () => Promise<ModelMessage[]>;
}

export const summaryArgument = v.object({ summary: v.string('must be text') });
/** A model that answers with a tool call, or runs out of tokens while it reasons, leaves an empty text. */
const stepSummaryArgument = v.object({
  summary: v.pipe(
    summaryArgument.entries.summary,
    v.regex(/\S/, 'is empty, so the model would forget its work. Call compact only if there is a summary'),
  ),
});

/** The methods of `flow` that have no call of their own, or whose calls `redirected` finds again. */
const usable = ['step', 'call', 'send', 'all', 'map', 'variable', 'patched', 'replay'];
/** The first words of the labels under which the journal has the calls of these methods. */
const labels = { sleep: 'sleep', event: 'event', approve: 'approval', child: 'run' } as const;

const isOver = new Error('The hook cannot make a new call for a step that is over.');

/** Returns the `prepareStep` of a turn. `given` is that of its settings, which comes last. */
export function prepareStepOf(parts: StepHookParts, tools: ToolSet, given: Prepare | undefined): Prepare {
  const { steps, prompt, before } = parts;
  // The state that the hook changes is the draft of the turn's action.
  const inAction = AsyncLocalStorage.snapshot();
  let applied = 0;
  return async (step) => {
    if (parts.hook !== undefined) await inAction(runHook, parts, toldIn(step, parts));
    if (!steps.isBehind) await parts.giveWay();
    const due = steps.record.edits.filter(({ round }) => round <= step.stepNumber);
    if (due.length === applied) return given?.(step);
    applied = due.length;
    const messages = await prompt.messages(prompt.windowAfter(steps.record, due), before, tools, ownMessagesIn(step));
    const prepared = await given?.({ ...step, messages });
    return { ...prepared, messages: prepared?.messages ?? messages };
  };
}

/** Returns the results of the calls that the user has approved, and then the messages of each step. */
function ownMessagesIn({ steps, responseMessages }: SdkStep): ModelMessage[][] {
  const ofSteps = steps.map(({ response }) => response.messages);
  return [responseMessages.slice(0, responseMessages.length - ofSteps.flat().length), ...ofSteps];
}

/** The SDK lists results as they arrive, which a replay would not repeat. */
function inOrderOfCalls({ toolCalls, toolResults }: SdkStep['steps'][number]): object[] {
  const ids = toolCalls.map(({ toolCallId }) => toolCallId);
  return toolResults.toSorted((one, other) => ids.indexOf(one.toolCallId) - ids.indexOf(other.toolCallId));
}

function toldIn({ stepNumber, steps: done, messages }: SdkStep, { steps, before }: StepHookParts): Told {
  const { round, isBehind } = steps;
  const last = done.at(-1);
  return {
    stepNumber,
    isBehind,
    toolResults: last ? inOrderOfCalls(last) : resultsIn(round, before),
    contextTokens: () => contextTokensOf(round, messages),
    messages: async () => [...messages],
  };
}

/**
 * Runs the hook for those of the first `count` steps that the loop has not replayed: it is left out once `answer` is
 * stored, and does not begin if the settings fail.
 */
export async function catchUp(parts: StepHookParts, count: number, answer: UIMessage): Promise<void> {
  const { prompt, before, hook } = parts;
  const { record } = parts.steps;
  while (hook !== undefined && parts.hooked < count) {
    const stepNumber = parts.hooked;
    const round = record.rounds[stepNumber] as Round;
    const sofar = {
      ...answer,
      parts: stepsOf(answer.parts)
        .slice(0, stepsIn(before.parts) + stepNumber)
        .flat(),
    };
    const edits = record.edits.filter((edit) => edit.round < stepNumber);
    const messages = () => prompt.messages(prompt.windowAfter(record, edits), sofar, {});
    const tokens = contextTokensOf(round, round.answer?.cost ? [] : ((await messages().catch(parts.report)) ?? []));
    const toolResults = resultsIn(round, sofar);
    await runHook(parts, { stepNumber, isBehind: true, toolResults, contextTokens: () => tokens, messages });
  }
}

async function runHook(parts: StepHookParts, told: Told): Promise<void> {
  const { hook, call, turn, steps, stop, report } = parts;
  const { stepNumber, isBehind } = told;
  const { record } = steps;
  const { others } = record.rounds[stepNumber] as Round;
  parts.hooked = stepNumber + 1;
  let summary: string | undefined;
  const step: ChatStep = {
    ...turn,
    stepNumber,
    toolResults: told.toolResults as ChatStep['toolResults'],
    get contextTokens() {
      return told.contextTokens();
    },
    messages: told.messages,
    compact(text) {
      summary = checked(stepSummaryArgument, { summary: text }).summary;
    },
  };
  const lookup: Lookup = (name, make) => {
    const recorded = take(others, (one) => one.name === name);
    const found = recordedOr(call.flow, recorded, () => (isBehind ? Promise.reject(isOver) : make()));
    ignorePromise(found);
    return found;
  };
  const flow = flowOfHook(stoppable(call.flow, stop.asked.signal), lookup);
  const running = redirected(call.flow, 'step', stop.asked.signal, lookup, () =>
    stop.unlessOverdue(hook?.({ ...call, flow }, step)),
  );
  if (isBehind) return void (await running.catch((error) => error === isOver || isStop(error) || report(error)));
  const verdict = await running;
  if (verdict?.refused !== undefined) throw new Declined(verdict.refused);
  const isCompacted = record.edits.some((edit) => edit.round === stepNumber && edit.summary !== undefined);
  if (summary !== undefined && !isCompacted) record.addSummary(await steps.run(compactStep, () => summary as string));
}

/** The last step of `answer` also has the results that the round lacks: those of a page, a provider or an earlier turn. */
function resultsIn({ calls }: Round, answer: UIMessage): object[] {
  const others = (stepsOf(answer.parts).at(-1) ?? [])
    .filter(isToolUIPart)
    .filter((part) => part.state === 'output-available' && !calls.some((call) => call.toolCallId === part.toolCallId))
    .map((part) => ({ ...part, toolName: getToolName(part) }));
  const own = calls.map((call) => ({ ...call, input: call.input ?? call.written, output: outputIn(call) }));
  return [...others, ...own.filter(({ output }) => output !== undefined)].map(
    ({ toolCallId, toolName, input, output }) => ({ type: 'tool-result', toolCallId, toolName, input, output }),
  );
}

/** No provider has counted what the tools have returned since its last answer. */
function contextTokensOf({ answer, calls }: Round, messages: readonly ModelMessage[]): number {
  const { cost } = answer ?? {};
  return Math.ceil(cost ? cost.input + cost.output + guessTokens(calls.map(outputIn)) : guessTokens(messages));
}

/** A turn reads its journal as data, so only those calls can be replayed that are wholly described by their outcomes. */
function flowOfHook(flow: Flow, lookup: Lookup): Flow {
  const changed: Record<string, unknown> = {};
  for (const name in flow) {
    const method: unknown = Object.hasOwn(labels, name) || isMethod(flow, name) ? Reflect.get(flow, name) : undefined;
    if (typeof method !== 'function' || usable.includes(name)) continue;
    const word = labels[name as keyof typeof labels];
    changed[name] = (...given: unknown[]) => {
      if (word === undefined) throw notUsable(name);
      return lookup(name === 'sleep' ? word : `${word} ${given[0]}`, () => method(...given));
    };
  }
  return Object.setPrototypeOf(changed, flow);
}

/** Reading a getter of a flow may write to its journal. */
function isMethod(flow: object | null, name: string): boolean {
  const found = flow && Object.getOwnPropertyDescriptor(flow, name);
  return found ? typeof found.value === 'function' : flow !== null && isMethod(Object.getPrototypeOf(flow), name);
}

function notUsable(name: string): QuorateError {
  const text = `beforeStep cannot use flow.${name}, which a turn could not replay there. Use it in beforeTurn or afterTurn, or in an action that the hook calls with flow.call.`;
  return new QuorateError('NOT_PERMITTED', text, { reason: 'not-replayable' });
}

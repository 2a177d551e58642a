/**
 * What a turn has done so far: the model's answers, and what came of their tool calls. Pure.
 *
 * It is read from the journal without the chat's settings, so no change of those can make it unreadable.
 */
import { isDeepStrictEqual } from 'node:util';
import { getToolName, isToolUIPart, type UIMessage } from 'ai';
import { attempt } from '../../../base/catching.ts';
import { type RecalledCall, tagIn } from '../../../base/forwarding.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import { isRefusal } from '../provider-errors.ts';
import type { Part, Recording } from '../recording.ts';
import type { Sight } from '../steps.ts';
import { type CallOfTool, causeOfCall, restore, unpack } from '../steps.ts';
import type { Cost } from './meter.ts';
import { isStop } from './stopping.ts';
import type { Delegated } from './sub-agents.ts';
import type { ChatUsage, EndedChatTurn } from './types.ts';

/** `run` has made the call. A rerun has the answers of another, and 0.2.0 names none. 0.3.0 stored no `cost`. */
export type ModelAnswer = Recording & { readonly run?: string; readonly cost?: Cost };

export interface ToolCall extends CallOfTool {
  /** As the model wrote it. */
  readonly written: unknown;
  /** As the tool's schema gave it to the tool, if that is known. */
  input?: unknown;
  /** Set if the journal says that the call has begun. */
  step?: RecalledCall;
  outcome?: RecalledCall['outcome'];
  /** The outcome of the sub-agent to which the step has left the work. */
  reply?: RecalledCall['outcome'];
}

/** The call of a sub-agent names the position of its tool call in the round. */
export const tagOfTool = (at: number): string => `tool ${at + 1}`;

/** An answer of the model, and all until the next one. The first round has only the calls that the user has approved. */
export interface Round {
  readonly answer: ModelAnswer | undefined;
  readonly calls: readonly ToolCall[];
  /** Its other steps, such as rules of approval and failed attempts at the next answer, until the loop takes them. */
  readonly others: RecalledCall[];
}

/** A change of the prompt's window before the model's call in a round: a summary, or else a refusal. */
export interface Edit {
  readonly round: number;
  readonly summary?: string;
}

/** The step that stores a summary of `beforeStep`. */
export const compactStep = 'compact';

export const errorIn = ({ outcome }: Pick<ToolCall, 'outcome'>): unknown =>
  outcome?.status === 'rejected' ? outcome.reason : undefined;
export const resultIn = ({ outcome }: Pick<ToolCall, 'outcome'>): unknown =>
  outcome?.status === 'fulfilled' ? outcome.value : undefined;

/** Returns undefined unless the call has succeeded. */
export function outputIn(call: ToolCall): unknown {
  const result: object = call.reply?.status === 'fulfilled' ? { output: call.reply.value } : Object(resultIn(call));
  return 'output' in result ? (result.output ?? null) : undefined;
}

export const isRefused = (step: RecalledCall): boolean => step.name === 'model' && isRefusal(errorIn(step));

export class TurnRecord {
  readonly rounds: Round[] = [];
  readonly edits: Edit[] = [];
  readonly wasStopped: boolean;
  /** The attempts at model calls that have cost something, oldest first. */
  readonly #attempts: Partial<ModelAnswer>[] = [];

  constructor(before: UIMessage, recalled: readonly RecalledCall[]) {
    const steps = recalled.map(restored);
    this.wasStopped = steps.some((step) => isStop(errorIn(step)));
    for (const step of steps.filter(({ name }) => name === 'model')) {
      if (resultIn(step)) this.#attempts.push(resultIn(step) as ModelAnswer);
      else this.addFailure(errorIn(step));
    }
    const groups: [ModelAnswer | undefined, RecalledCall[]][] = [[undefined, []]];
    for (const step of steps) {
      if (step.name === 'model' && resultIn(step)) groups.push([resultIn(step) as ModelAnswer, []]);
      else groups.at(-1)?.[1].push(step);
    }
    for (const [given, rest] of groups) {
      const answer = given && repaired(given, rest.filter(isRepair));
      const calls = answer === undefined ? approvedIn(before) : callsIn(answer);
      assign(rest, calls);
      const replies = new Map(rest.map(({ name, outcome }) => [tagIn(name), outcome]));
      for (const [at, call] of calls.entries()) call.reply = replies.get(tagOfTool(at));
      this.rounds.push({ answer, calls, others: rest.filter((step) => !isOfTool(step) && !isRepair(step)) });
      for (const step of rest) {
        if (isRefused(step)) this.addRefusal();
        else if (step.name === compactStep && typeof resultIn(step) === 'string') this.addSummary(`${resultIn(step)}`);
      }
    }
  }

  add(answer: ModelAnswer): void {
    this.rounds.push({ answer, calls: callsIn(answer), others: [] });
    this.#attempts.push(answer);
  }

  addFailure(error: unknown): void {
    const cost = fieldOf(error, 'cost') as Cost | undefined;
    if (cost?.run !== undefined) this.#attempts.push({ run: cost.run, cost });
  }

  addRefusal(): void {
    this.edits.push({ round: this.rounds.length - 1 });
  }

  addSummary(summary: string): void {
    this.edits.push({ round: this.rounds.length - 1, summary });
  }

  /** Leaves out the refusals that no answer has followed, because the shorter prompts have not helped. */
  get acceptedEdits(): Edit[] {
    return this.edits.filter(({ round, summary }) => summary !== undefined || round < this.rounds.length - 1);
  }

  /** Returns the calls that the turn `run` waits for. */
  delegatedBy(run: string): Delegated[] {
    return (this.rounds.at(-1) as Round).calls.flatMap((call, at) => {
      const { toolCallId, toolName, reply } = call;
      const sight = fieldOf(resultIn(call), 'sight') as Sight | undefined;
      const isOpen = fieldOf(resultIn(call), 'delegated') !== undefined && reply === undefined;
      return isOpen ? { ...sight, toolCallId, toolName, run, tag: tagOfTool(at) } : [];
    });
  }

  /** The calls that the turn has left to the background. */
  get relays(): Delegated[] {
    const relayOf = (call: ToolCall) => (fieldOf(resultIn(call), 'relay') as Delegated | undefined) ?? [];
    return this.rounds.flatMap(({ calls }) => calls.flatMap(relayOf));
  }

  /** Leaves out the answers that a rerun has reused, which their own run has counted. */
  usageOf(run: string): Pick<EndedChatTurn, 'usage' | 'reportedUsage' | 'contextTokens'> {
    const own = this.#attempts.filter((one) => (one.run ?? run) === run);
    const costs = own.map((one) => one.cost ?? reportedIn(one));
    return {
      usage: sumOf(costs),
      reportedUsage: sumOf(own.map(reportedIn)),
      contextTokens: sumOf(costs.slice(-1)).totalTokens,
    };
  }
}

function reportedIn({ parts }: Partial<ModelAnswer>): Omit<Cost, 'run'> {
  const usage = parts?.findLast((part) => part.type === 'finish')?.usage;
  return { input: usage?.inputTokens?.total ?? 0, output: usage?.outputTokens?.total ?? 0 };
}

function sumOf(costs: readonly Omit<Cost, 'run'>[]): ChatUsage {
  const inputTokens = costs.reduce((sum, { input }) => sum + input, 0);
  const outputTokens = costs.reduce((sum, { output }) => sum + output, 0);
  return { inputTokens, outputTokens, totalTokens: inputTokens + outputTokens };
}

/** The calls of `beforeStep`, and waits, stay as `flow` gives them. */
function restored(call: RecalledCall): RecalledCall {
  const tag = tagIn(call.name);
  if (tag === 'step' || /^(step:|approval|event|run) /.test(call.name ?? '')) return call;
  return tag === undefined ? unpacked(call) : withCause(call);
}

function unpacked({ outcome, input, ...step }: RecalledCall): RecalledCall {
  const plain =
    outcome?.status === 'rejected'
      ? { ...outcome, reason: restore(outcome.reason.cause ?? outcome.reason) }
      : outcome && { ...outcome, value: unpack(outcome.value) };
  return { ...step, input: unpack(input), outcome: plain };
}

function withCause(call: RecalledCall): RecalledCall {
  const { outcome } = call;
  if (outcome?.status !== 'rejected') return call;
  return { ...call, outcome: { ...outcome, reason: causeOfCall(outcome.reason) } };
}

const isOfTool = ({ name = '' }: RecalledCall): boolean => name.startsWith('tool ');
const isRepair = (step: RecalledCall): boolean => Boolean(step.name?.startsWith('repair ') && resultIn(step));

function repaired(answer: ModelAnswer, steps: readonly RecalledCall[]): ModelAnswer {
  const repairs = new Map(steps.map(resultIn).map((call) => [fieldOf(call, 'toolCallId'), call as object]));
  const repair = (part: Part): Part =>
    part.type === 'tool-call' ? { ...part, ...repairs.get(part.toolCallId) } : part;
  return { ...answer, parts: answer.parts.map(repair) };
}

export const inputOf = (text: string): unknown => attempt(() => JSON.parse(text.trim() || '{}'), SyntaxError) ?? text;

const callsIn = ({ parts }: ModelAnswer): ToolCall[] =>
  parts.flatMap((part) =>
    part.type === 'tool-call' && part.providerExecuted !== true
      ? { toolName: part.toolName, toolCallId: part.toolCallId, written: inputOf(part.input) }
      : [],
  );

const approvedIn = ({ parts }: UIMessage): ToolCall[] =>
  parts.filter(isToolUIPart).flatMap((part) => {
    if (part.state !== 'approval-responded' || !part.approval.approved) return [];
    const { toolCallId, input, approval } = part;
    return { toolName: getToolName(part), toolCallId, input, written: fieldOf(approval, 'inputSchemaInput') ?? input };
  });

/**
 * Gives each call its step. A step of 0.2.0 does not name its call. But steps begin in the order of their calls, of which
 * some have none, so the input need only choose among the later calls of the same tool.
 */
function assign(steps: readonly RecalledCall[], calls: readonly ToolCall[]): void {
  let next = 0;
  for (const step of steps) {
    if (step.name === undefined) next += 1;
    if (!isOfTool(step)) continue;
    const id: unknown = fieldOf(resultIn(step), 'toolCallId') ?? fieldOf(step.input, 'toolCallId');
    const named = calls.find((call) => call.step === undefined && call.toolCallId === id);
    const later = calls.slice(next).filter((call) => call.step === undefined && step.name === `tool ${call.toolName}`);
    const call = named ?? later.find(({ written }) => isDeepStrictEqual(written, step.input)) ?? later[0];
    if (call === undefined) continue;
    next = calls.indexOf(call) + 1;
    call.input ??= named === undefined ? step.input : fieldOf(step.input, 'input');
    call.step = step;
    call.outcome = step.outcome;
  }
}

/** Answers the SDK's question whether a tool may run, and asks a person through `flow.approve` where it would stop. */
import { asSchema, type ToolApprovalConfiguration, type ToolApprovalStatus, type ToolSet } from 'ai';
import { isQuorateError } from '../../index.ts';
import { pack, type Steps } from './steps.ts';
import type { Turns } from './tool-steps.ts';

export type Policy = ToolApprovalConfiguration<ToolSet, unknown>;
export type Decide = Extract<Policy, (...given: never[]) => unknown>;
type Asked = Parameters<Decide>[0];
type Status = Exclude<ToolApprovalStatus, string | undefined>;

export interface ApprovalParts {
  readonly steps: Steps;
  readonly turns: Turns;
  readonly policy: Policy | undefined;
  readonly timeoutMs: number | undefined;
  /** Whether the loop ends at a question, as the SDK's does, and does not wait for the answer. */
  readonly endsToAsk: boolean;
  /** Whether the SDK checks that approvals in the messages answer its own requests. Otherwise a page can make them up. */
  readonly isSigned: boolean;
  /** The `execute` of each tool that runs in steps. */
  readonly inSteps: WeakSet<object>;
}

export function approvals({ steps, turns, policy, timeoutMs, endsToAsk, isSigned, inSteps }: ApprovalParts): Decide {
  return async (asked) => {
    const { toolCall, tools, messages } = asked;
    const execute = toolCall.providerExecuted === true ? undefined : tools?.[toolCall.toolName]?.execute;
    const context = await contextOf(asked);
    const setting = approvalSettingOf(policy, asked, context);
    // A function may read a clock or a database, so its answer is stored.
    const given = typeof setting === 'function' ? await steps.run(`policy ${toolCall.toolName}`, setting) : setting;
    let status = (typeof given === 'object' ? given : { type: given ?? 'not-applicable' }) as Status;
    // A tool that the client or the provider runs ends the loop, and is approved there.
    if (execute === undefined) return status;
    if (status.type === 'user-approval') {
      // A signed approval is a call of the run too, so that the later calls have the same numbers with or without it.
      if (!endsToAsk) status = await askPerson(steps, asked, status.reason, timeoutMs, isSigned && isApproved(asked));
      else if (isApproved(asked)) status = { type: 'approved' };
    }
    const willRun = status.type !== 'denied' && status.type !== 'user-approval';
    if (inSteps.has(execute)) turns.expect(messages, toolCall.toolCallId, willRun);
    return status;
  };
}

/** Whether the messages end with the approval of this call. One that has a result was for an earlier call with its id. */
function isApproved({ messages, toolCall: { toolCallId } }: Asked): boolean {
  const last = messages.at(-1);
  if (last?.role !== 'tool') return false;
  if (last.content.some((part) => part.type === 'tool-result' && part.toolCallId === toolCallId)) return false;
  const approved = last.content.flatMap((part) =>
    part.type === 'tool-approval-response' && part.approved ? [part.approvalId] : [],
  );
  return messages.some(
    ({ role, content }) =>
      role === 'assistant' &&
      typeof content !== 'string' &&
      content.some(
        (part) =>
          part.type === 'tool-approval-request' && part.toolCallId === toolCallId && approved.includes(part.approvalId),
      ),
  );
}

const own = <T>(record: Readonly<Record<string, T>> | undefined, key: string): T | undefined =>
  record !== undefined && Object.hasOwn(record, key) ? record[key] : undefined;

async function contextOf({ toolCall: { toolName }, tools, toolsContext }: Asked): Promise<unknown> {
  const given = own(toolsContext as Readonly<Record<string, unknown>>, toolName);
  const schema = tools?.[toolName]?.contextSchema;
  const checked = schema && (await asSchema(schema).validate?.(given));
  if (checked === undefined) return given;
  if (checked.success) return checked.value;
  throw checked.error;
}

/** Returns the setting that the SDK would follow: that of the call, or else that of the tool. */
function approvalSettingOf(
  policy: Policy | undefined,
  asked: Asked,
  context: unknown,
): ToolApprovalStatus | (() => ToolApprovalStatus | PromiseLike<ToolApprovalStatus>) {
  if (typeof policy === 'function') return () => policy(asked);
  const { toolCall, tools, messages, runtimeContext } = asked;
  const { toolName, toolCallId, input } = toolCall;
  const setting = own(policy, toolName);
  if (typeof setting === 'function') {
    return () => setting(input as never, { toolCallId, messages, toolContext: context as never, runtimeContext });
  }
  if (setting !== undefined && setting !== null) return setting;
  const needs = tools?.[toolName]?.needsApproval;
  if (typeof needs !== 'function') return needs === true ? 'user-approval' : undefined;
  return async () => ((await needs(input as never, { toolCallId, messages, context })) ? 'user-approval' : undefined);
}

async function askPerson(
  steps: Steps,
  { toolCall: { toolName: tool, input } }: Asked,
  reason: string | undefined,
  timeoutMs: number | undefined,
  granted: boolean,
): Promise<Status> {
  const withReason = (note: unknown): { reason?: string } => (typeof note === 'string' ? { reason: note } : {});
  try {
    const question = { tool, input: pack(input), ...withReason(reason) };
    const { note } = await steps.approve(tool, question, {
      signal: steps.signal,
      granted,
      ...(timeoutMs !== undefined && { timeoutMs }),
    });
    return { type: 'approved', ...withReason(note) };
  } catch (error) {
    if (isQuorateError(error, 'NOT_PERMITTED')) return { type: 'denied', ...withReason(error.data['note']) };
    if (isQuorateError(error, 'TIMED_OUT')) return { type: 'denied', reason: 'Nobody approved the call in time.' };
    throw error;
  }
}

/**
 * A message is stored without passing a router or a dispatcher. So it meets their checks on the host, when its turn has
 * come: first the schema, and then breakers and limits. A message that fails one steps aside, and is never dropped.
 */

import { isDeepStrictEqual } from 'node:util';
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { ignoring } from '../../../base/catching.ts';
import { copyPayload } from '../../../base/encoding/payload-copy.ts';
import { isQuorateError, limitedForMs, messageOf } from '../../../base/errors.ts';
import { peerIn } from '../../../base/links/users.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { pause } from '../../../base/runtime/clock.ts';
import { Deadline } from '../../../base/runtime/waiting.ts';
import { NonRetryableError, reviveThrown } from '../../../base/thrown.ts';
import type { AgentId } from '../../../base/value.ts';
import type { AttemptEnd, CallPolicy } from '../../../protocols/messaging/call-policy.ts';
import { defaultMessagingLimits } from '../../../protocols/messaging/limits.ts';
import { handlerFailed, invalidMessage, unknownOutcome } from '../../../protocols/messaging/outcome.ts';
import { parseReply, unwrap } from '../../../protocols/store/store.ts';
import type { Flow } from '../../../work/workflows/calls.ts';
import { failureIn } from '../../../work/workflows/failures.ts';
import { isLargeValue } from '../../../work/workflows/journal/commands.ts';
import { foundSchema } from '../../../work/workflows/journal/replies.ts';
import { inputStep } from '../../../work/workflows/run/core/beginning.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import type { Definition } from '../definition/definition.ts';

/** A message waits this long for a limit before it lets other callers pass. Milliseconds. */
const patienceMs = 1_000;
/** A breaker may be reset long before the time that it has named, so the first pause is no longer. Milliseconds. */
const maxFirstPauseMs = 30_000;
/**
 * The longest pause before a message is tried again that a rate limit or a breaker holds back.
 * @limit Agents
 */
const maxHeldBackMs = 300_000;

export interface Receiver {
  readonly definition: Definition;
  readonly agent: AgentId;
  readonly method: string;
  /** The breakers and limits of this node, if it has any. A dry run does not ask them. */
  readonly policy?: Pick<CallPolicy, 'admit' | 'mayRefuse'> | undefined;
}

export type Verdict = { readonly value: unknown; readonly misfit?: undefined } | { readonly misfit: string };

const never = (): Promise<never> => new Promise(() => undefined);

/** Resolves with the input of the action. It never settles if the message steps aside, which ends the execution. */
export async function admit(receiver: Receiver, execution: Execution, flow: Flow, message: unknown): Promise<unknown> {
  const recorded = execution.state.calls.nextRecorded?.name;
  // An earlier owner has admitted the message as it is.
  if (recorded !== undefined && recorded !== inputStep) return message;
  const verdict = await checkInput(receiver, message);
  if (recorded === undefined) {
    await keepFromLinks(receiver, execution, flow);
    if (verdict.misfit !== undefined) {
      execution.refuseInput(verdict.misfit);
      return never();
    }
    const waitMs = await passPolicy(receiver, execution);
    if (waitMs !== undefined) return execution.stepAside(pauseOf(execution, waitMs)).then(never);
    if (isDeepStrictEqual(verdict.value, message)) return message;
  }
  // A default may be random, and a deploy may change it.
  return flow.step(inputStep, () => {
    if (verdict.misfit !== undefined) throw new Error(verdict.misfit);
    return verdict.value;
  });
}

/** A link stores a message even while its kind has no host, and so before anybody can tell that it is `serverOnly`. */
async function keepFromLinks({ definition, agent, method }: Receiver, execution: Execution, flow: Flow): Promise<void> {
  if (!definition.serverOnly.includes(method) || peerIn(flow.subject) === undefined) return;
  // An agent of this mesh may pass the subject of a link on, so only the sender tells.
  const asked = { kind: 'journal.get', id: execution.id, details: true, links: true };
  const answer = await execution.run.store.client.query(asked).catch(ignoring(isQuorateError));
  if (answer === undefined) return execution.stepAside(pauseOf(execution, patienceMs)).then(never);
  if (peerIn(parseReply(foundSchema, unwrap(answer)).head.caller) === undefined) return;
  throw new NonRetryableError(`'${method}' of '${agent}' is in serverOnly, so no message from a link reaches it.`);
}

/** Returns whether a breaker or a limit decides about the message. It must then know the outcomes of all earlier ones. */
export const isRegulated = ({ agent, method, policy }: Omit<Receiver, 'definition'>): boolean =>
  policy?.mayRefuse({ agent, method, deadlineAt: Number.POSITIVE_INFINITY, signal: undefined }) === true;

export async function checkInput({ definition, agent, method }: Receiver, message: unknown): Promise<Verdict> {
  const { methods } = definition.metadata as { methods?: Record<string, { input?: StandardSchemaV1 }> };
  const schema = methods?.[method]?.input;
  if (schema === undefined) return { value: message };
  try {
    // A transform may change its argument, and must give what a journal can store.
    const result = await schema['~standard'].validate(copyPayload(message));
    if (result.issues === undefined) return { value: copyPayload(result.value) };
    return { misfit: invalidMessage(agent, method, result.issues).message };
  } catch (error) {
    return { misfit: `The schema of ${agent}.${method} has failed: ${messageOf(error)}` };
  }
}

/** Resolves with undefined if breakers and limits let the message pass, and else with the time that they ask for. */
async function passPolicy(receiver: Receiver, execution: Execution): Promise<number | undefined> {
  const { definition, agent, method, policy } = receiver;
  if (policy === undefined || execution.halted.aborted) return undefined;
  const { clock } = execution.run.store;
  const beganAt = clock.now();
  const { timeoutMs = defaultMessagingLimits.defaultTimeoutMs } = definition.metadata as { timeoutMs?: number };
  const deadlineAt = beganAt + timeoutMs;
  using patience = new Deadline(clock, patienceMs);
  for (;;) {
    try {
      const end = await policy.admit({ agent, method, deadlineAt, signal: patience.signal });
      if (end === undefined) return undefined;
      if (execution.isOver) end(unknownOutcome(agent, 'cancelled'));
      else execution.over.listen(() => reportEnd(receiver, execution, end));
      return undefined;
    } catch (error) {
      const waitMs = limitedForMs(error);
      if (waitMs === undefined && !patience.signal.aborted) execution.warn(error);
      if (waitMs === undefined || clock.now() + waitMs >= beganAt + patienceMs) return waitMs ?? patienceMs;
      await pause(clock, Math.max(1, waitMs));
    }
  }
}

/** An outcome counts before the next message begins. A breaker follows a run that has left by its id, as after a `start`. */
function reportEnd({ agent, method }: Receiver, { id, endedAs, state }: Execution, end: AttemptEnd): void {
  const value = state.entries.at(-1)?.value;
  if (endedAs === 'done') end(undefined);
  else if (endedAs === 'failed' && typeof value === 'object' && !isLargeValue(value))
    end(handlerFailed(agent, method, reviveThrown(failureIn(value))));
  else end(undefined, id);
}

/** A limit names the same time to all who wait. So later pauses grow, or each token would cost a try of every sender. */
function pauseOf({ state }: Execution, waitMs: number): number {
  const tries = state.entries.filter(({ kind }) => kind === 'left').length;
  return tries === 0 ? Math.min(waitMs, maxFirstPauseMs) : backoffDelay(tries, patienceMs, maxHeldBackMs, 1.5);
}

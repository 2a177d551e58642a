/**
 * Messages to actions. They take no place in the mailbox, and their keys are not remembered here: the
 * validators queue and deduplicate them. The method `NAME.start` answers with the id of the run once that is stored.
 */
import { isGeneratedKey, startSuffix } from '../../base/access/owned-ids.ts';
import { whenSettled } from '../../base/catching.ts';
import type { Chain } from '../../base/chain.ts';
import type { Dependent } from '../../base/dependent.ts';
import type { QuorateError } from '../../base/errors.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import type { AgentId } from '../../base/value.ts';
import { type Invocation, senderOf } from './invocation.ts';
import type { AgentHandler } from './messaging.ts';
import { hasAction } from './methods.ts';
import { readTicket } from './receipts.ts';
import { awaitsResult, laneOf, type OpenCall } from './waiting-calls.ts';

/** Reports whether a key deduplicates calls of any method. A `tentativeKey` counts only for actions. */
export const isBindingKey = (key: string | undefined): boolean => key !== undefined && !/^\t[\da-f]{16,}$/.test(key);

/**
 * Whether only an action may take the message. A grant of `NAME` covers `NAME.start`, and callers repeat that
 * freely, so it must not reach a function that takes all methods.
 */
export const isOnlyStart = ({ method, subject, idempotencyKey: key }: Invocation): boolean =>
  (subject !== undefined || (key !== undefined && !isBindingKey(key))) && method.endsWith(startSuffix);

export interface DurableCall {
  readonly agent: AgentId;
  readonly method: string;
  readonly key: string | undefined;
  /** No caller has chosen the key, so none relies on it later. */
  readonly isKeyless: boolean;
  readonly message: unknown;
  readonly trace: string | undefined;
  readonly subject?: string | undefined;
  readonly hasBegun?: boolean | undefined;
  readonly cause?: string | undefined;
  readonly dependent?: Dependent | undefined;
  readonly chain?: Chain | undefined;
  /** When this node got the call, on the monotonic clock. */
  readonly beganAt: number;
  /** Its caller waits for the result, and not only for it to be stored. */
  readonly isAwaited: boolean;
  /**
   * Call it before the code runs or the start is sent. It returns an error if overload has refused the call meanwhile,
   * which must then be dropped. Otherwise the call can no longer be refused.
   */
  readonly take?: (() => QuorateError | undefined) | undefined;
}

export interface StoredCall {
  readonly run: string;
  /** The call was stored together with its end, so `result` does not wait. */
  readonly hasEnded: boolean;
  result(signal?: AbortSignal): Promise<unknown>;
}

/** Stores durable calls, and awaits their results. Each method rejects with the error that the caller gets. */
export interface DurableRuns {
  accept(call: DurableCall): Promise<StoredCall>;
  /** Whether the run is known to wait behind another call of its agent. */
  isQueued(agent: AgentId, run: string): Promise<boolean>;
  /**
   * Returns a promise while the end of a call is being stored. Others may hear of that end first, so no handler may
   * read the state meanwhile. It resolves with false if the agent has ended here.
   */
  committing(agent: AgentId): Promise<boolean> | undefined;
}

/** Returns the action that a message names, if any. */
export function actionNamed(handler: AgentHandler, name: string): string | undefined {
  const action = name.endsWith(startSuffix) ? name.slice(0, -startSuffix.length) : name;
  return hasAction(handler, action) ? action : undefined;
}

interface AnswerParts {
  readonly runs: DurableRuns;
  readonly results: ResultWaits;
  readonly call: OpenCall | undefined;
}

/**
 * Stores a call as a run, and replies with the run's result or id. `sender` serves as the key of a message that has
 * none, but is resent until it is answered.
 */
export async function answerDurably(
  { runs, results, call }: AnswerParts,
  invocation: Invocation,
  method: string,
  sender: string | undefined,
): Promise<void> {
  const { agent, trace, subject, hasBegun, cause, dependent, chain, beganAt } = invocation;
  const key = sender ?? keyOf(invocation);
  const isAwaited = awaitsResult(invocation, method);
  invocation.phase = 'running';
  try {
    const stored = await runs.accept({
      agent,
      method,
      key,
      isKeyless: sender !== undefined || key === undefined || isGeneratedKey(key),
      subject,
      hasBegun: hasBegun && subject !== undefined,
      cause,
      dependent,
      chain,
      beganAt,
      isAwaited,
      message: invocation.message,
      trace: trace?.traceparent,
      take: call?.take,
    });
    call?.onStored();
    invocation.dropMessage();
    if (!isAwaited) return invocation.reply(stored.run);
    if (stored.hasEnded) return invocation.reply(await stored.result());
    const { signal } = invocation;
    const result = (): Promise<unknown> => stored.result(signal);
    // The caller's own key may name a run that has long ended, and an invitation (`$`) runs beside other calls.
    const isOwnKey = key !== undefined && isBindingKey(key) && !isGeneratedKey(key);
    const isQueued = isOwnKey ? () => runs.isQueued(agent, stored.run) : undefined;
    invocation.reply(
      await (method.startsWith('$') ? result() : results.inTurn(laneOf(invocation), signal, result, isQueued)),
    );
  } catch (error) {
    invocation.fail(error as QuorateError);
  }
}

/** The numbers of an outbox are unique only for their author. */
function keyOf({ idempotencyKey, callerNode }: Invocation): string | undefined {
  const ticket = isBindingKey(idempotencyKey) ? readTicket(idempotencyKey) : undefined;
  return ticket === undefined ? idempotencyKey : `${ticket.owner ?? senderOf(callerNode)} ${ticket.number}`;
}

/** A quarter of the topics of which validators notify one node. */
export const crowd = 1_024;

async function turnAfter(before: Promise<unknown>, isQueued: (() => Promise<boolean>) | undefined): Promise<void> {
  if (isQueued === undefined || (await isQueued())) await whenSettled(before);
}

/**
 * Bounds the cost of waiting for the results of durable calls. Each wait subscribes to its run and polls it, so
 * tens of thousands would leave no time to run them. In such a crowd, a wait begins when the one before it in its lane
 * has ended. The calls of a lane end in order, so only a cancellation, or the repeat of a queued call, is then answered
 * later.
 */
export class ResultWaits {
  readonly #last = new Map<string, Promise<unknown>>();
  #count = 0;

  /** In a crowd, `isQueued` is asked once. Unless the run is queued behind others, the wait begins at once. */
  async inTurn(
    lane: string,
    signal: AbortSignal,
    wait: () => Promise<unknown>,
    isQueued?: () => Promise<boolean>,
  ): Promise<unknown> {
    const before = this.#count < crowd ? undefined : this.#last.get(lane);
    const result = before === undefined ? wait() : untilAborted(turnAfter(before, isQueued), signal).then(wait);
    this.#last.set(lane, result);
    this.#count += 1;
    try {
      return await result;
    } finally {
      this.#count -= 1;
      if (this.#last.get(lane) === result) this.#last.delete(lane);
    }
  }
}

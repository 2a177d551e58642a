/**
 * Lets a wake share its commit with the call that has caused it. The request to wake brings a *copy* of that call, and
 * the command that takes the record stores it. The call itself follows as always, and finds its run by its key.
 *
 * Invariants:
 * - A copy is stored only where no code of the application could refuse the call: no schema, `local` or `migrate`.
 * - Any party may drop a copy, and none reports why. The call itself then meets every check.
 * - The sender takes a copy for stored until the host says otherwise, so it never reports that nothing has run.
 */

import { calledMethod, isGeneratedKey, runIdOf } from '../../../base/access/owned-ids.ts';
import { attempt } from '../../../base/catching.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { messageOf } from '../../../base/errors.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { Outgoing } from '../../../protocols/messaging/outgoing.ts';
import { readTicket } from '../../../protocols/messaging/receipts.ts';
import { parseReply } from '../../../protocols/store/store.ts';
import { isUnsent, type SendTake } from '../../shared/states/agent-records.ts';
import { takenSchema } from '../../shared/states/commands.ts';
import { startOf } from '../calls/intake.ts';
import type { Definition } from '../definition/definition.ts';
import type { CallCopy, WakeAnswer, WakeReply } from './requests.ts';

/** A copy's message travels twice, so a larger one than this would cost more than it saves. */
const maxInputBytes = 8_192;
/** A host drops a copy that it could not send within this time, so that its sender is not left in doubt. Milliseconds. */
const keptMs = 50;
/** A call that follows its copy later than this is started again, because the run may be gone. Milliseconds. */
const trustedMs = 1_000;

/** Returns undefined unless the call is one of these actions, and its key alone identifies its run. */
export function copyOf(call: Outgoing, actions: readonly string[] | undefined, clock: Clock): CallCopy | undefined {
  const { idempotencyKey: key, message, subject, hasBegun, cause, dependent, chain, trace } = call;
  const method = calledMethod(call);
  // The host asks an alarm whether its call is still wanted, and gives a message with a ticket another key.
  const isDirect = call.callerAgent === undefined && !call.isForwarded && readTicket(key) === undefined;
  if (key === undefined || !isDirect || !actions?.includes(method) || inputOf(message) === undefined) return undefined;
  const sentAt = Math.floor(clock.wallNow());
  const copy = { method, key, message, subject, hasBegun, cause, trace: trace?.traceparent, sentAt };
  return { ...copy, isAwaited: method === call.method, ...(dependent && { dependent }), ...(chain && { chain }) };
}

function inputOf(message: unknown): Uint8Array | undefined {
  const encode = (): Uint8Array => encodeLarge('The message of a durable call', message, maxInputBytes);
  return attempt(encode, 'PAYLOAD_TOO_LARGE', 'UNSUPPORTED_VALUE');
}

/** A copy on the host that was asked to wake its agent. */
export class FirstCall {
  readonly #clock: Clock;
  readonly #copy: CallCopy;
  readonly #beganAt: number;
  #phase: 'kept' | 'dropped' | 'sent' | 'stored' = 'kept';

  constructor(clock: Clock, copy: CallCopy) {
    this.#clock = clock;
    this.#copy = copy;
    this.#beganAt = clock.now();
  }

  /** Resolves with the answer of the wake, and with what has become of the copy. */
  async replyTo(wake: Promise<WakeAnswer>): Promise<WakeReply> {
    // An error in the place of a reply would leave the sender in doubt.
    const waking = wake.catch((error: unknown): WakeAnswer => ({ is: 'refused', why: messageOf(error) }));
    const early = await within(this.#clock, keptMs, waking);
    if (this.#phase === 'kept') this.#phase = 'dropped';
    const answer = this.#phase === 'dropped' ? (early ?? { is: 'waking' as const }) : await waking;
    return { ...answer, call: this.#phase };
  }

  /** Sends the command that takes the record. The copy goes along at most once. */
  async sendTake(definition: Definition, ...[take, record, options]: Parameters<SendTake>): ReturnType<SendTake> {
    const { id: agent, attempt, store } = record;
    const { method, key, message, subject, hasBegun, trace, sentAt, isAwaited = false } = this.#copy;
    const input = inputOf(message);
    if (input === undefined || !this.#maySend(definition, record)) return store.client.submit(take, options);
    const run = { id: runIdOf(agent, method, key), workflow: `${definition.name}.${method}`, input, trace, subject };
    const isKeyless = isGeneratedKey(key);
    const call = {
      ...this.#copy,
      isKeyless,
      isAwaited,
      hasBegun: hasBegun && subject !== undefined,
      beganAt: this.#beganAt,
    };
    const start = startOf(definition, { id: agent, token: attempt, store }, { ...run, call });
    const command = { ...take, call: { start, sentAt } };
    this.#phase = 'sent';
    const answer = await store.client.submit(command, options).catch((error: unknown) => {
      if (isUnsent(error)) this.#phase = 'dropped';
      throw error;
    });
    const started = answer.ok ? parseReply(takenSchema, answer.value).started : undefined;
    this.#phase = started === undefined ? 'dropped' : 'stored';
    const until = store.clock.now() + trustedMs;
    // Somebody who knows the key could delete the run after its end, and mean a new one with the next call.
    const mayBegin = isKeyless && isAwaited;
    if (started?.claimed !== undefined) record.firstRun = { ...run, claimed: started.claimed, until, mayBegin };
    // The validators may have refused only the call, and the agent must wake to say so.
    return answer.ok || answer.code === 'CONFLICT' ? answer : store.client.submit(take, options);
  }

  #maySend({ firstCalls }: Definition, { store }: Parameters<SendTake>[1]): boolean {
    return (
      this.#phase === 'kept' &&
      firstCalls.includes(this.#copy.method) &&
      store.client.hasQuorum() &&
      // This admits the call too, which is not refused once its copy is stored.
      store.load?.retryAfterMs(0) === undefined &&
      store.load?.tryBegin() !== false
    );
  }
}

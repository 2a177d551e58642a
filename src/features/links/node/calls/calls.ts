/**
 * Calls the agents of peers. The router makes single attempts here, so breakers, limits and traces apply as usual. A
 * reference of `agents.get` also waits for the link, and repeats a durable call under its key.
 */
import type { LinkedCall } from '../../../../agents/durable/linked-agents.ts';
import {
  calledMethod,
  isGeneratedKey,
  isRunOf,
  peerKeyOf,
  runIdOf,
  startSuffix,
} from '../../../../base/access/owned-ids.ts';
import { outOfTurn, type Place } from '../../../../base/call-order.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import type { Backoff } from '../../../../base/runtime/backoff.ts';
import { delay, every } from '../../../../base/runtime/clock.ts';
import { Deadline, firstOf } from '../../../../base/runtime/waiting.ts';
import type { AgentId } from '../../../../base/value.ts';
import type { CallOptions } from '../../../../protocols/messaging/call-options.ts';
import { noAnswer, notDelivered, unknownOutcome } from '../../../../protocols/messaging/outcome.ts';
import {
  checkAgentId,
  checkMessageOptions,
  isCancelled,
  linkCancellation,
  type Outgoing,
  placeIn,
} from '../../../../protocols/messaging/outgoing.ts';
import { heldUp } from '../../../../work/workflows/handles/delays.ts';
import { inRun, type PlaceInRun } from '../../../../work/workflows/run/tenure.ts';
import { peerInWords } from './errors.ts';
import { type Asked, mayPass, type Peers } from './peers.ts';
import { resultReply } from './requests.ts';

/** A waiting step checks this often whether it is still wanted. Milliseconds. */
const lookMs = 1_000;
/** The peer's timeout is up to this much shorter than the caller's, so its error arrives in time. Milliseconds. */
const replyMs = 1_000;
/** The longest `timeoutMs` that an operation takes. */
const dayMs = 24 * 3_600_000;

type Step = NonNullable<PlaceInRun['step']>;

/** Returns the id under which a peer stores a call of this mesh. */
export const linkedRunId = ({ links }: Peers, agent: AgentId, method: string, key: string): string =>
  runIdOf(agent, method, peerKeyOf(links.site ?? hubName, key));

function linkDown(link: string, agent: AgentId): QuorateError {
  const text = `The message to agent ${agent} was not delivered: there is no connection to ${peerInWords(link)}. Sending again is safe. In an action, send and flow.call wait for the link.`;
  return new QuorateError('NOT_DELIVERED', text, { agent, link, reason: 'unreachable' });
}

function askedBy(peers: Peers, outgoing: Outgoing, leftMs: number): Asked {
  const { agent, method, message, idempotencyKey: key, subject, isForClient, dependent, place } = outgoing;
  const timeoutMs = Math.min(dayMs, Math.ceil(leftMs - Math.min(replyMs, leftMs / 10)));
  return {
    name: 'agents call',
    input: { agent, method, message, noMessage: message === undefined, key, timeoutMs },
    user: peers.userOf(subject),
    isForClient,
    ...(place?.previous !== undefined && { after: place.previous.name }),
    step: dependent && { home: dependent.home, run: dependent.run, token: dependent.token, call: dependent.call },
  };
}

/** Waits for `ms`, or until the calls before this one have ended, which may be what it was refused for. */
async function pauseInPlace({ clock }: Peers, place: Place | undefined, ms: number, over: AbortSignal): Promise<void> {
  if (place?.isFirst !== false) return void (await delay(clock, ms, over));
  using deadline = new Deadline(clock, ms);
  await place.until('isFirst', firstOf(deadline.signal, over));
}

/** Sends a call when the one before it is on its way, and again if the peer has not taken that one first. */
async function sendInTurn(peers: Peers, peer: string, outgoing: Outgoing, over: AbortSignal): Promise<unknown> {
  const { agent, place, beganAt, deadlineAt } = outgoing;
  const options = { signal: over, timeoutMs: Number.POSITIVE_INFINITY };
  for (let backoff: Backoff | undefined; ; await pauseInPlace(peers, place, backoff.next(), over)) {
    while (place?.isDue === false && !over.aborted) await place.until('isDue', over);
    const leftMs = deadlineAt - peers.clock.now();
    if (isCancelled(outgoing)) throw notDelivered(agent, 'cancelled');
    if (over.aborted || leftMs <= 0) throw noAnswer(agent, false, deadlineAt - beganAt);
    place?.onSent();
    try {
      return (await peers.run(peer, askedBy(peers, outgoing, leftMs), resultReply, options)).result;
    } catch (error) {
      place?.onReturned();
      if (!isQuorateError(error, 'NOT_DELIVERED') || error.data['reason'] !== outOfTurn) throw error;
    }
    backoff ??= peers.backoff();
  }
}

/** Sends a call once. */
export async function attemptCall(peers: Peers, peer: string, outgoing: Outgoing): Promise<unknown> {
  const { agent, method, idempotencyKey: key, beganAt, deadlineAt } = outgoing;
  checkAgentId(agent);
  const hasMoved = (): boolean => peers.peerNow(agent, peer) !== peer;
  await peers.whenDialled(peer, outgoing.signal, { latest: deadlineAt, isMoot: hasMoved });
  if (hasMoved()) return attemptCall(peers, peers.peerNow(agent, peer), outgoing);
  if (isCancelled(outgoing)) throw notDelivered(agent, 'cancelled');
  if (peers.isAway(peer)) throw linkDown(peer, agent);
  const leftMs = deadlineAt - peers.clock.now();
  if (leftMs <= 0) throw noAnswer(agent, false, deadlineAt - beganAt);
  using over = new Deadline(peers.clock, leftMs, () => {
    const { message, data } = noAnswer(agent, true, deadlineAt - beganAt);
    return new QuorateError('UNKNOWN_OUTCOME', message, { ...data, link: peer, isSilent: true });
  });
  const unlink = linkCancellation(outgoing.signal, outgoing.scope, () =>
    over.abort(unknownOutcome(agent, 'cancelled')),
  );
  try {
    const result = await sendInTurn(peers, peer, outgoing, over.signal);
    const called = calledMethod(outgoing);
    if (called === method) return result;
    // The caller will read or cancel this run, so the peer must not choose it.
    if (key !== undefined) return linkedRunId(peers, agent, called, key);
    if (isRunOf(result, agent, called)) return result;
    throw unknownOutcome(agent, 'reply-lost');
  } finally {
    unlink?.();
  }
}

/** Returns true if an attempt has failed on its way, and not because the agent is slow or the caller has given up. */
function isInterrupted(error: unknown): error is QuorateError {
  if (!mayPass(error) || error.data['reason'] === 'cancelled') return false;
  return error.code !== 'UNKNOWN_OUTCOME' || error.data['reason'] !== 'deadline' || error.data['isSilent'] === true;
}

/**
 * Sends a call until it is answered, or its time is up. In a step, the time in which the agent is out of reach does not
 * count. A query never waits for the link, and is never sent twice.
 */
export async function callPatiently(
  peers: Peers,
  first: string,
  call: LinkedCall,
  defaultMs: number,
): Promise<unknown> {
  const { agent, options, facts } = call;
  checkMessageOptions('call', options);
  const { method = '', idempotencyKey: key = '', signal, timeoutMs = facts?.timeoutMs ?? defaultMs } = options;
  const isDurable = method.endsWith(startSuffix) || facts?.actions?.includes(method);
  const { clock } = peers;
  const mayWait = options.timeoutMs === undefined && (isDurable ?? !isGeneratedKey(key));
  const step = mayWait ? inRun.getStore()?.step : undefined;
  const endAt = step === undefined ? clock.now() + timeoutMs : Number.POSITIVE_INFINITY;
  const rest = (): CallOptions => ({ ...options, timeoutMs: Math.max(1, Math.min(timeoutMs, endAt - clock.now())) });
  const backoff = peers.backoff();
  let unknown: QuorateError | undefined;
  for (let obstacle: QuorateError | undefined; ;) {
    const peer = peers.peerNow(agent, first);
    const isPatient = isDurable === true || step !== undefined || unknown !== undefined;
    if (obstacle !== undefined || (isPatient && peers.isAway(peer))) {
      using deadline = new Deadline(clock, endAt - clock.now());
      const over = firstOf(deadline.signal, signal);
      const isAway = isPatient && peers.isAway(peer);
      const why = isAway ? `There is no connection to ${peerInWords(peer)}.` : `${obstacle?.message}`;
      using _holding = step && holdUp(peers, step, `Agent '${agent}' is not ready. ${why}`, deadline);
      await (isAway ? peers.whenBack(peer, over, agent) : pauseInPlace(peers, placeIn(options), backoff.next(), over));
      if (step !== undefined) deadline.signal.throwIfAborted();
      if (deadline.signal.aborted) throw unknown ?? obstacle ?? linkDown(peer, agent);
    }
    try {
      // The lost call may have run, so only an action may be resent. `NAME.start` fails for any other.
      if (unknown !== undefined && isDurable === undefined)
        await call.send({ ...rest(), method: method + startSuffix });
      return await call.send(rest());
    } catch (error) {
      if (isQuorateError(error, 'HANDLER_FAILED')) throw error;
      // An earlier unknown outcome takes precedence over this error, because that attempt may have run.
      if (!isInterrupted(error) || !peers.links.has(peer)) throw unknown ?? error;
      const isLost = error.code === 'UNKNOWN_OUTCOME';
      if (isLost ? isDurable === false : !isPatient && error.code !== 'RATE_LIMITED') throw error;
      if (isLost) unknown ??= error;
      obstacle = error;
    }
  }
}

/** Lets the status of a run say what its step waits for. Aborts `over` when the step is no longer wanted here. */
function holdUp({ clock }: Peers, step: Step, why: string, over: AbortController): Disposable {
  const stop = every(clock, lookMs, () => {
    try {
      step.holdUp(new QuorateError('NOT_DELIVERED', why, { reason: heldUp }));
    } catch (error) {
      over.abort(error);
    }
  });
  return { [Symbol.dispose]: stop };
}

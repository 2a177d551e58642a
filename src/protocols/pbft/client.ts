/**
 * The client side of the protocol, pure like the replica: `stepClient(state, input, now) → effects`.
 *
 * Intuition: commands submitted while others are in flight are bundled into one request. A result counts once
 * f + 1 validators report it, since one of them is honest. A request goes to the primary first. If it is unanswered,
 * it goes to all validators, so that they detect a primary that ignores it. Occasionally a request also goes to one
 * backup from the start, so that a primary that is merely slow is detected too (adaptive-timeout.ts).
 *
 * Invariants:
 * - A request number is never reused for different content, nor by a later process (client-numbers.ts).
 * - At most a session window of requests is in flight.
 * - Commands are sent in the order of their submission, except that urgent ones overtake those that have to wait.
 * - No new request is sent while fewer than a quorum of validators are reachable, so its commands have not run.
 * - A command abandoned at its deadline is acknowledged, so it cannot run after the next request.
 *   Its outcome is reported as unknown.
 */

import { sameBytes } from '../../base/encoding/byte-fields.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import type { ClientEffect, ClientInput } from './client-contract.ts';
import {
  agreed,
  bytesInFlight,
  type ClientState,
  type ClientTurn,
  complete,
  isQuorumInReach,
  likelyPrimary,
  type Outstanding,
  type OutstandingRead,
  type Queued,
  retryTimeoutOf,
  silentSince,
  vouched,
  type Waiting,
} from './client-state.ts';
import type { Now } from './effects.ts';
import { decodeOutcome, type Outcome, requestBody, requestBytes } from './encoding.ts';
import { quorumOf, weakQuorumOf } from './group.ts';
import {
  bodyBytes,
  emptyStatus,
  isUnsigned,
  type Operation,
  type ReadReply,
  type Reply,
  type Request,
} from './messages.ts';
import { keepSessionMs } from './sessions.ts';
import { type Anchor, follow, guideToAsk, latestOf, shortened } from './succession.ts';
import type { Accepted } from './validate.ts';

export function stepClient(state: ClientState, input: ClientInput, now: Now): ClientEffect[] {
  const turn: ClientTurn = { state, now: now.monotonicMs, wallNow: now.wallMs, effects: [] };
  handle(turn, input);
  if (state.walk !== undefined) askForPage(turn);
  expire(turn);
  expireReads(turn);
  sendQueued(turn);
  setAlarm(turn);
  return turn.effects;
}

function handle(turn: ClientTurn, input: ClientInput): void {
  const { state } = turn;
  switch (input.type) {
    case 'submit':
      enqueue(turn, input, input.command);
      if (input.isUrgent === true) state.urgent.add(input.id);
      break;
    case 'reconfigure':
      enqueue(turn, input, { kind: 'reconfigure', validators: input.validators, f: input.f });
      break;
    case 'read':
      startRead(turn, input);
      break;
    case 'forget':
      state.queue = state.queue.filter(({ id }) => id !== input.id);
      break;
    case 'together':
      for (const one of input.inputs) handle(turn, one);
      break;
    case 'message':
      onMessage(turn, input.accepted);
      break;
    case 'anchor':
      adopt(turn, input.anchor);
      break;
    case 'link':
      if (input.isOpen) state.unreachable.delete(input.peer);
      else state.unreachable.add(input.peer);
      break;
    case 'wake':
      break;
  }
}

function enqueue(
  turn: ClientTurn,
  { id, timeoutMs }: { readonly id: number; readonly timeoutMs?: number },
  operation: Queued['operation'],
): void {
  const { state, now } = turn;
  if (state.queue.length >= state.options.maxQueued) {
    complete(turn, id, { kind: 'overloaded' });
    return;
  }
  state.queue.push({ id, operation, since: now, deadline: now + (timeoutMs ?? state.options.deadlineMs) });
}

// Sending.

function sendQueued(turn: ClientTurn): void {
  const { state } = turn;
  if (state.queue.length === 0) {
    if (state.urgent.size > 0) state.urgent.clear();
    return;
  }
  if (!isQuorumInReach(state)) {
    // The query also reopens channels to validators that are reachable again.
    askValidators(turn);
    return;
  }
  if (mayHaveExpired(turn)) loseSession(turn);
  if (state.session === undefined) {
    state.opening ??= issue(turn, { session: 0, number: state.incarnation, acknowledged: 0 }, { kind: 'open' }, []);
    return;
  }
  while (state.queue.length > 0 && state.outstanding.size < state.options.maxOutstanding && hasNumber(state)) {
    const room = state.window.bytes - bytesInFlight(state);
    if (room <= 0) break;
    sendNext(turn, state.session, state.queue, room);
  }
  if (state.urgent.size > 0) sendUrgent(turn, state.session);
}

/** A request in a session that the validators have closed would have an unknown outcome. */
function mayHaveExpired({ state, wallNow }: ClientTurn): boolean {
  const isIdle = state.session !== undefined && state.outstanding.size === 0;
  return isIdle && Math.abs(wallNow - state.answeredOn) >= keepSessionMs / 2;
}

/** Sends the urgent commands that are left in the queue, however much is in flight. */
function sendUrgent(turn: ClientTurn, session: number): void {
  const { state } = turn;
  const urgent = state.queue.filter(({ id }) => state.urgent.has(id));
  const others = state.queue.filter(({ id }) => !state.urgent.has(id));
  while (urgent.length > 0 && hasNumber(state)) sendNext(turn, session, urgent, Number.POSITIVE_INFINITY);
  // Any that are left take the next free number.
  state.queue = [...urgent, ...others];
  state.urgent.clear();
}

/** Returns true if another request fits in the session window, which starts at the oldest request. */
function hasNumber({ outstanding, nextNumber, context }: ClientState): boolean {
  const oldest = outstanding.keys().next().value ?? nextNumber;
  return nextNumber < oldest + context.parameters.sessionWindow;
}

function sendNext(turn: ClientTurn, session: number, queue: Queued[], room: number): void {
  const { state } = turn;
  const { maxCommands, maxRequestBytes } = state.context.parameters;
  const { operation, taken } = bundle(queue, maxCommands, Math.min(room, maxRequestBytes));
  const number = state.nextNumber++;
  const oldest = state.outstanding.keys().next().value ?? number;
  state.outstanding.set(number, issue(turn, { session, number, acknowledged: oldest - 1 }, operation, taken));
}

/** Dequeues as many commands as fit in one request, and at least one. A reconfiguration vote is sent alone. */
function bundle(queue: Queued[], maxCommands: number, maxBytes: number): { operation: Operation; taken: Queued[] } {
  const first = (queue[0] as Queued).operation;
  if (!(first instanceof Uint8Array)) return { operation: first, taken: queue.splice(0, 1) };
  const commands: Uint8Array[] = [];
  let bytes = 256;
  for (const { operation } of queue) {
    if (!(operation instanceof Uint8Array)) break;
    bytes += operation.length + 8;
    if (commands.length > 0 && (commands.length >= maxCommands || bytes > maxBytes)) break;
    commands.push(operation);
  }
  return { operation: { kind: 'commands', commands }, taken: queue.splice(0, commands.length) };
}

type RequestHeader = Pick<Request, 'session' | 'number' | 'acknowledged'>;

function makeRequest(state: ClientState, header: RequestHeader, operation: Operation, isSigned: boolean): Request {
  const { self: client, context } = state;
  const { session, number, acknowledged } = header;
  const body = requestBody({ client, session, number, acknowledged, operation });
  const signature = isSigned ? state.sign(bodyBytes(context.groupId, 'request', body)) : context.groupId;
  const bytes = requestBytes(body, signature);
  return { type: 'request', client, session, number, acknowledged, operation, signature, bytes };
}

function issue(
  turn: ClientTurn,
  header: RequestHeader,
  operation: Operation,
  waiting: readonly Waiting[],
): Outstanding {
  const { state, now } = turn;
  const request = makeRequest(state, header, operation, !state.isInvited);
  turn.effects.push({ type: 'send', to: recipientsOf(turn, request), message: request });
  const deadline = firstDeadline(waiting);
  const inFlight = bytesInFlight(state) + request.bytes.length;
  return {
    request,
    waiting: [...waiting],
    deadline,
    sentAt: now,
    inFlight,
    replies: new Map(),
    retryAt: now + retryTimeoutOf(state, state.options.retryMs, deadline - now) + sendingMs(state, request, inFlight),
    retries: 0,
  };
}

/** Requests of more bytes than this go only to the primary at first. */
const maxShownBytes = 4 << 10;

/** A shown request travels three times. So a slow group gets one only in the time of this many answers. */
const answersPerShowing = 4;

/** Returns how much later a large request is retried, because its copies would fill a slow link. */
function sendingMs({ window, options }: ClientState, { bytes }: Request, inFlight: number): number {
  return bytes.length > maxShownBytes ? Math.min(window.msFor(inFlight), options.maxRetryMs) : 0;
}

/**
 * Returns the first recipients of a request: usually the primary alone. After a retry, all validators get it and
 * forward it. Occasionally one backup gets it too, and measures how long the primary takes.
 */
function recipientsOf({ state, now }: ClientTurn, { number, bytes, operation }: Request): readonly NodeId[] {
  const { validators, f } = state.group;
  const primary = likelyPrimary(state);
  if (bytes.length > maxShownBytes) return [primary];
  if (state.stumbled) return validators;
  // An `open` that is too low is not ordered, so only its recipients refuse it, and f + 1 must.
  if (operation.kind === 'open' && f > 0) return validators;
  const others = validators.filter((id) => id !== primary);
  const backup = others[number % others.length];
  // Where a primary may lie, its own slowness must not make it less watched.
  const showMs = Math.max(state.options.showMs, f === 0 ? answersPerShowing * state.usualMs : 0);
  if (backup === undefined || now - state.shownAt < showMs) return [primary];
  state.shownAt = now;
  return [primary, backup];
}

const firstDeadline = (waiting: readonly (Waiting | undefined)[]): number =>
  waiting.reduce((first, one) => Math.min(first, one?.deadline ?? first), Number.POSITIVE_INFINITY);

// Receiving.

function onMessage(turn: ClientTurn, accepted: Accepted): void {
  const { from, message } = accepted;
  const { state, now } = turn;
  if (message.type === 'catchUp' && follow(state, message, accepted, now)) useLatest(turn);
  const isForUs = message.type === 'reply' || message.type === 'readReply' || message.type === 'status';
  if (!isForUs) return;
  if (message.epoch > state.group.epoch && now - state.askedOneAt >= state.options.retryMs) {
    state.askedOneAt = now;
    askForGroup(turn, [from]);
  }
  if (!state.group.validators.includes(from)) return;
  state.heardAt.set(from, now);
  if (message.type !== 'readReply' && message.epoch === state.group.epoch) state.views.set(from, message.view);
  if (message.type === 'reply') onReply(turn, from, message);
  else if (message.type === 'readReply') onReadReply(turn, from, message);
}

function onReply(turn: ClientTurn, from: NodeId, reply: Reply): void {
  const { state } = turn;
  if (reply.client !== state.self) return;
  if (reply.number === 0) {
    const { group, context } = state;
    state.isInvited ||= group.f === 0 && reply.epoch === group.epoch && sameBytes(reply.result, context.groupId);
    return;
  }
  const opening = reply.session === 0 ? state.opening : undefined;
  if (opening !== undefined && reply.number > opening.request.number) state.taken.set(from, reply.number);
  const entry = opening ?? (reply.session === state.session ? state.outstanding.get(reply.number) : undefined);
  if (entry === undefined || entry.request.number !== reply.number) return;
  if (!agreed(entry.replies, from, reply.result, weakQuorumOf(state.group))) return;
  const outcome = decodeOutcome(reply.result);
  if (outcome === undefined) return;
  notePace(turn, entry);
  state.answeredOn = turn.wallNow;
  if (opening === undefined) finish(turn, entry, outcome);
  else onOpened(turn, outcome);
}

function notePace({ state, now }: ClientTurn, { sentAt, inFlight, retries }: Outstanding): void {
  const tookMs = now - sentAt;
  state.window.onAnswer(inFlight, tookMs);
  state.usualMs = state.usualMs === 0 ? tookMs : 0.8 * state.usualMs + 0.2 * tookMs;
  state.stumbled = retries > 0;
}

function onOpened(turn: ClientTurn, outcome: Outcome): void {
  const { state } = turn;
  state.opening = undefined;
  if (outcome.kind === 'opened') state.session = outcome.session;
  else {
    // The reports of what is taken may be lost, so the steps grow. If they doubled, a few dozen restarts would use up
    // all numbers.
    state.refusals++;
    const taken = Math.max(state.incarnation, vouched(state.group, state.taken));
    state.incarnation = taken + state.refusals * state.numbers.stride;
  }
}

function finish(turn: ClientTurn, entry: Outstanding, outcome: Outcome): void {
  const { state } = turn;
  state.outstanding.delete(entry.request.number);
  const { operation } = entry.request;
  const postponed: Queued[] = [];
  entry.waiting.forEach((waiting, index) => {
    if (waiting === undefined) return;
    const { id } = waiting;
    if (outcome.kind === 'done') {
      const result = outcome.results[index];
      const command = operation.kind === 'commands' ? operation.commands[index] : undefined;
      if (result?.ok === false && result.reason === 'postponed' && command !== undefined) {
        postponed.push({ ...waiting, operation: command });
      } else complete(turn, id, result === undefined ? { kind: 'forgotten' } : { kind: 'result', result });
    } else if (outcome.kind === 'voted' || outcome.kind === 'refused' || outcome.kind === 'early')
      complete(turn, id, outcome);
    else complete(turn, id, { kind: 'forgotten' });
  });
  state.queue.unshift(...postponed);
  // This client never acknowledges a request that it waits for, so another process has used the session.
  if (outcome.kind === 'no-session' || outcome.kind === 'acknowledged') loseSession(turn);
}

/** Handles the loss of this client's session. It is unknown whether the requests in flight ran before that. */
function loseSession(turn: ClientTurn): void {
  const { state } = turn;
  for (const { waiting } of state.outstanding.values()) {
    for (const one of waiting) if (one !== undefined) complete(turn, one.id, { kind: 'forgotten' });
  }
  state.outstanding.clear();
  state.session = undefined;
  state.refusals = 0;
  state.incarnation += state.numbers.stride;
}

// Time.

function expire(turn: ClientTurn): void {
  const { state, now } = turn;
  for (const [number, entry] of state.outstanding) {
    if (now >= entry.deadline) giveUp(turn, entry);
    if (entry.deadline === Number.POSITIVE_INFINITY) state.outstanding.delete(number);
    else if (now >= entry.retryAt) retry(turn, entry);
  }
  const opening = awaitedOpening(state);
  if (opening !== undefined && now >= opening.retryAt) retry(turn, opening);
  const late = state.queue.filter(({ deadline }) => now >= deadline);
  if (late.length === 0) return;
  state.queue = state.queue.filter(({ deadline }) => now < deadline);
  for (const { id, since } of late) complete(turn, id, { kind: 'unsent', silent: silentSince(turn, since) });
}

/** Returns the request that opens a session, if a command waits for it. Otherwise that request is not repeated. */
const awaitedOpening = ({ opening, queue }: ClientState): Outstanding | undefined =>
  queue.length > 0 ? opening : undefined;

/** Reports an unknown outcome for the commands that timed out. Other commands of the request keep waiting. */
function giveUp(turn: ClientTurn, entry: Outstanding): void {
  const silent = silentSince(turn, entry.sentAt);
  turn.state.window.onTimeout();
  entry.waiting.forEach((waiting, index) => {
    if (waiting === undefined || turn.now < waiting.deadline) return;
    entry.waiting[index] = undefined;
    complete(turn, waiting.id, { kind: 'unknown', silent });
  });
  entry.deadline = firstDeadline(entry.waiting);
}

function retry(turn: ClientTurn, entry: Outstanding): void {
  const { state, now } = turn;
  const { request } = entry;
  // The validators may have come to need signatures.
  if (isUnsigned(request, state.context)) entry.request = makeRequest(state, request, request.operation, true);
  turn.effects.push({ type: 'send', to: state.group.validators, message: entry.request });
  // The validators may have changed. Any validator answers this query at once.
  askValidators(turn);
  entry.retries = Math.min(entry.retries + 1, 2);
  const copiesMs = sendingMs(state, request, entry.inFlight * state.group.validators.length);
  entry.retryAt = now + backoffDelay(entry.retries, retryTimeoutOf(state, state.options.retryMs)) + copiesMs;
}

function setAlarm(turn: ClientTurn): void {
  const { state } = turn;
  let at = awaitedOpening(state)?.retryAt ?? Number.POSITIVE_INFINITY;
  for (const entry of state.outstanding.values()) at = Math.min(at, entry.retryAt, entry.deadline);
  for (const read of state.reads.values()) at = Math.min(at, read.dueAt);
  for (const queued of state.queue) at = Math.min(at, queued.deadline);
  if (state.queue.length > 0 && !isQuorumInReach(state)) at = Math.min(at, state.askedAllAt + state.options.retryMs);
  if (state.walk !== undefined) at = Math.min(at, state.walk.askAt);
  if (at !== Number.POSITIVE_INFINITY) turn.effects.push({ type: 'wake', atMs: at });
}

// Other validators.

function askValidators(turn: ClientTurn): void {
  const { state, now } = turn;
  if (now < state.askedAllAt + state.options.retryMs) return;
  state.askedAllAt = now;
  askForGroup(turn, state.group.validators);
}

/**
 * Requests the proofs that lead to the current validators, as a lagging replica would. A validator that has no such
 * proof replies with its status.
 */
function askForGroup({ state, effects }: ClientTurn, whom: readonly NodeId[]): void {
  if (state.walk === undefined) effects.push({ type: 'send', to: whom, message: emptyStatus(state.group.epoch) });
}

function askForPage(turn: ClientTurn): void {
  const { state, now, effects } = turn;
  const guide = guideToAsk(state, now);
  if (guide === undefined) return;
  effects.push({ type: 'send', to: [guide], message: emptyStatus(latestOf(state.context.succession).epoch) });
  if (state.walk === undefined) useLatest(turn);
}

function adopt(turn: ClientTurn, { signers, proof }: Anchor): void {
  const { state } = turn;
  if (proof.head.group.epoch <= latestOf(state.context.succession).epoch) return;
  state.context.succession = { base: signers, proofs: [proof] };
  state.walk = undefined;
  useLatest(turn);
}

/** Turns to the latest validators that are known. */
function useLatest(turn: ClientTurn): void {
  const { state } = turn;
  const { context } = state;
  const latest = latestOf(context.succession);
  if (latest.epoch <= state.group.epoch) return;
  // Old proofs are of use only as a whole chain from the founders.
  if (context.succession.base.epoch > 0) context.succession = shortened(context.succession);
  for (const id of state.group.validators.filter((one) => !latest.validators.includes(one))) {
    state.heardAt.delete(id);
    state.taken.delete(id);
    state.unreachable.delete(id);
  }
  state.group = latest;
  state.isInvited = false;
  state.views.clear();
  for (const entry of state.outstanding.values()) entry.replies.clear();
  state.opening?.replies.clear();
  restartReads(turn);
}

/** A read goes to all validators at once, and is ordered if no quorum agrees. The proof is in reads.ts. */
function startRead(turn: ClientTurn, input: Extract<ClientInput, { type: 'read' }>): void {
  const { state, now } = turn;
  const { id, query, ordered } = input;
  if (state.reads.size >= state.options.maxQueued) {
    complete(turn, id, { kind: 'overloaded' });
    return;
  }
  const number = state.nextRead++;
  const deadline = now + (input.timeoutMs ?? state.options.deadlineMs);
  const read: OutstandingRead = { number, id, query, ordered, replies: new Map(), since: now, deadline, dueAt: now };
  state.reads.set(number, read);
  ask(turn, read);
}

function ask({ state, now, effects }: ClientTurn, read: OutstandingRead): void {
  const { number, query, ordered, since, deadline } = read;
  const { readTimeoutMs, retryMs } = state.options;
  // A read that cannot be ordered is repeated, at intervals that double.
  const shortestMs = ordered === undefined ? Math.max(retryMs, now - since) : readTimeoutMs;
  read.dueAt = Math.min(deadline, now + retryTimeoutOf(state, shortestMs, deadline - now));
  effects.push({ type: 'send', to: state.group.validators, message: { type: 'read', number, query } });
}

/** Puts the open reads to the validators of a new epoch. Answers of different epochs never add up to a quorum. */
function restartReads(turn: ClientTurn): void {
  for (const read of turn.state.reads.values()) {
    const { dueAt } = read;
    read.replies.clear();
    ask(turn, read);
    // New validators may not answer yet. If each change put off the next try, a series of them would starve the read.
    read.dueAt = dueAt;
  }
}

function onReadReply(turn: ClientTurn, from: NodeId, { number, epoch, result }: ReadReply): void {
  const { state } = turn;
  const read = state.reads.get(number);
  // A replica in an earlier epoch lacks writes. In a later epoch, the quorum is not the one that this client knows.
  if (read === undefined || epoch !== state.group.epoch) return;
  const needed = read.ordered === undefined ? weakQuorumOf(state.group) : quorumOf(state.group);
  if (!agreed(read.replies, from, result, needed)) return;
  state.reads.delete(number);
  complete(turn, read.id, { kind: 'result', result: { ok: true, value: result } });
}

/** Fails reads that have timed out. Orders or repeats those that found no quorum. */
function expireReads(turn: ClientTurn): void {
  const { state, now } = turn;
  for (const read of state.reads.values()) {
    const { number, id, since, deadline, dueAt, ordered } = read;
    if (now < dueAt) continue;
    if (now >= deadline) {
      state.reads.delete(number);
      complete(turn, id, { kind: 'unsent', silent: silentSince(turn, since) });
    } else if (ordered !== undefined) {
      state.reads.delete(number);
      state.queue.push({ id, operation: ordered, since, deadline });
    } else ask(turn, read);
  }
}

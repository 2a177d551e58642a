/**
 * Requests that wait to be ordered, scheduled fairly between clients.
 *
 * A batch takes requests round-robin, one per client per round, and limits each client's share of the bytes.
 * So a flooding client delays only itself, and does not inflate the batches of others. A client may send a replica a
 * session window of requests, plus one `open`, and one stray request (for a session unknown to this replica).
 *
 * Only the head of a client's queue counts toward the timeout, from the moment it became the head. So a long queue
 * cannot make a correct primary look slow (BFT-SMaRt 435333bb). Stray requests never count, since they are free to
 * invent.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { GroupParameters } from './group.ts';
import type { Request } from './messages.ts';
import { type ClientTable, type RequestStatus, requestStatus } from './sessions.ts';

interface PendingRequest {
  readonly request: Request;
  readonly since: number;
  /** True if a batch of the current view contains the request. */
  proposed: boolean;
  /** When this replica first forwarded the request to the primary of the view. */
  passedOnAt: number | undefined;
}

interface ClientQueue {
  readonly client: NodeId;
  readonly requests: Map<'open' | 'stray' | number, PendingRequest>;
  /** When the current head started waiting, on the monotonic clock. */
  headSince: number;
}

export interface Pending {
  /** In round-robin order. */
  readonly clients: Map<NodeId, ClientQueue>;
  count: number;
  bytes: number;
}

export interface PendingLimits {
  readonly maxPending: number;
  readonly maxPendingBytes: number;
}

export const createPending = (): Pending => ({ clients: new Map(), count: 0, bytes: 0 });

/** Adds a request. Returns false if it is a duplicate, if there is no room, or if it was already answered. */
export function admit(
  pending: Pending,
  request: Request,
  status: RequestStatus,
  limits: PendingLimits,
  now: number,
): boolean {
  if (status.kind === 'answered') return false;
  const key = keyOf(request, status);
  const queue = pending.clients.get(request.client);
  const known = queue?.requests.get(key);
  // The `open` of a later incarnation replaces an earlier one. Otherwise the first request is kept.
  if (known !== undefined && !(key === 'open' && request.number > known.request.number)) return false;
  if (known !== undefined) remove(pending, queue as ClientQueue, key);
  const full = pending.count >= limits.maxPending || pending.bytes + request.bytes.length > limits.maxPendingBytes;
  if (full) return false;
  const into = queue ?? { client: request.client, requests: new Map(), headSince: now };
  if (into.requests.size === 0) into.headSince = now;
  into.requests.set(key, { request, since: now, proposed: false, passedOnAt: undefined });
  pending.clients.set(request.client, into);
  pending.count++;
  pending.bytes += request.bytes.length;
  return true;
}

/**
 * Returns true if the client has `windows` session windows of requests pending, besides an `open` and a stray one.
 * The session table does not ensure this limit: a client can move its window by acknowledging requests that never ran.
 */
export function hasFilled(pending: Pending, client: NodeId, windows: number, limits: GroupParameters): boolean {
  return (pending.clients.get(client)?.requests.size ?? 0) >= windows * (limits.sessionWindow + 2);
}

function keyOf(request: Request, status: RequestStatus): 'open' | 'stray' | number {
  if (request.operation.kind === 'open') return 'open';
  return status.kind === 'unknown-session' ? 'stray' : request.number;
}

function remove(pending: Pending, queue: ClientQueue, key: 'open' | 'stray' | number): void {
  const entry = queue.requests.get(key);
  if (entry === undefined) return;
  queue.requests.delete(key);
  pending.count--;
  pending.bytes -= entry.request.bytes.length;
}

/** A client may fill one part in this many of a batch's bytes. Its first request is exempt. */
const clientShare = 4;

/** Takes the requests for the next batch, round-robin, until a limit is reached or `isFull` says so. */
export function takeRequests(
  pending: Pending,
  limits: GroupParameters,
  isFull?: (taken: Request) => boolean,
): Request[] {
  const queues: { client: NodeId; waiting: PendingRequest[]; bytes: number }[] = [];
  for (const [client, queue] of pending.clients) {
    const waiting = [...queue.requests.values()].filter((entry) => !entry.proposed);
    if (waiting.length > 0)
      queues.push({ client, waiting: waiting.sort((a, b) => a.request.number - b.request.number), bytes: 0 });
  }
  const taken: Request[] = [];
  let bytes = 16;
  for (let round = 0; ; round++) {
    let any = false;
    for (const queue of queues) {
      const { client } = queue;
      const entry = queue.waiting[round];
      if (entry === undefined) continue;
      const size = entry.request.bytes.length + 8;
      queue.bytes += size;
      if (round > 0 && queue.bytes > limits.maxBatchBytes / clientShare) continue;
      if (taken.length >= limits.maxBatchRequests || bytes + size > limits.maxBatchBytes) return taken;
      any = true;
      bytes += size;
      entry.proposed = true;
      taken.push(entry.request);
      moveToEnd(pending, client);
      if (isFull?.(entry.request) === true) return taken;
    }
    if (!any) return taken;
  }
}

function moveToEnd(pending: Pending, client: NodeId): void {
  const queue = pending.clients.get(client) as ClientQueue;
  pending.clients.delete(client);
  pending.clients.set(client, queue);
}

/** Marks the requests of a batch, so that they are not proposed again in the current view. */
export function markProposed(pending: Pending, requests: readonly Request[]): void {
  for (const request of requests) {
    const entry = entryOf(pending, request);
    if (entry !== undefined) entry.proposed = true;
  }
}

/**
 * Restarts the wait of a client's other requests if this batch holds much of its share. The primary may have held them
 * back for that reason, so the time until now does not show that it is slow.
 */
export function restartThrottledWaits(
  pending: Pending,
  batch: readonly Request[],
  limits: GroupParameters,
  now: number,
): void {
  const taken = new Map<NodeId, number>();
  for (const request of batch) {
    // Requests that ran already do not count: a primary can replay them at will.
    if (entryOf(pending, request) === undefined) continue;
    taken.set(request.client, (taken.get(request.client) ?? 0) + request.bytes.length);
  }
  for (const [client, bytes] of taken) {
    if (bytes * 2 < limits.maxBatchBytes / clientShare) continue;
    for (const entry of pending.clients.get(client)?.requests.values() ?? []) {
      if (entry.passedOnAt !== undefined) entry.passedOnAt = now;
    }
  }
}

/** Removes the requests that `executed` settled. Requests with equal session and number count as the same. */
export function removeExecuted(
  pending: Pending,
  executed: readonly Request[],
  sessions: ClientTable,
  parameters: GroupParameters,
  now: number,
): void {
  for (const request of executed) {
    const queue = pending.clients.get(request.client);
    if (queue !== undefined) pruneQueue(pending, queue, request, sessions, parameters, now);
  }
}

/** Removes every settled request. Used after state transfer, which may settle any of them. */
export function removeAllExecuted(
  pending: Pending,
  sessions: ClientTable,
  parameters: GroupParameters,
  now: number,
): void {
  for (const queue of pending.clients.values()) pruneQueue(pending, queue, undefined, sessions, parameters, now);
}

function pruneQueue(
  pending: Pending,
  queue: ClientQueue,
  executed: Request | undefined,
  sessions: ClientTable,
  parameters: GroupParameters,
  now: number,
): void {
  queue.headSince = now;
  for (const [key, entry] of queue.requests) {
    const { request } = entry;
    const status = requestStatus(sessions, request, parameters);
    const same = request.session === executed?.session && request.number === executed.number;
    if (same || status.kind === 'answered' || (status.kind === 'unknown-session' && key !== 'stray')) {
      remove(pending, queue, key);
    } else if (key === 'stray' && status.kind === 'fresh') {
      // A request of the previous session may still have this number.
      remove(pending, queue, request.number);
      queue.requests.delete(key);
      queue.requests.set(request.number, entry);
    }
  }
  if (queue.requests.size === 0) pending.clients.delete(queue.client);
}

export function removeWhere(pending: Pending, test: (request: Request) => boolean): void {
  for (const queue of pending.clients.values()) {
    for (const [key, { request }] of queue.requests) if (test(request)) remove(pending, queue, key);
    if (queue.requests.size === 0) pending.clients.delete(queue.client);
  }
}

/** How long a stray request is kept. Its client resends it for as long as it still wants it. */
const strayMs = 10_000;

/** Drops old stray requests. Backups do not forward them, so one that the primary never got would stay forever. */
export function expireStrays(pending: Pending, now: number): void {
  for (const queue of pending.clients.values()) {
    const stray = queue.requests.get('stray');
    if (stray !== undefined && !stray.proposed && now - stray.since >= strayMs) remove(pending, queue, 'stray');
    if (queue.requests.size === 0) pending.clients.delete(queue.client);
  }
}

/** Resets the queue for a new view: every request may be proposed again, and all timeouts restart. */
export function resetForNewView(pending: Pending, now: number): void {
  for (const queue of pending.clients.values()) {
    queue.headSince = now;
    for (const entry of queue.requests.values()) {
      entry.proposed = false;
      entry.passedOnAt = undefined;
    }
  }
}

/**
 * Returns true if a request that just arrived from its client should be forwarded at once. A large one waits for
 * `passOn`, because the primary probably has it.
 */
export function passOnNow(pending: Pending, request: Request, now: number): boolean {
  const entry = entryOf(pending, request);
  if (entry === undefined || entry.proposed || request.bytes.length > maxPassedOnNow) return false;
  entry.passedOnAt = now;
  return true;
}

/** Returns the longest time since one of these requests was forwarded, ignoring any that were already proposed. */
export function longestWait(pending: Pending, requests: readonly Request[], now: number): number | undefined {
  let longest: number | undefined;
  for (const request of requests) {
    const entry = entryOf(pending, request);
    if (entry === undefined || entry.proposed || entry.passedOnAt === undefined) continue;
    longest = Math.max(longest ?? 0, now - entry.passedOnAt);
  }
  return longest;
}

function entryOf(pending: Pending, { client, session, number, operation }: Request): PendingRequest | undefined {
  const entry = pending.clients.get(client)?.requests.get(operation.kind === 'open' ? 'open' : number);
  return entry?.request.session === session && entry.request.number === number ? entry : undefined;
}

/** Returns since when a client has been waiting for a proposal, and since when for votes; infinity if none has. */
export function waitingSince(pending: Pending): { readonly proposal: number; readonly votes: number } {
  let proposal = Number.POSITIVE_INFINITY;
  let votes = Number.POSITIVE_INFINITY;
  for (const { requests, headSince } of pending.clients.values()) {
    for (const [key, { proposed, since }] of requests) {
      if (key === 'stray') continue;
      if (proposed) votes = Math.min(votes, headSince);
      else proposal = Math.min(proposal, Math.max(headSince, since));
    }
  }
  return { proposal, votes };
}

/** The most bytes forwarded together. A larger request is forwarded alone. */
const maxPassedOnBytes = 128 << 10;
/** Requests up to this many bytes are forwarded at once, even though the primary may have them. */
const maxPassedOnNow = 4 << 10;

/**
 * Returns the requests to forward: each client's first unproposed request, or with `all`, each client's first request.
 * Requests that were never forwarded come first, so that large ones get their turn. Others wait until `afterMs` have
 * passed since they were first forwarded.
 */
export function passOn(pending: Pending, limit: number, now: number, all = false, afterMs = 0): Request[] {
  const first: PendingRequest[] = [];
  for (const queue of pending.clients.values()) {
    for (const [key, entry] of queue.requests) {
      if (key === 'stray' || (entry.proposed && !all)) continue;
      if (entry.passedOnAt === undefined || now - entry.passedOnAt >= afterMs) first.push(entry);
      break;
    }
  }
  const never = Number.NEGATIVE_INFINITY;
  first.sort((a, b) => (a.passedOnAt ?? never) - (b.passedOnAt ?? never));
  const chosen: Request[] = [];
  let bytes = 0;
  for (const entry of first.slice(0, limit)) {
    bytes += entry.request.bytes.length;
    if (chosen.length > 0 && bytes > maxPassedOnBytes) break;
    entry.passedOnAt ??= now;
    chosen.push(entry.request);
  }
  return chosen;
}

/**
 * Locks, semaphores, elections and claims, as one ordered state. A lock is a semaphore with one permit. An election is
 * a lock whose holder publishes a value. All claims on paths share one resource, and conflict if they overlap
 * (`path-conflicts.ts`).
 *
 * A lock lasts until an agreed time (a lease; Gray & Cheriton, SOSP 1989) and carries a number from the log (a fencing
 * token). A wait also lasts until an agreed time, which the waiter extends by repeating its request with the same id.
 * So dead waiters drop out of the queue.
 *
 * Invariants:
 * - Tokens strictly increase in the order in which locks are granted, across all names.
 * - The first waiter is served as soon as its permits are free, and nothing that conflicts with it is served earlier.
 *   After a restore, permits count as free only when the grace period is over (`grace.ts`).
 * - An id that has ended never waits or holds again, for as long as it is remembered.
 * - Only the node that asked for a lock can extend or release it. The lock of a run belongs to `noNode`, and has no end
 *   until the journal frees it.
 * - A restarted node loses its earlier locks as soon as it asks for a new one.
 */
import { maxPatterns } from '../../../../base/checks/path-patterns.ts';
import { byText } from '../../../../base/collections/sorted.ts';
import { type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import { type Answer, type Claimant, type Context, done, never, type RunCall } from '../../../store/declare.ts';
import {
  type AcquireCommand,
  type Ending,
  type LockCommand,
  type LockEvent,
  maxLeaderValueBytes,
  topicOf,
} from './commands.ts';
import { displaced, isWithheld, type Stage } from './grace.ts';
import { claimsName, joinedValue, maxClaimBytes, pathSetOf } from './path-set.ts';
import { type EndingOf, holderOf, LockQueries } from './queries.ts';
import { type Reason, refused, tooMany } from './refusals.ts';
import {
  encodeTaker,
  type LockEntry,
  type LockStore,
  type NodeUsage,
  newResource,
  type Resource,
  takerOf,
} from './store.ts';

/**
 * Claims on paths that one node has. More are refused with `LIMIT_EXCEEDED`.
 * @limit Coordination
 */
const maxPathClaimsPerNode = 512;
/**
 * Waiting claims of one node. More are refused with `LIMIT_EXCEEDED`.
 * @limit Coordination
 */
const maxPathWaitersPerNode = 64;
/** A command may compare a claim with all others, so these and the two above bound its time. Guesses. */
const maxPatternSizePerNode = 2_048;
const maxPatternSize = 131_072;

/** The longest lease of a former waiter until its node confirms it (`grant.renew`). The waiter may have died. */
export const unconfirmedLeaseMs = 5_000;

/** Work that one call could not finish. */
export type Continuation =
  | readonly [kind: 'promote', name: string]
  | readonly [kind: 'reopen', term: number, afterName?: string]
  /** Ends the locks of a node up to an epoch: all after a restart, and only waits and claims if it was lost. */
  | readonly [kind: 'restarted' | 'lost', node: NodeId, epoch: number, afterId: string];

/** What the rules need besides their rows. */
export interface LockHost {
  readonly unconfirmedLeaseMs: number;
  /** About the most locks that one call ends or promotes. */
  readonly batchSize: number;
  readonly endingOf: EndingOf;
  stage?(): Stage | undefined;
  addEnding(lock: Pick<LockEntry, 'node' | 'id' | 'until'>, how: Ending): void;
  /** Has `expire` called for this lock at that time, or never. `lock.until` is the deadline so far, or 0. */
  setDeadline(lock: LockEntry, at: number | undefined): void;
  /** Has `resume` called soon. */
  defer(work: Continuation, payer: NodeId): void;
  /** Keeps the changes so far, even if the command is refused. */
  commit(): void;
  /** May refuse a new lock before it is compared with others. */
  checkCount?(name: string, locksOfNode: number): Answer | undefined;
  /** May refuse a new lock just before it is stored. */
  admit(name: string, locksOfNode: number): Answer | undefined;
}

type CoreContext = Pick<Context, 'time' | 'nextToken' | 'emit' | 'worked' | 'answer'> & {
  readonly claimant?: Claimant | undefined;
};

export const idOfCall = (call: RunCall): string => call.map((part) => part.toString(16).padStart(16, '0')).join('');
const callOfId = (id: string): RunCall => [Number.parseInt(id.slice(0, 16), 16), Number.parseInt(id.slice(16), 16)];

/** Serves one call of the reducer. */
export class LockCore {
  readonly #store: LockStore;
  readonly #host: LockHost;
  readonly #context: CoreContext;
  readonly #queries: LockQueries;
  /** How many locks this call has ended or promoted. */
  #changed = 0;

  constructor(store: LockStore, host: LockHost, context: CoreContext) {
    this.#store = store;
    this.#host = host;
    this.#context = context;
    this.#queries = new LockQueries(store, host.endingOf);
  }

  apply(command: LockCommand, node: NodeId): Answer {
    const answer = this.#apply(command, node);
    this.#context.worked(this.#queries.paths.work);
    return answer;
  }

  /** Ends the lock with this key (`keyOf`), because its wait or lease is over. */
  expire(key: string): void {
    const slash = key.lastIndexOf('/');
    const lock = this.#store.lock(key.slice(0, slash) as NodeId, key.slice(slash + 1));
    if (lock !== undefined) this.end(lock, 'expired');
  }

  /**
   * Ends the waits and the claims on paths of a lost process; such claims are only advisory. Its locks keep their
   * leases, because the process may merely be cut off.
   */
  lost(node: NodeId, epoch: number): void {
    this.resume(['lost', node, epoch, '']);
  }

  resume(work: Continuation): void {
    if (work[0] === 'promote') {
      const resource = this.#store.resource(work[1]);
      if (resource !== undefined) this.#promoteInOrder(resource);
      return;
    }
    if (work[0] === 'reopen') {
      this.#reopenNext(work[1], work[2]);
      return;
    }
    const [kind, node, epoch, afterId] = work;
    const page = [...this.#store.locksOf(node, afterId).take(this.#host.batchSize)];
    const last = page[this.#host.batchSize - 1];
    if (last !== undefined) this.#host.defer([kind, node, epoch, last.id], node);
    const ending = page.filter(
      (lock) => lock.epoch <= epoch && (kind === 'restarted' || lock.token === 0 || lock.pathSet !== undefined),
    );
    // End waiters first, or they would get what the holders free.
    for (const lock of ending.sort((a, b) => a.token - b.token || byText(a.id, b.id))) {
      if (this.#store.lock(node, lock.id) !== undefined) this.end(lock, 'withdrawn');
    }
  }

  /** Ends a lock, and passes on what that frees. */
  end(lock: LockEntry, how: Ending): void {
    const resource = this.#store.resource(lock.name) as Resource;
    this.#remove(lock, resource, how);
    if (lock.pathSet === undefined) this.#promoteInOrder(resource);
    else this.#promoteOverlapping(resource, this.#queries.paths.overlapping(lock.pathSet.patterns));
    const isVacant = resource.sort === 'election' && lock.token !== 0 && resource.used === 0;
    if (isVacant) this.#emit(lock.name, { type: 'vacant', token: lock.token });
  }

  #apply(command: LockCommand, node: NodeId): Answer {
    switch (command.kind) {
      case 'grant.acquire':
        return this.#onAcquire(command, node);
      case 'grant.renew':
        return this.#onRenew(node, command.id, command.token);
      case 'grant.release':
        return this.#onRelease(node, command.id, command.token);
      case 'grant.withdraw':
        return this.#onWithdraw(node, command.id);
      case 'grant.join':
        return this.#onJoin(node, command.id, command.into);
      case 'grant.hold':
      case 'grant.free':
      case 'grant.reclaim':
        return this.#forRun(command);
      case 'grant.reopen':
        if (node !== noNode) return refused('NOT_PERMITTED');
        this.#reopenNext(command.term);
        return done();
    }
  }

  /** Ends the grace period of one resource, and defers the others. */
  #reopenNext(term: number, afterName?: string): void {
    const [name] = this.#store.names(afterName);
    if (name === undefined) return;
    this.#host.defer(['reopen', term, name], noNode);
    const resource = this.#store.resource(name) as Resource;
    if (resource.sort === 'claim' || this.#isWithheld(resource)) return;
    let excess = resource.used - resource.permits;
    for (const { node, id, token, count } of this.#store.holders(name)) {
      if (node !== noNode || token > term) continue;
      this.#context.answer(callOfId(id), excess > 0 ? displaced : token);
      excess -= count;
    }
    this.#promoteInOrder(resource);
  }

  #isWithheld(resource: Resource): boolean {
    return isWithheld(this.#host.stage?.(), resource);
  }

  #forRun(command: LockCommand & { kind: 'grant.hold' | 'grant.free' | 'grant.reclaim' }): Answer {
    const { claimant, time, answer } = this.#context;
    if (claimant === undefined) return refused('NOT_PERMITTED');
    const id = idOfCall(claimant.call);
    if (command.kind !== 'grant.hold') {
      const lock = this.#store.lock(noNode, id);
      if (lock === undefined) return done();
      const resource = this.#store.resource(lock.name) as Resource;
      if (command.kind === 'grant.free') this.end(lock, 'released');
      else if (this.#isWithheld(resource)) this.#promote(lock, resource);
      // With this command, the journal can take the lock again.
      const { name, sort, permits } = resource;
      const agent = takerOf(lock)?.agent;
      return done({
        kind: 'grant.hold',
        id: name,
        sort,
        permits,
        count: lock.count,
        waits: true,
        ...(agent && { agent }),
      });
    }
    const { id: name, sort, permits, count, waits, agent } = command;
    const leaseMs = never - Math.floor(time);
    const request = {
      kind: 'grant.acquire',
      name,
      id,
      sort,
      permits,
      count,
      leaseMs,
      waitMs: waits ? leaseMs : 0,
    } as const;
    const reason = invalidIn(request);
    if (reason !== undefined) return refused('INVALID_ARGUMENT', { reason });
    const result = this.#enqueue({ ...request, value: encodeTaker({ run: claimant.run, agent }) }, noNode, 0);
    const token = this.#store.lock(noNode, id)?.token ?? 0;
    if (token > 0) answer(claimant.call, token);
    return result;
  }

  #onAcquire(command: AcquireCommand, node: NodeId): Answer {
    const reason = invalidIn(command);
    if (reason !== undefined) return refused('INVALID_ARGUMENT', { reason });
    const usage = this.#store.usage(node);
    const epoch = command.epoch ?? usage.epoch;
    if (epoch < usage.epoch) return refused('IDENTITY_IN_USE', { name: command.name });
    if (epoch > usage.epoch && usage.locks > 0) {
      this.resume(['restarted', node, epoch - 1, '']);
      this.#host.commit();
    }
    const known = this.#store.lock(node, command.id);
    if (known !== undefined) return this.#onRepeat(known, command);
    const how = this.#host.endingOf(node, command.id);
    return how === undefined ? this.#enqueue(command, node, epoch) : done({ state: 'ended', how });
  }

  #enqueue(command: AcquireCommand, node: NodeId, epoch: number): Answer {
    const { name, id, sort, permits, count, leaseMs, waitMs, value } = command;
    const resource = this.#store.resource(name) ?? newResource(command);
    if (resource.sort !== sort || resource.permits !== permits) {
      const { sort: isSort, permits: has } = resource;
      return refused('ALREADY_EXISTS', { name, sort: isSort, permits: has, askedSort: sort, asked: permits });
    }
    const pathSet = sort === 'claim' && value !== undefined ? pathSetOf(value, id, maxPatterns) : undefined;
    const position = resource.lastPosition + 1;
    const lock: LockEntry = { node, id, epoch, name, count, leaseMs, value, pathSet, position, token: 0, until: 0 };
    const usage = this.#store.usage(node);
    const overLimit = this.#host.checkCount?.(name, usage.locks) ?? checkPatterns(lock, usage, resource);
    if (overLimit !== undefined) return overLimit;
    const mustWait = this.#isWithheld(resource);
    // A process repeats its request after `NO_QUORUM`, and a run waits in the queue.
    if (mustWait && (node !== noNode || waitMs === 0))
      return refused(node === noNode ? 'TIMED_OUT' : 'NO_QUORUM', { reason: 'restored', stage: this.#host.stage?.() });
    const blocker = mustWait ? lock : this.#queries.blockerOf(lock, resource);
    if (blocker?.node === node && blocker.epoch < epoch && this.#changed < 2 * this.#host.batchSize) {
      // The node had more locks before its restart than one call ends. It must not wait for those.
      this.end(blocker, 'withdrawn');
      this.#host.commit();
      return this.#enqueue(command, node, epoch);
    }
    if (blocker !== undefined && waitMs === 0) return refused('TIMED_OUT', { name, holder: holderOf(blocker) });
    const refusal = this.#host.admit(name, usage.locks);
    if (refusal !== undefined) return refusal;

    if (blocker === undefined) lock.token = this.#context.nextToken();
    this.#setUntil(lock, this.#context.time + (blocker === undefined ? leaseMs : waitMs));
    this.#store.add(lock, resource);
    if (blocker !== undefined) return done(this.#queries.status(node, id));
    // The caller learns from the answer that it has the lock at once. Only elections have other listeners.
    if (sort === 'election') this.#emitGranted(lock);
    return done({ state: 'granted', token: lock.token });
  }

  #onRepeat(lock: LockEntry, { name, count, waitMs }: AcquireCommand): Answer {
    if (lock.name !== name || lock.count !== count) return refused('INVALID_ARGUMENT', { reason: 'id-in-use' });
    if (lock.token === 0) this.#extend(lock, waitMs);
    return done(this.#queries.status(lock.node, lock.id));
  }

  #onRenew(node: NodeId, id: string, token: number): Answer {
    const lock = this.#held(node, id, token);
    if (lock === undefined) return this.#notHeld(node, id, token);
    this.#extend(lock, lock.leaseMs);
    return done({ leaseEndsAt: lock.until });
  }

  #onRelease(node: NodeId, id: string, token: number): Answer {
    const lock = this.#held(node, id, token);
    if (lock === undefined) return this.#notHeld(node, id, token);
    this.end(lock, 'released');
    return done();
  }

  #onWithdraw(node: NodeId, id: string): Answer {
    const lock = this.#store.lock(node, id);
    if (lock !== undefined) this.end(lock, 'withdrawn');
    else if (this.#host.endingOf(node, id) === undefined) this.#host.addEnding({ node, id, until: 0 }, 'withdrawn');
    return done();
  }

  /** Joins two claims atomically: `into` gets all the paths before the other claim ends. */
  #onJoin(node: NodeId, id: string, into: string): Answer {
    const [source, target] = [this.#held(node, id, 1), this.#held(node, into, 1)];
    if (target === undefined) return this.#notHeld(node, into, 0);
    if (source === undefined) return this.#notHeld(node, id, 0);
    if (source === target || source.pathSet === undefined || source.pathSet.owner !== target.pathSet?.owner) {
      return refused('INVALID_ARGUMENT', { reason: 'other-owner' });
    }
    const value = joinedValue(target.value, source.value);
    if (value.length > maxClaimBytes) return tooMany('bytes-per-claim', maxClaimBytes);
    const resource = this.#store.resource(target.name) as Resource;
    this.#store.remove(target, resource);
    target.token = Math.max(target.token, source.token);
    target.value = value;
    target.pathSet = pathSetOf(value, target.id, Number.POSITIVE_INFINITY);
    this.#store.add(target, resource);
    this.end(source, 'released');
    return done();
  }

  /** Returns a held lock. An older token is accepted too: a join raises it before the holder learns of that. */
  #held(node: NodeId, id: string, token: number): LockEntry | undefined {
    const lock = this.#store.lock(node, id);
    return lock !== undefined && token <= lock.token ? lock : undefined;
  }

  #notHeld(node: NodeId, id: string, token: number): Answer {
    const status = this.#queries.status(node, id);
    return refused('GRANT_LOST', { token, reason: status.state === 'ended' ? status.how : status.state });
  }

  /** No waiter overtakes the first. */
  #promoteInOrder(resource: Resource): void {
    if (resource.waiting === 0 || this.#isWithheld(resource)) return;
    const before = this.#changed;
    for (const waiter of this.#store.waiters(resource.name)) {
      // Its wait may be over too, although its deadline has not been handled yet.
      const isExpired = waiter.until <= this.#context.time;
      if (!isExpired && resource.used + waiter.count > resource.permits) return;
      if (this.#changed > Math.max(before, this.#host.batchSize)) {
        this.#host.defer(['promote', resource.name], waiter.node);
        return;
      }
      if (isExpired) this.#remove(waiter, resource, 'expired');
      else this.#promote(waiter, resource);
    }
  }

  /** Expired waiters are left to their deadlines. */
  #promoteOverlapping(resource: Resource, claims: readonly LockEntry[]): void {
    for (const claim of claims) {
      if (claim.token !== 0 || claim.until <= this.#context.time) continue;
      if (this.#queries.paths.blockerOf(claim) === undefined) this.#promote(claim, resource);
    }
  }

  #promote(waiter: LockEntry, resource: Resource): void {
    this.#changed += 1;
    this.#store.remove(waiter, resource);
    waiter.token = this.#context.nextToken();
    waiter.position = resource.lastPosition + 1;
    if (waiter.node === noNode) this.#context.answer(callOfId(waiter.id), waiter.token);
    else this.#setUntil(waiter, this.#context.time + Math.min(waiter.leaseMs, this.#host.unconfirmedLeaseMs));
    this.#store.add(waiter, resource);
    this.#emitGranted(waiter);
  }

  #remove(lock: LockEntry, resource: Resource, how: Ending): void {
    const { name, node, id } = lock;
    this.#changed += 1;
    this.#host.setDeadline(lock, undefined);
    this.#store.remove(lock, resource);
    if (node !== noNode) this.#host.addEnding(lock, how);
    if (how === 'expired') this.#emit(name, { type: 'expired', node, id });
  }

  /** Never shortens: an unconfirmed lease may be longer than the one asked for. */
  #extend(lock: LockEntry, ms: number): void {
    this.#setUntil(lock, Math.max(lock.until, this.#context.time + ms));
    this.#store.save(lock);
  }

  #setUntil(lock: LockEntry, until: number): void {
    this.#host.setDeadline(lock, until);
    lock.until = until;
  }

  #emitGranted({ name, node, id, token, value }: LockEntry): void {
    this.#emit(name, { type: 'granted', node, id, token, ...(value === undefined ? {} : { value }) });
  }

  #emit(name: string, event: LockEvent): void {
    this.#context.emit(topicOf(name), event);
  }
}

function invalidIn({ name, id, sort, permits, count, value }: AcquireCommand): Reason | undefined {
  if (count > permits) return 'count-above-permits';
  if (sort !== 'semaphore' && permits !== 1) return 'one-permit';
  if ((sort === 'claim') !== (name === claimsName)) return 'reserved-name';
  if (sort === 'claim') return value && pathSetOf(value, id, maxPatterns) ? undefined : 'invalid-claim';
  if ((sort === 'election') !== (value !== undefined)) return 'misplaced-value';
  if (value !== undefined && value.length > maxLeaderValueBytes) return 'value-too-large';
  return undefined;
}

/** Returns a refusal if one more claim on paths would exceed a limit. */
function checkPatterns({ name, pathSet }: LockEntry, usage: NodeUsage, { patternSize }: Resource): Answer | undefined {
  if (pathSet === undefined) return undefined;
  if (usage.claims >= maxPathClaimsPerNode) return tooMany('claims-per-node', maxPathClaimsPerNode, { name });
  if (usage.waitingClaims >= maxPathWaitersPerNode)
    return tooMany('waiting-claims-per-node', maxPathWaitersPerNode, { name });
  if (pathSet.size + usage.patternSize > maxPatternSizePerNode)
    return tooMany('pattern-size-per-node', maxPatternSizePerNode, { name });
  return pathSet.size + patternSize > maxPatternSize ? tooMany('pattern-size', maxPatternSize, { name }) : undefined;
}

/**
 * Locks, semaphores, elections and claims, as one ordered state. A lock is a semaphore with one permit. An election is
 * a lock whose holder publishes a value. All claims on paths share one resource, and conflict if they overlap
 * (`path-conflicts.ts`).
 *
 * A grant lasts until an agreed time (a lease; Gray & Cheriton, SOSP 1989) and carries a number from the log (a fencing
 * token). A wait also lasts until an agreed time, which the waiter extends by repeating its request with the same id.
 * So dead waiters drop out of the queue.
 *
 * Invariants:
 * - Tokens strictly increase in the order of grants, across all names.
 * - The first waiter is served as soon as its permits are free, and nothing that conflicts with it is served earlier.
 *   After a restore, permits count as free only when the grace period is over (`grace.ts`).
 * - An id that has ended never waits or holds again, for as long as it is remembered.
 * - Only the node that asked for a grant can extend or release it. The grant of a run belongs to `noNode`, and has no end
 *   until the journal frees it.
 * - A restarted node loses its earlier grants as soon as it asks for a new one.
 */
import { maxPatterns } from '../../../../base/checks/path-patterns.ts';
import { byText } from '../../../../base/collections/sorted.ts';
import { type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import { type Answer, type Claimant, type Context, done, never, type RunCall } from '../../../store/declare.ts';
import {
  type AcquireCommand,
  type Ending,
  type GrantCommand,
  type GrantEvent,
  maxLeaderValueBytes,
  topicOf,
} from './commands.ts';
import { displaced, isWithheld, type Stage } from './grace.ts';
import { claimsName, joinedValue, maxClaimBytes, pathSetOf } from './path-set.ts';
import { type EndingOf, GrantQueries, holderOf } from './queries.ts';
import { type Reason, refused, tooMany } from './refusals.ts';
import { type Grant, type GrantStore, type NodeUsage, newResource, type Resource } from './store.ts';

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
  /** Ends the grants of a node up to an epoch: all after a restart, and only waits and claims if it was lost. */
  | readonly [kind: 'restarted' | 'lost', node: NodeId, epoch: number, afterId: string];

/** What the rules need besides their rows. */
export interface GrantHost {
  readonly unconfirmedLeaseMs: number;
  /** About the most grants that one call ends or promotes. */
  readonly batchSize: number;
  readonly endingOf: EndingOf;
  stage?(): Stage | undefined;
  addEnding(grant: Pick<Grant, 'node' | 'id' | 'until'>, how: Ending): void;
  /** Has `expire` called for this grant at that time, or never. `grant.until` is the deadline so far, or 0. */
  setDeadline(grant: Grant, at: number | undefined): void;
  /** Has `resume` called soon. */
  defer(work: Continuation, payer: NodeId): void;
  /** Keeps the changes so far, even if the command is refused. */
  commit(): void;
  /** May refuse a new grant before it is compared with others. */
  checkCount?(name: string, grantsOfNode: number): Answer | undefined;
  /** May refuse a new grant just before it is stored. */
  admit(name: string, grantsOfNode: number): Answer | undefined;
}

type RuleContext = Pick<Context, 'time' | 'nextToken' | 'emit' | 'worked' | 'answer'> & {
  readonly claimant?: Claimant | undefined;
};

export const idOfCall = (call: RunCall): string => call.map((part) => part.toString(16).padStart(16, '0')).join('');
const callOfId = (id: string): RunCall => [Number.parseInt(id.slice(0, 16), 16), Number.parseInt(id.slice(16), 16)];

/** Serves one call of the reducer. */
export class GrantRules {
  readonly #store: GrantStore;
  readonly #host: GrantHost;
  readonly #context: RuleContext;
  readonly #queries: GrantQueries;
  /** How many grants this call has ended or promoted. */
  #changed = 0;

  constructor(store: GrantStore, host: GrantHost, context: RuleContext) {
    this.#store = store;
    this.#host = host;
    this.#context = context;
    this.#queries = new GrantQueries(store, host.endingOf);
  }

  apply(command: GrantCommand, node: NodeId): Answer {
    const answer = this.#apply(command, node);
    this.#context.worked(this.#queries.paths.work);
    return answer;
  }

  /** Ends the grant with this key (`keyOf`), because its wait or lease is over. */
  expire(key: string): void {
    const slash = key.lastIndexOf('/');
    const grant = this.#store.grant(key.slice(0, slash) as NodeId, key.slice(slash + 1));
    if (grant !== undefined) this.end(grant, 'expired');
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
    const page = [...this.#store.grantsOf(node, afterId).take(this.#host.batchSize)];
    const last = page[this.#host.batchSize - 1];
    if (last !== undefined) this.#host.defer([kind, node, epoch, last.id], node);
    const ending = page.filter(
      (grant) => grant.epoch <= epoch && (kind === 'restarted' || grant.token === 0 || grant.pathSet !== undefined),
    );
    // End waiters first, or they would get what the holders free.
    for (const grant of ending.sort((a, b) => a.token - b.token || byText(a.id, b.id))) {
      if (this.#store.grant(node, grant.id) !== undefined) this.end(grant, 'withdrawn');
    }
  }

  /** Ends a grant, and passes on what that frees. */
  end(grant: Grant, how: Ending): void {
    const resource = this.#store.resource(grant.name) as Resource;
    this.#remove(grant, resource, how);
    if (grant.pathSet === undefined) this.#promoteInOrder(resource);
    else this.#promoteOverlapping(resource, this.#queries.paths.overlapping(grant.pathSet.patterns));
    const isVacant = resource.sort === 'election' && grant.token !== 0 && resource.used === 0;
    if (isVacant) this.#emit(grant.name, { type: 'vacant', token: grant.token });
  }

  #apply(command: GrantCommand, node: NodeId): Answer {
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

  #forRun(command: GrantCommand & { kind: 'grant.hold' | 'grant.free' | 'grant.reclaim' }): Answer {
    const { claimant, time, answer } = this.#context;
    if (claimant === undefined) return refused('NOT_PERMITTED');
    const id = idOfCall(claimant.call);
    if (command.kind !== 'grant.hold') {
      const grant = this.#store.grant(noNode, id);
      if (grant === undefined) return done();
      const resource = this.#store.resource(grant.name) as Resource;
      if (command.kind === 'grant.free') this.end(grant, 'released');
      else if (this.#isWithheld(resource)) this.#promote(grant, resource);
      // With this command, the journal can take the grant again.
      const { name, sort, permits } = resource;
      return done({ kind: 'grant.hold', id: name, sort, permits, count: grant.count, waits: true });
    }
    const { id: name, sort, permits, count, waits } = command;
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
    const result = this.#enqueue({ ...request, value: new TextEncoder().encode(claimant.run) }, noNode, 0);
    const token = this.#store.grant(noNode, id)?.token ?? 0;
    if (token > 0) answer(claimant.call, token);
    return result;
  }

  #onAcquire(command: AcquireCommand, node: NodeId): Answer {
    const reason = invalidIn(command);
    if (reason !== undefined) return refused('INVALID_ARGUMENT', { reason });
    const usage = this.#store.usage(node);
    const epoch = command.epoch ?? usage.epoch;
    if (epoch < usage.epoch) return refused('IDENTITY_IN_USE', { name: command.name });
    if (epoch > usage.epoch && usage.grants > 0) {
      this.resume(['restarted', node, epoch - 1, '']);
      this.#host.commit();
    }
    const known = this.#store.grant(node, command.id);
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
    const grant: Grant = { node, id, epoch, name, count, leaseMs, value, pathSet, position, token: 0, until: 0 };
    const usage = this.#store.usage(node);
    const overLimit = this.#host.checkCount?.(name, usage.grants) ?? checkPatterns(grant, usage, resource);
    if (overLimit !== undefined) return overLimit;
    const mustWait = this.#isWithheld(resource);
    // A process repeats its request after `NO_QUORUM`, and a run waits in the queue.
    if (mustWait && (node !== noNode || waitMs === 0))
      return refused(node === noNode ? 'TIMED_OUT' : 'NO_QUORUM', { reason: 'restored', stage: this.#host.stage?.() });
    const blocker = mustWait ? grant : this.#queries.blockerOf(grant, resource);
    if (blocker?.node === node && blocker.epoch < epoch && this.#changed < 2 * this.#host.batchSize) {
      // The node had more grants before its restart than one call ends. It must not wait for those.
      this.end(blocker, 'withdrawn');
      this.#host.commit();
      return this.#enqueue(command, node, epoch);
    }
    if (blocker !== undefined && waitMs === 0) return refused('TIMED_OUT', { name, holder: holderOf(blocker) });
    const refusal = this.#host.admit(name, usage.grants);
    if (refusal !== undefined) return refusal;

    if (blocker === undefined) grant.token = this.#context.nextToken();
    this.#setUntil(grant, this.#context.time + (blocker === undefined ? leaseMs : waitMs));
    this.#store.add(grant, resource);
    if (blocker !== undefined) return done(this.#queries.status(node, id));
    // The caller learns of an immediate grant from the answer. Only elections have other listeners.
    if (sort === 'election') this.#emitGranted(grant);
    return done({ state: 'granted', token: grant.token });
  }

  #onRepeat(grant: Grant, { name, count, waitMs }: AcquireCommand): Answer {
    if (grant.name !== name || grant.count !== count) return refused('INVALID_ARGUMENT', { reason: 'id-in-use' });
    if (grant.token === 0) this.#extend(grant, waitMs);
    return done(this.#queries.status(grant.node, grant.id));
  }

  #onRenew(node: NodeId, id: string, token: number): Answer {
    const grant = this.#held(node, id, token);
    if (grant === undefined) return this.#notHeld(node, id, token);
    this.#extend(grant, grant.leaseMs);
    return done({ leaseEndsAt: grant.until });
  }

  #onRelease(node: NodeId, id: string, token: number): Answer {
    const grant = this.#held(node, id, token);
    if (grant === undefined) return this.#notHeld(node, id, token);
    this.end(grant, 'released');
    return done();
  }

  #onWithdraw(node: NodeId, id: string): Answer {
    const grant = this.#store.grant(node, id);
    if (grant !== undefined) this.end(grant, 'withdrawn');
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

  /** Returns a held grant. An older token is accepted too: a join raises it before the holder learns of that. */
  #held(node: NodeId, id: string, token: number): Grant | undefined {
    const grant = this.#store.grant(node, id);
    return grant !== undefined && token <= grant.token ? grant : undefined;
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
  #promoteOverlapping(resource: Resource, claims: readonly Grant[]): void {
    for (const claim of claims) {
      if (claim.token !== 0 || claim.until <= this.#context.time) continue;
      if (this.#queries.paths.blockerOf(claim) === undefined) this.#promote(claim, resource);
    }
  }

  #promote(waiter: Grant, resource: Resource): void {
    this.#changed += 1;
    this.#store.remove(waiter, resource);
    waiter.token = this.#context.nextToken();
    waiter.position = resource.lastPosition + 1;
    if (waiter.node === noNode) this.#context.answer(callOfId(waiter.id), waiter.token);
    else this.#setUntil(waiter, this.#context.time + Math.min(waiter.leaseMs, this.#host.unconfirmedLeaseMs));
    this.#store.add(waiter, resource);
    this.#emitGranted(waiter);
  }

  #remove(grant: Grant, resource: Resource, how: Ending): void {
    const { name, node, id } = grant;
    this.#changed += 1;
    this.#host.setDeadline(grant, undefined);
    this.#store.remove(grant, resource);
    if (node !== noNode) this.#host.addEnding(grant, how);
    if (how === 'expired') this.#emit(name, { type: 'expired', node, id });
  }

  /** Never shortens: an unconfirmed lease may be longer than the one asked for. */
  #extend(grant: Grant, ms: number): void {
    this.#setUntil(grant, Math.max(grant.until, this.#context.time + ms));
    this.#store.save(grant);
  }

  #setUntil(grant: Grant, until: number): void {
    this.#host.setDeadline(grant, until);
    grant.until = until;
  }

  #emitGranted({ name, node, id, token, value }: Grant): void {
    this.#emit(name, { type: 'granted', node, id, token, ...(value === undefined ? {} : { value }) });
  }

  #emit(name: string, event: GrantEvent): void {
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
function checkPatterns({ name, pathSet }: Grant, usage: NodeUsage, { patternSize }: Resource): Answer | undefined {
  if (pathSet === undefined) return undefined;
  if (usage.claims >= maxPathClaimsPerNode) return tooMany('claims-per-node', maxPathClaimsPerNode, { name });
  if (usage.waitingClaims >= maxPathWaitersPerNode)
    return tooMany('waiting-claims-per-node', maxPathWaitersPerNode, { name });
  if (pathSet.size + usage.patternSize > maxPatternSizePerNode)
    return tooMany('pattern-size-per-node', maxPatternSizePerNode, { name });
  return pathSet.size + patternSize > maxPatternSize ? tooMany('pattern-size', maxPatternSize, { name }) : undefined;
}

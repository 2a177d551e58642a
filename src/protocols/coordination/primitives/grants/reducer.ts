/**
 * Locks, semaphores, elections and claims, as one ordered state. A lock is a semaphore with one permit. An election is
 * a lock whose holder publishes a value. All claims on paths share one resource, and conflict if they overlap
 * (`line.ts`).
 *
 * A grant lasts until an agreed time (a lease; Gray & Cheriton, SOSP 1989) and carries a number from the log (a fencing
 * token). A wait also lasts until an agreed time, which the waiter extends by repeating its request with the same id.
 * So dead waiters drop out of the queue.
 *
 * Invariants:
 * - Tokens strictly increase in the order of grants, across all names.
 * - The first waiter is served as soon as its permits are free, and nothing that conflicts with it is served earlier.
 * - An id that has ended never waits or holds again, for as long as it is remembered.
 * - Only the node that made a claim can extend or release it.
 * - A restarted node loses its earlier claims as soon as it makes a new one.
 */
import * as v from 'valibot';
import { maxPatterns } from '../../../../base/checks/path-patterns.ts';
import { byKey, byText, Sorted } from '../../../../base/collections/sorted.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { type Answer, type CommandContext, type Context, done } from '../../machine/context.ts';
import type { Reducer } from '../../machine/reducer.ts';
import { bytes, knownNode, row } from '../../machine/shapes.ts';
import {
  type AcquireCommand,
  type Ending,
  endingSchema,
  type GrantCommand,
  type GrantEvent,
  type GrantQuery,
  grantCommands,
  grantQueries,
  grantSorts,
  type KnownHolder,
  type LeaderState,
  maxLeaderValueBytes,
  maxListed,
  type Standing,
  topicOf,
} from './commands.ts';
import { ClaimLine } from './line.ts';
import { inspected, listClaims, listGrants } from './list.ts';
import { claimsName, joinedValue, maxClaimBytes, type PathSet, pathSetOf } from './path-set.ts';
import { type Reason, refused, tooMany } from './refusals.ts';
import { type Claim, claimKey, EndedClaims, type NodeClaims, type Resource } from './state.ts';

/** The most claims, waiting or held, in total and per node. A guess. */
const maxClaims = 50_000;
const maxClaimsPerNode = 4_096;
/** The most pattern cost per node (`maxPatternSize`: in total). It bounds the time of a command. A guess. */
const maxPatternSizePerNode = 2_048;
/** The most claims on paths per node, and how many of these may wait. */
const maxPathClaimsPerNode = 512;
const maxPathWaitersPerNode = 64;
const maxPatternSize = 131_072;

/** The cost of one change in the machine, in units where comparing two short patterns costs 10. Measured. */
const effortOfChange = 64;

export class GrantReducer implements Reducer<GrantCommand, GrantQuery> {
  readonly name = 'grant';
  readonly maxStateBytes = 16 << 20;
  readonly commands = grantCommands;
  readonly queries = grantQueries;
  /** The longest lease of a queued claim until its node confirms it (`grant.renew`). The waiter may have died. */
  readonly unconfirmedLeaseMs: number = 5_000;

  readonly #resources = new Map<string, Resource>();
  /** The names of the resources. */
  #names = new Sorted(byText);
  readonly #claims = new Map<string, Claim>();
  readonly #claimsOf = new Map<NodeId, NodeClaims>();
  readonly #ended = new EndedClaims();
  /** The claims on paths. */
  #line = new ClaimLine<Claim>();
  #places = 0;
  #token = 0;

  apply(command: GrantCommand, context: CommandContext): Answer {
    this.#line.effort = 0;
    const answer = this.#apply(command, context);
    context.worked(Math.ceil(this.#line.effort / effortOfChange));
    return answer;
  }

  #apply(command: GrantCommand, context: CommandContext): Answer {
    const node = context.client;
    this.#ended.forgetOld(context.time);
    switch (command.kind) {
      case 'grant.acquire':
        return this.#onAcquire(command, context);
      case 'grant.renew':
        return this.#onRenew(claimKey(node, command.id), command.token, context);
      case 'grant.release':
        return this.#onRelease(claimKey(node, command.id), command.token, context);
      case 'grant.withdraw':
        return this.#onWithdraw(command.id, context);
      case 'grant.join':
        return this.#onJoin(claimKey(node, command.id), claimKey(node, command.into), context);
    }
  }

  query(query: GrantQuery): Answer {
    switch (query.kind) {
      case 'grant.standing':
        return done(this.#standing(claimKey(query.node, query.id)));
      case 'grant.inspect':
        return done(inspected(this.#resources.get(query.name), maxListed));
      case 'grant.leader':
        return done(this.#leader(query.name));
      case 'grant.list':
        return done(listGrants(this.#resources, this.#names, query.after));
      case 'grant.claims':
        return listClaims(this.#line, this.#resources.get(claimsName), query);
    }
  }

  expire(key: string, context: Context): void {
    const claim = this.#claims.get(key);
    if (claim !== undefined) this.#end(claim, 'expired', context);
  }

  /**
   * Ends the waits and the claims on paths of a lost process; such claims are only advisory. Its locks keep their
   * leases, because the process may merely be cut off.
   */
  lost(node: NodeId, epoch: number, context: Context): void {
    const own = this.#claimsOf.get(node);
    if (own === undefined || own.epoch > epoch) return;
    this.#endAll(
      [...own.claims].filter(({ token, pathSet }) => token === 0 || pathSet !== undefined),
      context,
    );
  }

  #onAcquire(command: AcquireCommand, context: CommandContext): Answer {
    const { name, id, sort, permits, count } = command;
    const node = context.client;
    const wrong = wrongTerms(command);
    if (wrong !== undefined) return refused('INVALID_ARGUMENT', { reason: wrong });
    const before = this.#claimsOf.get(node);
    const epoch = command.epoch ?? before?.epoch ?? 0;
    if (before !== undefined && epoch < before.epoch) return refused('IDENTITY_IN_USE', { name });
    if (before !== undefined && epoch > before.epoch) this.#endAll([...before.claims], context);

    const key = claimKey(node, id);
    const known = this.#claims.get(key);
    if (known !== undefined) return this.#again(known, command, context);
    if (this.#ended.get(key) !== undefined) return done(this.#standing(key));

    const resource = this.#resources.get(name) ?? newResource(command);
    if (resource.sort !== sort || resource.permits !== permits) {
      const { sort: isSort, permits: has } = resource;
      return refused('ALREADY_EXISTS', { name, sort: isSort, permits: has, askedSort: sort, asked: permits });
    }
    const { leaseMs } = command;
    const value = command.value?.slice(); // Copy it: a view would retain the whole command.
    const pathSet = sort === 'claim' && value !== undefined ? pathSetOf(value, id, maxPatterns) : undefined;
    const claim: Claim = {
      key,
      node,
      id,
      name,
      count,
      leaseMs,
      value,
      pathSet,
      place: ++this.#places,
      token: 0,
      until: 0,
    };
    const tooMuch = this.#tooMuch(claim, resource);
    if (tooMuch !== undefined) return tooMuch;
    const obstacle = this.#obstacleOf(claim, resource);
    if (obstacle !== undefined && command.waitMs === 0) return refused('TIMED_OUT', { name, ...holderIn(obstacle) });
    if (context.isFull) return tooMany('grant-bytes', context.maxBytes, { name });

    if (resource.holders.size + resource.waiters.size === 0) this.#addResource(resource);
    this.#add(claim, epoch);
    if (obstacle === undefined) {
      this.#grant(resource, claim, leaseMs, context);
      // The caller learns of an immediate grant from the answer. Only elections have other listeners.
      if (sort === 'election') emitGranted(claim, context);
    } else {
      resource.waiters.set(key, claim);
      setUntil(claim, context.time + command.waitMs, context);
    }
    return done(this.#standing(key));
  }

  /** Returns a refusal if one more claim would exceed a limit. */
  #tooMuch({ name, node, pathSet }: Claim, { holders, waiters }: Resource): Answer | undefined {
    const own = this.#claimsOf.get(node)?.claims ?? new Set();
    if (own.size >= maxClaimsPerNode) return tooMany('grants-per-node', maxClaimsPerNode, { name });
    if (this.#claims.size >= maxClaims) return tooMany('grants', maxClaims, { name });
    if (pathSet === undefined) return undefined;
    const onPaths = [...own].filter((other) => other.pathSet !== undefined);
    const waiting = onPaths.filter(({ token }) => token === 0).length;
    if (onPaths.length >= maxPathClaimsPerNode) return tooMany('claims-per-node', maxPathClaimsPerNode, { name });
    if (waiting >= maxPathWaitersPerNode) return tooMany('waiting-claims-per-node', maxPathWaitersPerNode, { name });
    if (pathSet.size + sizeOf(own) > maxPatternSizePerNode)
      return tooMany('pattern-size-per-node', maxPatternSizePerNode, { name });
    const inAll = pathSet.size + sizeOf(holders.values()) + sizeOf(waiters.values());
    return inAll > maxPatternSize ? tooMany('pattern-size', maxPatternSize, { name }) : undefined;
  }

  #again(claim: Claim, { name, count, waitMs }: AcquireCommand, context: Context): Answer {
    if (claim.name !== name || claim.count !== count) {
      return refused('INVALID_ARGUMENT', { reason: 'id-in-use' });
    }
    if (claim.token === 0) setUntil(claim, Math.max(claim.until, context.time + waitMs), context);
    return done(this.#standing(claim.key));
  }

  #onRenew(key: string, token: number, context: Context): Answer {
    const claim = this.#held(key, token);
    if (claim === undefined) return this.#notHeld(key, token);
    // A renewal never shortens: an unconfirmed lease may be longer than the one asked for.
    setUntil(claim, Math.max(claim.until, context.time + claim.leaseMs), context);
    return done({ leaseEndsAt: claim.until });
  }

  #onRelease(key: string, token: number, context: Context): Answer {
    const claim = this.#held(key, token);
    if (claim === undefined) return this.#notHeld(key, token);
    this.#end(claim, 'released', context);
    return done();
  }

  /** Returns a held claim. An older token is accepted too: a join raises it before the holder learns of that. */
  #held(key: string, token: number): Claim | undefined {
    const claim = this.#claims.get(key);
    return claim !== undefined && token <= claim.token ? claim : undefined;
  }

  #onWithdraw(id: string, context: CommandContext): Answer {
    const node = context.client;
    const key = claimKey(node, id);
    const claim = this.#claims.get(key);
    if (claim !== undefined) this.#end(claim, 'withdrawn', context);
    else if (this.#ended.get(key) === undefined) this.#ended.add(key, node, 'withdrawn', context.time);
    return done();
  }

  /** Joins two claims atomically: `into` gets all the paths before the other claim ends. */
  #onJoin(key: string, into: string, context: Context): Answer {
    const [claim, heir] = [this.#held(key, 1), this.#held(into, 1)];
    if (heir === undefined) return this.#notHeld(into, 0);
    if (claim === undefined) return this.#notHeld(key, 0);
    if (claim === heir || claim.pathSet === undefined || claim.pathSet.owner !== heir.pathSet?.owner) {
      return refused('INVALID_ARGUMENT', { reason: 'other-owner' });
    }
    const value = joinedValue(heir.value, claim.value);
    if (value.length > maxClaimBytes) return tooMany('bytes-per-claim', maxClaimBytes);
    this.#line.delete(heir);
    heir.token = Math.max(heir.token, claim.token);
    heir.value = value;
    heir.pathSet = pathSetOf(value, heir.id, Number.POSITIVE_INFINITY);
    this.#line.add(heir);
    this.#end(claim, 'released', context);
    return done();
  }

  #notHeld(key: string, token: number): Answer {
    const now = this.#standing(key);
    return refused('GRANT_LOST', { token, reason: now.state === 'ended' ? now.how : now.state });
  }

  #grant(resource: Resource, claim: Claim, leaseMs: number, context: Context): void {
    claim.token = context.nextToken();
    this.#token = claim.token;
    resource.used += claim.count;
    resource.holders.set(claim.key, claim);
    setUntil(claim, context.time + leaseMs, context);
  }

  #end(claim: Claim, how: Ending, context: Context): void {
    const resource = this.#resources.get(claim.name);
    if (resource === undefined) return; // Unreachable: every claim has a resource.
    this.#remove(resource, claim, how, context);
    if (how === 'expired') emit(claim.name, { type: 'expired', node: claim.node, id: claim.id }, context);
    this.#promote(resource, claim, context);
    const isVacant = resource.sort === 'election' && claim.token !== 0 && resource.holders.size === 0;
    if (isVacant) emit(claim.name, { type: 'vacant', token: claim.token }, context);
    if (resource.holders.size + resource.waiters.size > 0) return;
    this.#resources.delete(resource.name);
    this.#names.delete(resource.name);
  }

  /** Ends claims of a process that has died. */
  #endAll(claims: readonly Claim[], context: Context): void {
    // End waiters first, or they would get what the holders free. The order must not depend on snapshot restores.
    const inOrder = claims.toSorted((a, b) => a.token - b.token || (a.key < b.key ? -1 : 1));
    for (const claim of inOrder) this.#end(claim, 'withdrawn', context);
  }

  #promote(resource: Resource, ended: Claim, context: Context): void {
    const next = ended.pathSet === undefined ? resource.waiters.values() : this.#nextOnPaths(ended.pathSet, context);
    for (const claim of next) {
      if (claim.until <= context.time) {
        // Its wait has expired too, but its deadline has not been handled yet.
        this.#remove(resource, claim, 'expired', context);
        emit(claim.name, { type: 'expired', node: claim.node, id: claim.id }, context);
        continue;
      }
      if (this.#obstacleOf(claim, resource) !== undefined) {
        if (claim.pathSet === undefined) return; // No waiter overtakes the first.
        continue;
      }
      resource.waiters.delete(claim.key);
      this.#grant(resource, claim, Math.min(claim.leaseMs, this.unconfirmedLeaseMs), context);
      emitGranted(claim, context);
    }
  }

  /** Returns the waiters that this path set may have blocked. Expired waiters are left to their deadlines. */
  #nextOnPaths({ patterns }: PathSet, { time }: Context): readonly Claim[] {
    return this.#line.meeting(patterns).filter(({ token, until }) => token === 0 && until > time);
  }

  /** Returns a claim that this one must wait for. */
  #obstacleOf(claim: Claim, { permits, used, holders, waiters }: Resource): Claim | undefined {
    if (claim.pathSet !== undefined) return this.#line.obstacleOf(claim);
    const [next = claim] = waiters.values();
    if (next === claim && used + claim.count <= permits) return undefined;
    const [holder = next] = holders.values();
    return holder;
  }

  #addResource(resource: Resource): void {
    this.#resources.set(resource.name, resource);
    this.#names.add(resource.name);
  }

  #add(claim: Claim, epoch: number): void {
    this.#claims.set(claim.key, claim);
    const own = this.#claimsOf.get(claim.node) ?? { epoch, claims: new Set() };
    this.#claimsOf.set(claim.node, own);
    own.claims.add(claim);
    if (claim.pathSet !== undefined) this.#line.add(claim);
  }

  #remove(resource: Resource, claim: Claim, how: Ending, context: Context): void {
    context.schedule(claim.key, undefined);
    this.#claims.delete(claim.key);
    if (claim.pathSet !== undefined) this.#line.delete(claim);
    const own = this.#claimsOf.get(claim.node)?.claims;
    own?.delete(claim);
    if (own?.size === 0) this.#claimsOf.delete(claim.node);
    if (resource.holders.delete(claim.key)) resource.used -= claim.count;
    resource.waiters.delete(claim.key);
    this.#ended.add(claim.key, claim.node, how, context.time);
  }

  #standing(key: string): Standing {
    const claim = this.#claims.get(key);
    if (claim === undefined) {
      const how = this.#ended.get(key);
      return how === undefined ? { state: 'unknown' } : { state: 'ended', how };
    }
    if (claim.token !== 0) return { state: 'granted', token: claim.token };
    const resource = this.#resources.get(claim.name);
    const obstacle = resource && this.#obstacleOf(claim, resource);
    return { state: 'waiting', ...(obstacle === undefined ? {} : holderIn(obstacle)) };
  }

  #leader(name: string): LeaderState {
    const resource = this.#resources.get(name);
    const [claim] = resource?.sort === 'election' ? resource.holders.values() : [];
    if (claim?.value === undefined) return { token: this.#token };
    return { token: claim.token, leader: { node: claim.node, value: claim.value } };
  }

  snapshot(): Value {
    const byName = [...this.#resources.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
    const epochs = [...this.#claimsOf].flatMap(([node, { epoch }]) => (epoch === 0 ? [] : [[node, epoch] as const]));
    return {
      token: this.#token,
      resources: byName.map(({ name, sort, permits, holders, waiters }) => {
        return [name, sort, permits, [...holders.values(), ...waiters.values()].map(claimRow.pack)];
      }),
      ended: this.#ended.all(),
      // Omitted when empty, as in snapshots from before epochs existed.
      ...(epochs.length === 0 ? {} : { epochs: epochs.sort(byKey) }),
    };
  }

  restore(snapshot: Value): void {
    const state = v.parse(snapshotSchema, snapshot);
    this.#resources.clear();
    this.#names = new Sorted(byText);
    this.#claims.clear();
    this.#claimsOf.clear();
    this.#ended.clear();
    this.#line = new ClaimLine();
    this.#token = state.token;
    const epochs = new Map(state.epochs);
    for (const [name, sort, permits, claims] of state.resources) {
      const resource = newResource({ name, sort, permits });
      this.#addResource(resource);
      for (const stored of claims) {
        const { node, id, value } = stored;
        const pathSet =
          sort === 'claim' && value !== undefined ? pathSetOf(value, id, Number.POSITIVE_INFINITY) : undefined;
        const claim: Claim = { ...stored, value, key: claimKey(node, id), name, pathSet, place: ++this.#places };
        this.#add(claim, epochs.get(node) ?? 0);
        if (claim.token === 0) resource.waiters.set(claim.key, claim);
        else {
          resource.holders.set(claim.key, claim);
          resource.used += claim.count;
        }
      }
    }
    for (const [key, node, how, at] of state.ended) this.#ended.add(key, node, how, at);
  }
}

const newResource = ({ name, sort, permits }: Pick<Resource, 'name' | 'sort' | 'permits'>): Resource => {
  return { name, sort, permits, used: 0, holders: new Map(), waiters: new Map() };
};

function wrongTerms({ name, id, sort, permits, count, value }: AcquireCommand): Reason | undefined {
  if (count > permits) return 'count-above-permits';
  if (sort !== 'semaphore' && permits !== 1) return 'one-permit';
  if ((sort === 'claim') !== (name === claimsName)) return 'reserved-name';
  if (sort === 'claim') return value && pathSetOf(value, id, maxPatterns) ? undefined : 'invalid-claim';
  if ((sort === 'election') !== (value !== undefined)) return 'misplaced-value';
  if (value !== undefined && value.length > maxLeaderValueBytes) return 'value-too-large';
  return undefined;
}

const sizeOf = (claims: Iterable<Claim>): number =>
  Iterator.from(claims).reduce((sum, { pathSet }) => sum + (pathSet?.size ?? 0), 0);

/** Describes the holder that others wait for. For a claim on paths, includes its terms. */
const holderIn = ({ node, token, pathSet, value }: Claim): { readonly holder: KnownHolder } => ({
  holder: { node, token, ...(pathSet === undefined || value === undefined ? {} : { value }) },
});

function setUntil(claim: Claim, until: number, context: Context): void {
  claim.until = until;
  context.schedule(claim.key, until);
}

const emit = (name: string, event: GrantEvent, context: Context): void => context.emit(topicOf(name), event);

function emitGranted({ name, node, id, token, value }: Claim, context: Context): void {
  emit(name, { type: 'granted', node, id, token, ...(value === undefined ? {} : { value }) }, context);
}

const claimRow = row({
  node: knownNode,
  id: v.string(),
  count: v.number(),
  leaseMs: v.number(),
  value: v.optional(bytes()),
  token: v.number(),
  until: v.number(),
});

const snapshotSchema = v.strictObject({
  token: v.number(),
  resources: v.array(v.strictTuple([v.string(), v.picklist(grantSorts), v.number(), v.array(claimRow.schema)])),
  ended: v.array(v.strictTuple([v.string(), knownNode, endingSchema, v.number()])),
  epochs: v.optional(v.array(v.strictTuple([knownNode, v.number()]))),
});

/** The rows of the lock reducer: locks, the queue of each resource, an index of paths, and their sums. */

import { type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import {
  dateAt,
  never,
  onSession,
  type Payer,
  type RowReader,
  type Rows,
  sessionEndOf,
  table,
} from '../../../store/declare.ts';
import type { AcquireCommand } from './commands.ts';
import { type PathSet, pathSetOf } from './path-set.ts';

/** One acquisition, waiting or held. */
export interface LockEntry {
  readonly node: NodeId;
  /** Unique only within its node. */
  readonly id: string;
  /** The start of the node that asked. 0 if it named none. */
  readonly epoch: number;
  readonly name: string;
  readonly count: number;
  readonly leaseMs: number;
  value: Uint8Array | undefined;
  /** Set for claims on paths; derived from `value`. */
  pathSet: PathSet | undefined;
  /** Orders the waiters of a resource, and its holders. */
  position: number;
  /** 0 while waiting. */
  token: number;
  /** The agreed time at which the wait or the lease ends. */
  until: number;
}

/** It exists while a node holds it or waits for it. */
export interface Resource extends Pick<AcquireCommand, 'name' | 'sort' | 'permits'> {
  /** The permits that are held. */
  used: number;
  waiting: number;
  lastPosition: number;
  /** The sum of the sizes of its path sets. */
  patternSize: number;
}

/** The sums over the locks of one node. */
export interface NodeUsage {
  readonly node: NodeId;
  /** The latest of their epochs. */
  epoch: number;
  locks: number;
  claims: number;
  waitingClaims: number;
  patternSize: number;
}

interface Totals {
  /** The highest token that was ever granted. */
  lastToken: number;
  /** An estimate of the size of all locks. */
  bytes: number;
}

type LockKey = readonly [node: NodeId, id: string];
type LockRow = readonly [
  epoch: number,
  name: string,
  count: number,
  leaseMs: number,
  position: number,
  token: number,
  until: number,
  value: Uint8Array | undefined,
];
type ResourceRow = readonly [Resource['sort'], permits: number, used: number, waiting: number, last: number, number];

const locks = table<LockKey, LockRow>('grant.grant');
const resources = table<[name: string], ResourceRow>('grant.resource');
const holders = table<[name: string, position: number], LockKey>('grant.holder');
const waiters = table<[name: string, position: number], LockKey>('grant.waiter');
/** Claims by the leading folders of their patterns. */
const byHead = table<[head: string, ...LockKey]>('grant.head');
const byOwner = table<[owner: string, ...LockKey]>('grant.owner');
const nodes = table<[node: NodeId], readonly [number, number, number, number, number]>('grant.node');
const totals = table<[], readonly [lastToken: number, bytes: number]>('grant.totals');

/** A stored value begins with one of these bytes, so that none looks like the reference to a large value. */
const plainValue = 0;
const claimValue = 1;
/** Roughly what a lock takes besides its value, and less than it took in any snapshot. */
const lockBytes = 128;

export const keyOf = ({ node, id }: Pick<LockEntry, 'node' | 'id'>): string => `${node}/${id}`;
export const payerOf = (node: NodeId): Payer => ({ node, name: 'locks' });

/** Who has asked for a lock through a flow. A run that stands in for another home also names the agent there. */
export interface Taker {
  readonly run: string;
  readonly agent?: string | undefined;
}

/** Parts the run from the agent in the value of a lock. No UTF-8 text contains this byte. */
const separator = 0xff;

export function encodeTaker({ run, agent }: Taker): Uint8Array {
  const encoder = new TextEncoder();
  const first = encoder.encode(run);
  return agent === undefined ? first : Uint8Array.of(...first, separator, ...encoder.encode(agent));
}

/** Returns undefined for the lock of a process. */
export function takerOf({ node, value }: LockEntry): Taker | undefined {
  if (node !== noNode || value === undefined) return undefined;
  const decoder = new TextDecoder();
  const end = value.indexOf(separator);
  if (end < 0) return { run: decoder.decode(value) };
  return { run: decoder.decode(value.subarray(0, end)), agent: decoder.decode(value.subarray(end + 1)) };
}

export const newResource = ({ name, sort, permits }: Pick<Resource, 'name' | 'sort' | 'permits'>): Resource => {
  return { name, sort, permits, used: 0, waiting: 0, lastPosition: 0, patternSize: 0 };
};

/** Serves one call of the reducer. It returns the same object each time that it is asked for a lock or a resource. */
export class LockReader {
  /** How many claims it has read and parsed. */
  claimsRead = 0;
  protected readonly locks = new Map<string, LockEntry>();
  protected readonly resources = new Map<string, Resource>();
  /** The results of `claimsNear`. */
  protected near: Map<string, readonly LockEntry[]> | undefined;
  readonly #rows: RowReader;
  #usage: NodeUsage | undefined;
  #totals: Totals | undefined;

  constructor(rows: RowReader) {
    this.#rows = rows;
  }

  lock(node: NodeId, id: string): LockEntry | undefined {
    const known = this.locks.get(id + node);
    if (known !== undefined) return known;
    const row = this.#rows.get(locks, [node, id]);
    if (row === undefined) return undefined;
    const [epoch, name, count, leaseMs, position, token, until, stored] = row;
    const value = stored?.subarray(1);
    const pathSet = value && stored?.[0] === claimValue ? pathSetOf(value, id, Number.POSITIVE_INFINITY) : undefined;
    if (pathSet !== undefined) this.claimsRead += 1;
    const lock = { node, id, epoch, name, count, leaseMs, value, pathSet, position, token, until };
    this.locks.set(id + node, lock);
    return lock;
  }

  resource(name: string): Resource | undefined {
    const known = this.resources.get(name);
    if (known !== undefined) return known.used + known.waiting > 0 ? known : undefined;
    const row = this.#rows.get(resources, [name]);
    if (row === undefined) return undefined;
    const [sort, permits, used, waiting, lastPosition, patternSize] = row;
    const resource = { name, sort, permits, used, waiting, lastPosition, patternSize };
    this.resources.set(name, resource);
    return resource;
  }

  /** Returns the date at which a lease or a wait ends. */
  dateOf(until: number): number {
    return until >= never ? until : dateAt(this.#rows, until);
  }

  /** Whether a process, and not only a run, holds something or waits for it. */
  get hasLeases(): boolean {
    return this.#rows.range(locks, []).some(([, row]) => row[6] !== never);
  }

  /** Returns when the lease of a held lock ends unless it is renewed. */
  leaseEndOf({ node, id, until }: LockEntry): number {
    return until === onSession ? (sessionEndOf(this.#rows, ['grant', node, id]) as number) : until;
  }

  /** The result is valid until the store changes. */
  usage(node: NodeId): NodeUsage {
    if (this.#usage?.node === node) return this.#usage;
    const [epoch, locks, claims, waitingClaims, patternSize] = this.#rows.get(nodes, [node]) ?? [0, 0, 0, 0, 0];
    this.#usage = { node, epoch, locks, claims, waitingClaims, patternSize };
    return this.#usage;
  }

  totals(): Totals {
    if (this.#totals !== undefined) return this.#totals;
    const [lastToken, bytes] = this.#rows.get(totals, []) ?? [0, 0];
    this.#totals = { lastToken, bytes };
    return this.#totals;
  }

  /** Yields the nodes that have locks, in order. */
  nodes(): IteratorObject<NodeId> {
    return this.#rows.range(nodes, []).map(([[node]]) => node);
  }

  /** Yields the names of the resources, in order. */
  names(after?: string): IteratorObject<string> {
    return this.#rows.range(resources, [], after === undefined ? {} : { after: [after] }).map(([[name]]) => name);
  }

  /** Yields the names of the resources that have waiters, in order. Each takes one lookup, however long its queue is. */
  *contended(after: string): Generator<string, void> {
    const next = (name: string): string | undefined => this.#rows.first(waiters, [], { after: [name] })?.[0][0];
    for (let name = next(after); name !== undefined; name = next(name)) yield name;
  }

  /** Yields them in the order in which they were granted. */
  holders(name: string, afterPosition?: number): IteratorObject<LockEntry> {
    const range = afterPosition === undefined ? {} : { after: [name, afterPosition] as [string, number] };
    return this.#rows.range(holders, [name], range).map(([, key]) => this.#indexed(...key));
  }

  /** Yields them in the order in which they came. */
  waiters(name: string): IteratorObject<LockEntry> {
    return this.#rows.range(waiters, [name]).map(([, key]) => this.#indexed(...key));
  }

  /** Yields the locks of a node in the order of their ids. */
  locksOf(node: NodeId, afterId: string): IteratorObject<LockEntry> {
    return this.#rows.range(locks, [node], { after: [node, afterId] }).map(([key]) => this.#indexed(...key));
  }

  claimsOf(owner: string): IteratorObject<LockEntry> {
    return this.#rows.range(byOwner, [owner]).map(([[, node, id]]) => this.#indexed(node, id));
  }

  /** Returns the claims with a pattern whose head begins with this one, or with which this one begins. */
  claimsNear(head: string): readonly LockEntry[] {
    this.near ??= new Map();
    const known = this.near.get(head);
    if (known !== undefined) return known;
    const found: LockEntry[] = [];
    for (let end = 0; end < head.length; end = head.indexOf('/', end) + 1) {
      for (const [[, node, id]] of this.#rows.range(byHead, [head.slice(0, end)])) found.push(this.#indexed(node, id));
    }
    for (const [[longer, node, id]] of this.#rows.range(byHead, [], { from: [head] })) {
      if (!longer.startsWith(head)) break;
      found.push(this.#indexed(node, id));
    }
    this.near.set(head, found);
    return found;
  }

  #indexed(node: NodeId, id: string): LockEntry {
    const lock = this.lock(node, id);
    if (lock === undefined) throw new Error(`An index names the grant ${keyOf({ node, id })}, which does not exist.`);
    return lock;
  }
}

/** To change more of a lock than `until`, remove it, change it, and add it again. */
export class LockStore extends LockReader {
  readonly #rows: Rows;

  constructor(rows: Rows) {
    super(rows);
    this.#rows = rows;
  }

  add(lock: LockEntry, resource: Resource): void {
    const { node, id, name, position, token, pathSet } = lock;
    const [rows, payer] = [this.#rows, payerOf(node)];
    this.locks.set(id + node, lock);
    this.resources.set(name, resource);
    this.save(lock);
    rows.put(token === 0 ? waiters : holders, [name, position], [node, id], payer);
    if (pathSet !== undefined) {
      rows.put(byOwner, [pathSet.owner, node, id], true, payer);
      for (const { head } of pathSet.patterns) rows.put(byHead, [head, node, id], true, payer);
    }
    resource.lastPosition = Math.max(resource.lastPosition, position);
    this.#count(lock, resource, 1);
  }

  remove(lock: LockEntry, resource: Resource): void {
    const { node, id, name, position, token, pathSet } = lock;
    const rows = this.#rows;
    this.locks.delete(id + node);
    rows.delete(locks, [node, id]);
    rows.delete(token === 0 ? waiters : holders, [name, position]);
    if (pathSet !== undefined) {
      rows.delete(byOwner, [pathSet.owner, node, id]);
      for (const { head } of pathSet.patterns) rows.delete(byHead, [head, node, id]);
    }
    this.#count(lock, resource, -1);
  }

  save({ node, id, epoch, name, count, leaseMs, position, token, until, value, pathSet }: LockEntry): void {
    const stored = value && new Uint8Array(1 + value.length);
    stored?.fill(pathSet === undefined ? plainValue : claimValue, 0, 1).set(value as Uint8Array, 1);
    this.#rows.put(locks, [node, id], [epoch, name, count, leaseMs, position, token, until, stored], payerOf(node));
  }

  addToTotals(token: number, bytes: number, payer: Payer): void {
    const sums = this.totals();
    sums.lastToken = Math.max(sums.lastToken, token);
    sums.bytes += bytes;
    this.#rows.put(totals, [], [sums.lastToken, sums.bytes], payer);
  }

  #count(lock: LockEntry, resource: Resource, sign: 1 | -1): void {
    const { node, token, pathSet } = lock;
    const [rows, payer] = [this.#rows, payerOf(node)];
    const usage = this.usage(node);
    usage.locks += sign;
    if (token === 0) resource.waiting += sign;
    else resource.used += sign * lock.count;
    if (pathSet !== undefined) {
      this.near = undefined;
      usage.claims += sign;
      usage.waitingClaims += token === 0 ? sign : 0;
      usage.patternSize += sign * pathSet.size;
      resource.patternSize += sign * pathSet.size;
    }
    const { name, sort, permits, used, waiting, lastPosition, patternSize } = resource;
    if (used + waiting === 0) rows.delete(resources, [name]);
    else rows.put(resources, [name], [sort, permits, used, waiting, lastPosition, patternSize], payer);
    usage.epoch = usage.locks === 0 ? 0 : Math.max(usage.epoch, lock.epoch);
    const { epoch, claims, waitingClaims } = usage;
    if (usage.locks === 0) rows.delete(nodes, [node]);
    else rows.put(nodes, [node], [epoch, usage.locks, claims, waitingClaims, usage.patternSize], payer);
    this.addToTotals(token, sign * (lockBytes + (lock.value?.length ?? 0)), payer);
  }
}

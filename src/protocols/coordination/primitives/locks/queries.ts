/** Reads the state of locks: for queries, and for the rules. */
import { parsePatterns } from '../../../../base/checks/path-patterns.ts';
import { byText } from '../../../../base/collections/sorted.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { type Answer, done } from '../../../store/declare.ts';
import {
  type Ending,
  type KnownHolder,
  type LeaderState,
  type LockQuery,
  type LockStatus,
  maxListed,
  maxListedOfEach,
  namesInPage,
} from './commands.ts';
import { PathConflicts } from './path-conflicts.ts';
import { claimsName } from './path-set.ts';
import { refused } from './refusals.ts';
import { keyOf, type LockEntry, type LockReader, type Resource, takerOf } from './store.ts';

/** The most bytes of claims in a page, well below the answer limit. The first claim is always included. */
const maxPageBytes = 64 * 1024;

type Shown = Pick<LockQuery & { kind: 'grant.list' }, 'runs' | 'agents'>;

export type EndingOf = (node: NodeId, id: string) => Ending | undefined;

/** Serves one call of the reducer. */
export class LockQueries {
  readonly paths: PathConflicts;
  readonly #store: LockReader;
  readonly #endingOf: EndingOf;

  constructor(store: LockReader, endingOf: EndingOf) {
    this.paths = new PathConflicts(store);
    this.#store = store;
    this.#endingOf = endingOf;
  }

  answer(query: LockQuery): Answer {
    switch (query.kind) {
      case 'grant.standing':
        return done(this.status(query.node as NodeId, query.id));
      case 'grant.inspect':
        return done(this.#inspect(query.name, maxListed, query));
      case 'grant.leader':
        return done(this.#leader(query.name));
      case 'grant.list':
        return done(this.#list(query.after, query));
      case 'grant.claims':
        return this.#claims(query);
    }
  }

  status(node: NodeId, id: string): LockStatus {
    const lock = this.#store.lock(node, id);
    if (lock === undefined) {
      const how = this.#endingOf(node, id);
      return how === undefined ? { state: 'unknown' } : { state: 'ended', how };
    }
    if (lock.token !== 0) return { state: 'granted', token: lock.token };
    const resource = this.#store.resource(lock.name);
    const blocker = resource && this.blockerOf(lock, resource);
    return { state: 'waiting', ...(blocker && { holder: holderOf(blocker) }) };
  }

  /** Returns a lock that this one must wait for. */
  blockerOf(lock: LockEntry, { name, permits, used, waiting }: Resource): LockEntry | undefined {
    if (lock.pathSet !== undefined) return this.paths.blockerOf(lock);
    const [next = lock] = waiting === 0 ? [] : this.#store.waiters(name);
    if (next === lock && used + lock.count <= permits) return undefined;
    const [holder = next] = this.#store.holders(name);
    return holder;
  }

  #leader(name: string): LeaderState {
    const [lock] = this.#store.resource(name)?.sort === 'election' ? this.#store.holders(name) : [];
    if (lock?.value === undefined) return { token: this.#store.totals().lastToken };
    return { token: lock.token, leader: { node: lock.node, value: lock.value } };
  }

  /** Describes a resource with up to `most` holders and `most` waiters. Returns undefined for claims. */
  #inspect(name: string, most: number, shown: Shown): Value {
    const resource = this.#store.resource(name);
    if (resource === undefined || resource.sort === 'claim') return undefined;
    const { sort, permits, used, waiting } = resource;
    const runOf = (lock: LockEntry) => {
      const taker = shown.runs && takerOf(lock);
      return shown.agents ? taker : taker && { run: taker.run };
    };
    const holders = Array.from(this.#store.holders(name).take(most), (lock) => {
      const { node, token, count } = lock;
      return { node, token, count, leaseEndsAt: this.#store.dateOf(this.#store.leaseEndOf(lock)), ...runOf(lock) };
    });
    const waiters = Array.from(this.#store.waiters(name).take(most), (lock) => {
      return { node: lock.node, count: lock.count, waitsUntil: this.#store.dateOf(lock.until), ...runOf(lock) };
    });
    return { name, sort, permits, free: Math.max(0, permits - used), holders, waiters, waiting };
  }

  #list(after: string | undefined, shown: Shown): Value {
    // The id of a run is several times as long as that of a node.
    const size = shown.runs ? namesInPage / 5 : namesInPage;
    const page = [...this.#store.names(after).take(size)];
    const locks = page.flatMap((name) => this.#inspect(name, maxListedOfEach, shown) ?? []);
    return { grants: locks, ...(page.length < size ? {} : { next: page.at(-1) }) };
  }

  #claims({ overlapping, after = '' }: LockQuery & { kind: 'grant.claims' }): Answer {
    const wanted = parsePatterns([overlapping ?? '**']);
    if (wanted === undefined) return refused('INVALID_ARGUMENT', { reason: 'not-a-path' });
    const asked = this.paths.overlapping(wanted).filter((claim) => keyOf(claim) > after);
    asked.sort((a, b) => byText(keyOf(a), keyOf(b)));
    let bytes = 0;
    const full = asked.findIndex(({ value }, index) => {
      bytes += 128 + (value?.length ?? 0);
      return index > 0 && bytes > maxPageBytes;
    });
    const page = full < 0 ? asked : asked.slice(0, full);
    const queue = page.some(({ token }) => token === 0) ? [...this.#store.waiters(claimsName)] : [];
    const claims = page.map((claim) => {
      const { node, token, until, value } = claim;
      return { node, token, place: token > 0 ? 0 : queue.indexOf(claim) + 1, until: this.#store.dateOf(until), value };
    });
    return done({ claims, ...(full < 0 ? {} : { next: keyOf(page.at(-1) as LockEntry) }) });
  }
}

/** Describes the holder that others wait for. For a claim on paths, includes its value. */
export const holderOf = ({ node, token, pathSet, value }: LockEntry): KnownHolder => {
  return { node, token, ...(pathSet === undefined || value === undefined ? {} : { value }) };
};

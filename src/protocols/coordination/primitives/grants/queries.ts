/** Reads the state of grants: for queries, and for the rules. */
import { parsePatterns } from '../../../../base/checks/path-patterns.ts';
import { byText } from '../../../../base/collections/sorted.ts';
import { type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { type Answer, done } from '../../../store/declare.ts';
import {
  type Ending,
  type GrantQuery,
  type GrantStatus,
  type KnownHolder,
  type LeaderState,
  maxListed,
  maxListedOfEach,
  namesInPage,
} from './commands.ts';
import { PathConflicts } from './path-conflicts.ts';
import { claimsName } from './path-set.ts';
import { refused } from './refusals.ts';
import { type Grant, type GrantReader, keyOf, type Resource } from './store.ts';

/** The most bytes of claims in a page, well below the answer limit. The first claim is always included. */
const maxPageBytes = 64 * 1024;

export type EndingOf = (node: NodeId, id: string) => Ending | undefined;

/** Serves one call of the reducer. */
export class GrantQueries {
  readonly paths: PathConflicts;
  readonly #store: GrantReader;
  readonly #endingOf: EndingOf;

  constructor(store: GrantReader, endingOf: EndingOf) {
    this.paths = new PathConflicts(store);
    this.#store = store;
    this.#endingOf = endingOf;
  }

  answer(query: GrantQuery): Answer {
    switch (query.kind) {
      case 'grant.standing':
        return done(this.status(query.node as NodeId, query.id));
      case 'grant.inspect':
        return done(this.#inspect(query.name, maxListed, query.runs));
      case 'grant.leader':
        return done(this.#leader(query.name));
      case 'grant.list':
        return done(this.#list(query.after, query.runs));
      case 'grant.claims':
        return this.#claims(query);
    }
  }

  status(node: NodeId, id: string): GrantStatus {
    const grant = this.#store.grant(node, id);
    if (grant === undefined) {
      const how = this.#endingOf(node, id);
      return how === undefined ? { state: 'unknown' } : { state: 'ended', how };
    }
    if (grant.token !== 0) return { state: 'granted', token: grant.token };
    const resource = this.#store.resource(grant.name);
    const blocker = resource && this.blockerOf(grant, resource);
    return { state: 'waiting', ...(blocker && { holder: holderOf(blocker) }) };
  }

  /** Returns a grant that this one must wait for. */
  blockerOf(grant: Grant, { name, permits, used, waiting }: Resource): Grant | undefined {
    if (grant.pathSet !== undefined) return this.paths.blockerOf(grant);
    const [next = grant] = waiting === 0 ? [] : this.#store.waiters(name);
    if (next === grant && used + grant.count <= permits) return undefined;
    const [holder = next] = this.#store.holders(name);
    return holder;
  }

  #leader(name: string): LeaderState {
    const [grant] = this.#store.resource(name)?.sort === 'election' ? this.#store.holders(name) : [];
    if (grant?.value === undefined) return { token: this.#store.totals().lastToken };
    return { token: grant.token, leader: { node: grant.node, value: grant.value } };
  }

  /** Describes a resource with up to `most` holders and `most` waiters. Returns undefined for claims. */
  #inspect(name: string, most: number, showsRuns = false): Value {
    const resource = this.#store.resource(name);
    if (resource === undefined || resource.sort === 'claim') return undefined;
    const { sort, permits, used, waiting } = resource;
    const runOf = ({ node, value }: Grant) => showsRuns && node === noNode && { run: new TextDecoder().decode(value) };
    const holders = Array.from(this.#store.holders(name).take(most), (grant) => {
      const { node, token, count } = grant;
      return { node, token, count, leaseEndsAt: this.#store.dateOf(this.#store.leaseEndOf(grant)), ...runOf(grant) };
    });
    const waiters = Array.from(this.#store.waiters(name).take(most), (grant) => {
      return { node: grant.node, count: grant.count, waitsUntil: this.#store.dateOf(grant.until), ...runOf(grant) };
    });
    return { name, sort, permits, free: Math.max(0, permits - used), holders, waiters, waiting };
  }

  #list(after: string | undefined, showsRuns = false): Value {
    // The id of a run is several times as long as that of a node.
    const size = showsRuns ? namesInPage / 5 : namesInPage;
    const page = [...this.#store.names(after).take(size)];
    const grants = page.flatMap((name) => this.#inspect(name, maxListedOfEach, showsRuns) ?? []);
    return { grants, ...(page.length < size ? {} : { next: page.at(-1) }) };
  }

  #claims({ overlapping, after = '' }: GrantQuery & { kind: 'grant.claims' }): Answer {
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
    return done({ claims, ...(full < 0 ? {} : { next: keyOf(page.at(-1) as Grant) }) });
  }
}

/** Describes the holder that others wait for. For a claim on paths, includes its value. */
export const holderOf = ({ node, token, pathSet, value }: Grant): KnownHolder => {
  return { node, token, ...(pathSet === undefined || value === undefined ? {} : { value }) };
};

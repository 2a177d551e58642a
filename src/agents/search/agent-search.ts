/** Implements `agents.find`: merges the matches of the registry with those among the agents that the validators keep. */

import * as v from 'valibot';
import { ignoring } from '../../base/catching.ts';
import { checkCall, text, wholeFrom } from '../../base/checks/arguments.ts';
import { defensiveCopy } from '../../base/collections/defensive-copy.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId } from '../../base/value.ts';
import { type Criteria, compileCriteria, type Test } from '../../crdt/registry/criteria.ts';
import { type AgentRecord, agentIdProblem } from '../../crdt/registry/record.ts';
import { completeFields } from '../../crdt/registry/record-fields.ts';
import { type FindOptions, type FoundAgent, type FoundAgents, maxFound } from '../../crdt/registry/search.ts';
import type { LocalRegistry } from '../../protocols/registry/local-registry.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { type CommandClient, orderingOptions, parseReply, unwrap } from '../../protocols/store/store.ts';
import { candidatesSchema, kindsSchema, maxCandidates, maxFoundIds } from '../states/commands.ts';
import { decodeMetadata, defaultZone } from '../states/terms.ts';
import { indexerAmong, type KindHosts } from '../supervision/kind-hosts.ts';
import { decodeDescription } from './metadata.ts';
import { type Plan, planOf } from './plan.ts';

export interface SearchParts {
  readonly client: Pick<CommandClient, 'query' | 'pages'>;
  readonly registry: Pick<LocalRegistry, 'lookup' | 'query'>;
  /** The kinds with `idleMs`, as their hosts announce them. */
  readonly kinds: { readonly hosts: Pick<KindHosts, 'of'>; has(kind: string): boolean; names(): Iterable<string> };
}

/** A page ends early after this many reads beyond the first of each kind. They pass over some 20,000 agents. */
const maxReads = 50;

const findArguments = v.object({
  limit: v.optional(wholeFrom(1, maxFound), 100),
  prefix: v.optional(v.union([v.literal(''), text(256)], 'must be a string of at most 256 bytes, well-formed'), ''),
  after: v.optional(text(256)),
  ...orderingOptions,
});

/** An agent as the criteria see it. A sleeping one has no node and no claim. */
type Candidate = Omit<AgentRecord, 'node' | 'claimedAt' | 'strong'> & { readonly node?: NodeId | undefined };

/** A kind that may have matches. */
interface Searched {
  readonly kind: string;
  readonly blank: Candidate;
  readonly plan: Plan;
  readonly isIndexing: boolean;
}

export interface Wanted extends OrderingOptions {
  readonly count: number;
  readonly exclude: readonly AgentId[];
}

/** What one page covers. */
interface Range {
  readonly limit: number;
  readonly prefix: string;
  readonly after: AgentId;
  readonly wait: OrderingOptions;
}

/** The matches among the stored agents. If the search has stopped early, `through` is the last id that it has passed. */
interface Stored {
  readonly matches: readonly Candidate[];
  readonly through?: AgentId;
}

export class AgentSearch {
  readonly #parts: SearchParts;

  constructor(parts: SearchParts) {
    this.#parts = parts;
  }

  async find(criteria: Criteria | undefined, options: FindOptions = {}): Promise<FoundAgents> {
    const { limit, prefix, after = '', ...wait } = checkCall('find', findArguments, options);
    const copy = defensiveCopy(criteria); // The caller may change them meanwhile.
    const tests = compileCriteria(copy);
    const mayHavePrefix = ({ kind }: Searched): boolean =>
      `${kind}/`.startsWith(prefix) || prefix.startsWith(`${kind}/`);
    const kinds = (await this.#kindsFor(tests, wait)).filter(mayHavePrefix);
    // One more than the limit tells whether there is a next page.
    const { matches, through } = await this.#stored(kinds, tests, { limit: limit + 1, prefix, after, wait });
    const isInPage = ({ id }: Candidate): boolean =>
      id > after && id.startsWith(prefix) && (through === undefined || id <= through);
    const awake = this.#parts.registry.query(copy).filter(isInPage);
    const byId = new Map<AgentId, Candidate>([...awake.slice(0, limit + 1), ...matches].map((one) => [one.id, one]));
    const ids = [...byId.keys()].sort();
    const readsMetadata = tests.some(({ path }) => path[0] === 'custom');
    return {
      agents: ids.slice(0, limit).map((id) => foundOf(byId.get(id) as Candidate)),
      next: ids.length > limit ? ids[limit - 1] : through,
      indexing: kinds.flatMap(({ kind, isIndexing }) => (isIndexing && readsMetadata ? [kind] : [])),
    };
  }

  /**
   * Resolves with up to `count` sleeping agents that match, and that a live host could wake. Returns undefined at once
   * if no hosted kind can match, so that other searches need no validators.
   */
  wakeable(criteria: Criteria, { count, exclude, ...wait }: Wanted): Promise<AgentId[]> | undefined {
    const { kinds, registry } = this.#parts;
    const tests = compileCriteria(criteria);
    const announced = tests.filter(({ path }) => path[0] === 'kind' || path[0] === 'capabilities');
    const hosted = [...kinds.names()].filter((kind) =>
      kinds.hosts.of(kind).some(({ capabilities }) => announced.every((test) => test.holds({ kind, capabilities }))),
    );
    if (hosted.length === 0) return undefined;
    const search = async (): Promise<AgentId[]> => {
      const searched = (await this.#kindsFor(tests, wait)).filter(({ kind }) => hosted.includes(kind));
      const found: AgentId[] = [];
      for (let after: AgentId | undefined = ''; after !== undefined && found.length < count; ) {
        const range = { limit: count + exclude.length, prefix: '', after, wait };
        const { matches, through }: Stored = await this.#stored(searched, tests, range);
        // An agent may have woken meanwhile.
        const isFit = (id: AgentId): boolean => !exclude.includes(id) && registry.lookup(id)?.health !== 'unhealthy';
        found.push(...matches.map(({ id }) => id).filter(isFit));
        after = through;
      }
      return found.slice(0, count);
    };
    // Validators of 0.2.0 have no index, so only awake agents count.
    return search().catch((error: unknown) => ignoring('WRONG_VERSION')(error) ?? []);
  }

  /** Returns the kinds of sleeping agents that may have matches, in the order of the ids of their agents. */
  async #kindsFor(tests: readonly Test[], wait: OrderingOptions): Promise<Searched[]> {
    const { client, kinds: sleeping } = this.#parts;
    const searched: Searched[] = [];
    for await (const { kinds } of client.pages({ kind: 'states.kinds' }, kindsSchema, ({ next }) => next, wait)) {
      for (const [kind, edition, isSweeping, description] of kinds) {
        const hosts = sleeping.hosts.of(kind);
        const [host] = hosts;
        // The description stands for a kind while none of its hosts runs.
        if (!sleeping.has(kind) && (host !== undefined || description === undefined)) continue;
        // A host of 0.2.0 stores no description.
        const fields = description ? decodeDescription(description) : { capabilities: host?.capabilities ?? [] };
        const blank = { id: '', ...completeFields({ ...fields, kind }, defaultZone) };
        const plan = planOf(tests, blank);
        // The newest host may not have begun its sweep yet.
        const isIndexing = isSweeping || (indexerAmong(hosts)?.edition ?? edition) !== edition;
        if (plan !== undefined) searched.push({ kind, blank, plan, isIndexing });
      }
    }
    return searched.sort((a, b) => (`${a.kind}/` < `${b.kind}/` ? -1 : 1));
  }

  async #stored(kinds: readonly Searched[], tests: readonly Test[], range: Range): Promise<Stored> {
    const { after, limit: wanted } = range;
    const matches: Candidate[] = [];
    let reads = 0;
    for (const searched of kinds) {
      if (after > `${searched.kind}/` && !after.startsWith(`${searched.kind}/`)) continue;
      for (let cursor: AgentId | undefined = after; cursor !== undefined; ) {
        // If the first candidates have not sufficed, the tests refuse many.
        const limit: number = cursor === after ? Math.min(wanted - matches.length, maxCandidates) : maxCandidates;
        const { candidates, next } = await this.#read(searched, { ...range, after: cursor, limit });
        matches.push(...candidates.filter((one) => tests.every((test) => test.holds(one as Partial<AgentRecord>))));
        if (matches.length >= wanted) return { matches, through: (matches.at(-1) as Candidate).id };
        if (next !== undefined && ++reads >= maxReads) return { matches, through: next };
        cursor = next;
      }
    }
    return { matches };
  }

  async #read(
    { kind, blank, plan }: Searched,
    { limit, prefix, after, wait }: Range,
  ): Promise<{ readonly candidates: Candidate[]; readonly next: AgentId | undefined }> {
    const { client, registry } = this.#parts;
    const left = plan.ids?.filter((id) => id > after && id.startsWith(prefix) && agentIdProblem(id) === undefined);
    const ids = left?.slice(0, maxFoundIds);
    const query = {
      kind: 'states.find',
      of: kind,
      prefix,
      clauses: plan.clauses,
      ids,
      after: after || undefined,
      limit,
    };
    const { agents, next } = parseReply(candidatesSchema, unwrap(await client.query(query, wait)));
    const candidates = agents.map(([id, zone, metadata, node]): Candidate => {
      const awake = registry.lookup(id);
      // The registry hears of new metadata later than the validators do.
      const custom = { ...blank.custom, ...decodeMetadata(metadata) };
      return awake === undefined ? { ...blank, id, zone, node, custom } : { ...awake, custom };
    });
    return { candidates, next: next ?? (left?.length === ids?.length ? undefined : ids?.at(-1)) };
  }
}

const foundOf = ({ id, kind, node, zone, capabilities, version, custom }: Candidate): FoundAgent => ({
  id,
  kind,
  node,
  zone,
  capabilities,
  version,
  custom,
});

/** Implements `agents.find`: merges the matches of the registry with those among the agents that the homes keep. */

import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { checkCall, text, wholeFrom } from '../../../base/checks/arguments.ts';
import { defensiveCopy } from '../../../base/encoding/payload-copy.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId } from '../../../base/value.ts';
import { type Criteria, compileCriteria, type Test } from '../../../crdt/registry/criteria.ts';
import { type AgentRecord, agentIdProblem } from '../../../crdt/registry/record.ts';
import { completeFields } from '../../../crdt/registry/record-fields.ts';
import { type FindOptions, type FoundAgent, type FoundAgents, maxFound } from '../../../crdt/registry/search.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isRetryable, orderingOptions, parseReply, unwrap } from '../../../protocols/store/store.ts';
import { agentsThatAre } from '../../../work/gone-queries.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import { askEach } from '../../../work/homes/listing.ts';
import { rootName, zoneIn } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { indexerAmong, type KindHosts } from '../../shared/hosts/kind-hosts.ts';
import { decodeDescription } from '../../shared/kinds/metadata.ts';
import { candidatesSchema, kindsSchema, maxCandidates, maxFoundIds } from '../../shared/states/commands.ts';
import { decodeMetadata, defaultZone } from '../../shared/states/terms.ts';
import { homesToSearch, mayMatch } from './homes-to-search.ts';
import { type Plan, planOf } from './plan.ts';

export interface SearchParts {
  readonly homes: Homes;
  readonly registry: Pick<LocalRegistry, 'lookup' | 'query'>;
  /** The durable kinds, as their hosts announce them. */
  readonly kinds: {
    readonly hosts: Pick<KindHosts, 'of' | 'serving'>;
    has(kind: string): boolean;
    names(): Iterable<string>;
  };
}

/** A page ends early after this many reads beyond the first of each kind. They pass over some 20,000 agents. */
const maxReads = 50;

export const findArguments = v.object({
  limit: v.optional(wholeFrom(1, maxFound), 100),
  prefix: v.optional(v.union([v.literal(''), text(256)], 'must be a string of at most 256 bytes, well-formed'), ''),
  after: v.optional(text(256)),
  home: v.optional(v.string('must be the name of a home')),
  ...orderingOptions,
});

/** An agent as the criteria see it. A sleeping one has no node and no claim. */
export type Candidate = Omit<AgentRecord, 'node' | 'claimedAt' | 'strong'> & {
  readonly node?: NodeId | undefined;
  /** The home that has listed it. */
  readonly keeper?: Home;
};

export type Candidates = Omit<FoundAgents, 'agents'> & { readonly agents: readonly Candidate[] };

/** A kind that may have matches. */
interface Searched {
  readonly home: Home;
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
  readonly isWanted?: (id: AgentId) => boolean;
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
    const page = await this.candidates(criteria, options);
    return { ...page, agents: page.agents.map(foundOf) };
  }

  /** Like `find`, with all fields of each agent. */
  async candidates(criteria: Criteria | undefined, options: FindOptions): Promise<Candidates> {
    const { limit, prefix, after = '', home: only, ...wait } = checkCall('find', findArguments, options);
    const copy = defensiveCopy(criteria); // The caller may change the criteria meanwhile.
    const tests = compileCriteria(copy);
    const mayHavePrefix = ({ kind }: Searched): boolean =>
      `${kind}/`.startsWith(prefix) || prefix.startsWith(`${kind}/`);
    const searchIn = async (home: Home) => {
      const kinds = (await this.#kindsFor(home, tests, wait)).filter(mayHavePrefix);
      const isWanted = (id: AgentId): boolean => only === undefined || this.homeOf(id, home) === only;
      // One more than the limit tells whether there is a next page.
      return { kinds, ...(await this.#stored(kinds, tests, { limit: limit + 1, prefix, after, isWanted, wait })) };
    };
    const homes = only === undefined ? await homesToSearch(this.#parts, tests, prefix, wait) : [this.#homeNamed(only)];
    const absent: string[] = [];
    const parts = await askEach(homes, searchIn, (name) => absent.push(name));
    // The page ends where the first home has stopped, because that may have further matches behind it.
    const [through] = parts.flatMap((part) => part.through ?? []).sort();
    const isInPage = ({ id }: Candidate): boolean =>
      id > after && id.startsWith(prefix) && (through === undefined || id <= through);
    const isInHome = ({ id }: Candidate): boolean =>
      only === undefined || this.homeOf(id, this.#parts.homes.known(id)) === only;
    const registered = this.#parts.registry.query(copy).filter(isInPage).filter(isInHome);
    const matches = parts.flatMap((part) => part.matches).filter(isInPage);
    const stored = new Set(matches.map(({ id }) => id));
    const unstored = registered.filter(({ id }) => !stored.has(id));
    const present = homes.filter(({ name }) => !absent.includes(name));
    const awake = await this.#withoutGuests(unstored, present, wait);
    const byId = new Map<AgentId, Candidate>([...awake.slice(0, limit + 1), ...matches].map((one) => [one.id, one]));
    const ids = [...byId.keys()].sort();
    const readsMetadata = tests.some(({ path }) => path[0] === 'custom');
    const indexing = parts.flatMap(({ kinds }) => kinds).filter(({ isIndexing }) => isIndexing && readsMetadata);
    return {
      agents: ids.slice(0, limit).map((id) => byId.get(id) as Candidate),
      next: ids.length > limit ? ids[limit - 1] : through,
      indexing: [...new Set(indexing.map(({ kind }) => kind))],
      ...(absent.length > 0 && { absent }),
    };
  }

  /** An agent that is awake only because it was asked is in the registry too. */
  async #withoutGuests(awake: Candidate[], present: readonly Home[], wait: OrderingOptions): Promise<Candidate[]> {
    const { kinds, homes } = this.#parts;
    const ids = awake.map(({ id }) => id).filter((id) => kinds.has(kindAbove(id)));
    const byHome = Map.groupBy(ids, (id) => homes.known(id));
    const asking = present.map((home) => agentsThatAre('guests', home.store, byHome.get(home) ?? [], wait));
    const guests = new Set((await Promise.all(asking)).flat());
    return awake.filter(({ id }) => !guests.has(id));
  }

  /** A single process keeps the agents of all zones in one store, so their ids decide. */
  homeOf(id: AgentId, keeper: Home | undefined): string | undefined {
    return this.#parts.homes.schemeOf(kindAbove(id)) === 'zone' ? zoneIn(id) : keeper?.name;
  }

  #homeNamed(name: string): Home {
    const { homes } = this.#parts;
    const all = homes.all();
    const home = all.length === 1 ? all[0] : all.find((one) => one.name === name);
    if (home !== undefined) return home;
    const text = `There is no home '${name}' to search. 'quorate homes' lists them.`;
    throw new QuorateError('NOT_FOUND', text, { home: name });
  }

  /**
   * Resolves with up to `count` sleeping agents that match, and that a live host could wake. Returns undefined at once
   * if no hosted kind can match, so that other searches need no validators. It waits for no home once it has enough, and
   * rejects for an absent one only if it has none.
   */
  wakeable(criteria: Criteria, { count, exclude, ...wait }: Wanted): Promise<AgentId[]> | undefined {
    const { kinds, registry, homes } = this.#parts;
    const tests = compileCriteria(criteria);
    const isHosted = (kind: string, home = rootName): boolean =>
      kinds.hosts.serving(kind, home).some(({ capabilities }) => mayMatch(tests, kind, capabilities));
    const hosted = [...kinds.names()].filter((kind) => isHosted(kind));
    if (hosted.length === 0) return undefined;
    const found: AgentId[] = [];
    const enough = Promise.withResolvers<void>();
    const searchIn = async (home: Home): Promise<void> => {
      const searched = (await this.#kindsFor(home, tests, wait)).filter(({ kind }) => isHosted(kind, home.name));
      for (let after: AgentId | undefined = ''; after !== undefined && found.length < count;) {
        const range = { limit: count + exclude.length, prefix: '', after, wait };
        const { matches, through }: Stored = await this.#stored(searched, tests, range);
        // An agent may have woken meanwhile.
        const isFit = (id: AgentId): boolean => !exclude.includes(id) && registry.lookup(id)?.health !== 'unhealthy';
        found.push(...matches.map(({ id }) => id).filter(isFit));
        after = through;
      }
      if (found.length >= count) enough.resolve();
    };
    const search = async (): Promise<AgentId[]> => {
      const isServed = ({ name }: Home): boolean =>
        hosted.some((kind) => isHosted(kind, name) && homes.all(kind).some((home) => home.name === name));
      const asked = (await homesToSearch(this.#parts, tests, '', wait)).filter(isServed);
      const all = askEach(asked, searchIn).catch(ignoring((error) => isRetryable(error) && found.length > 0));
      await Promise.race([enough.promise, all]);
      return found.slice(0, count);
    };
    return search();
  }

  /** Returns the kinds of sleeping agents that may have matches in a home, in the order of the ids of their agents. */
  async #kindsFor(home: Home, tests: readonly Test[], wait: OrderingOptions): Promise<Searched[]> {
    const { kinds: sleeping, homes } = this.#parts;
    const { client } = home.store;
    const searched: Searched[] = [];
    for await (const { kinds } of client.pages({ kind: 'states.kinds' }, kindsSchema, ({ next }) => next, wait)) {
      for (const [kind, edition, isSweeping, description] of kinds) {
        const hosts = sleeping.hosts.of(kind);
        const [host] = hosts;
        // The description stands for a kind while none of its hosts runs.
        if (!sleeping.has(kind) && (host !== undefined || description === undefined)) continue;
        // A kind has no description until a host has indexed it.
        const fields = description ? decodeDescription(description) : { capabilities: host?.capabilities ?? [] };
        const blank = { id: '', ...completeFields({ ...fields, kind }, defaultZone) };
        // Only its host has an agent of a home in the registry, so its record must tell the node.
        const hasHome = homes.schemeOf(kind) !== undefined;
        const plan = planOf(hasHome ? tests.filter(({ path }) => path[0] !== 'node') : tests, blank);
        // The newest host may not have begun its sweep yet.
        const isIndexing =
          isSweeping || (indexerAmong(sleeping.hosts.serving(kind, home.name))?.edition ?? edition) !== edition;
        if (plan !== undefined) searched.push({ home, kind, blank, plan, isIndexing });
      }
    }
    return searched.sort((a, b) => (`${a.kind}/` < `${b.kind}/` ? -1 : 1));
  }

  async #stored(kinds: readonly Searched[], tests: readonly Test[], range: Range): Promise<Stored> {
    const { after, limit: wanted, isWanted = () => true } = range;
    const matches: Candidate[] = [];
    let reads = 0;
    for (const searched of kinds) {
      if (after > `${searched.kind}/` && !after.startsWith(`${searched.kind}/`)) continue;
      for (let cursor: AgentId | undefined = after; cursor !== undefined;) {
        // A second read means that the tests refuse many candidates, so it asks for as many as it may.
        const limit: number = cursor === after ? Math.min(wanted - matches.length, maxCandidates) : maxCandidates;
        const { candidates, next } = await this.#read(searched, { ...range, after: cursor, limit });
        matches.push(
          ...candidates.filter(
            (one) => isWanted(one.id) && tests.every((test) => test.holds(one as Partial<AgentRecord>)),
          ),
        );
        if (matches.length >= wanted) return { matches, through: (matches.at(-1) as Candidate).id };
        if (next !== undefined && ++reads >= maxReads) return { matches, through: next };
        cursor = next;
      }
    }
    return { matches };
  }

  async #read(
    { home, kind, blank, plan }: Searched,
    { limit, prefix, after, wait }: Range,
  ): Promise<{ readonly candidates: Candidate[]; readonly next: AgentId | undefined }> {
    const { registry } = this.#parts;
    const { client } = home.store;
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
      return { ...(awake ?? { ...blank, id, zone, node }), custom, keeper: home };
    });
    return { candidates, next: next ?? (left?.length === ids?.length ? undefined : ids?.at(-1)) };
  }
}

export const foundOf = ({ id, kind, node, zone, capabilities, version, custom }: Candidate): FoundAgent => ({
  id,
  kind,
  node,
  zone,
  capabilities,
  version,
  custom,
});

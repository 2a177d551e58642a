/** Implements `agents.select`. The search finds candidates by its indexes, and this node checks what they have stored. */

import {
  type AgentSearch,
  type Candidate,
  type Candidates,
  foundOf,
  type SearchParts,
} from '../../../../agents/durable/search/agent-search.ts';
import type { HostedKind } from '../../../../agents/shared/kinds/hosted-kinds.ts';
import { type DescribedShape, shapeIn } from '../../../../agents/shared/kinds/metadata.ts';
import { kindsSchema } from '../../../../agents/shared/states/commands.ts';
import { homesAbsent } from '../../../../base/absent-homes.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { pause } from '../../../../base/runtime/clock.ts';
import { agentFilter, prefixOf } from '../../../../base/selection/agent-filter.ts';
import type { Where } from '../../../../base/selection/conditions.ts';
import {
  type Condition,
  checkExcluded,
  checkHomes,
  conditionsOf,
  excludedOf,
  homeTest,
  valuesOf,
} from '../../../../base/selection/conditions.ts';
import type { Path } from '../../../../base/selection/criteria.ts';
import { ofAgents } from '../../../../base/selection/vocabularies.ts';
import type { Value } from '../../../../base/value.ts';
import { kindOfId } from '../../../../base/value.ts';
import type { Criteria } from '../../../../crdt/registry/criteria.ts';
import { recordFields } from '../../../../crdt/registry/record-fields.ts';
import { type Home, widestOf } from '../../../../work/homes/homes.ts';
import { merged } from '../../../../work/homes/listing.ts';
import type { AgentPageOptions, SelectedAgent } from '../../api/agents.ts';
import type { ScanOptions, Selection } from '../../api/selection.ts';
import type { Changes } from '../changes.ts';
import { Pace } from '../pace.ts';
import { pathOf, type Resumed, type Scanner, type ScanStep, selectionOf, withValues } from '../scan.ts';
import type { Extent } from '../sites.ts';
import { unreadableFor } from '../unreadable.ts';
import { requirePath } from './paths.ts';
import { stateForTerms } from './shapes.ts';
import { type StateReader, tryStoredFields } from './stored-fields.ts';

export { requirePath };

export interface AgentScanParts extends Pick<SearchParts, 'homes' | 'kinds'>, Extent {
  readonly search: AgentSearch;
  readonly hosted: ReadonlyMap<string, HostedKind>;
  readonly changes: Changes;
}

export const selectAgents = (parts: AgentScanParts, where: Where): Selection<SelectedAgent, AgentPageOptions> =>
  selectionOf(
    new AgentScanner(parts, conditionsOf(where, ofAgents, widestOf(parts.homes).store.clock.wallNow())),
    parts.loadSites,
  );

type Scanned = Candidate &
  Pick<SelectedAgent, 'key' | 'home' | 'savedAt'> & { readonly state: Value; readonly problem?: unknown };

const candidatesPerRead = 128;
const indexPollMs = 250;

const isIndexed = ([[field = '']]: Condition): boolean => recordFields.includes(field);

class AgentScanner implements Scanner<SelectedAgent, AgentPageOptions> {
  readonly vocabulary = ofAgents;
  readonly pageOptions = {};
  readonly conditions: readonly Condition[];
  readonly #parts: AgentScanParts;
  readonly #prefix: string;

  constructor(parts: AgentScanParts, conditions: readonly Condition[]) {
    this.#parts = parts;
    this.conditions = conditions;
    this.#prefix = prefixOf(conditions);
  }

  async start(options: ScanOptions): Promise<string> {
    const { homes, scope } = this.#parts;
    // A single process keeps the agents of all homes, and has no list of those.
    if (!homes.isAlone) checkHomes(this.conditions, homes.all());
    await this.#changeTest(options, true);
    await this.#checkExcludedKinds(options);
    // The hub may name a path that only other sites have. A site refuses it only if agents without it would match.
    const isChecked = (condition: Condition): boolean => scope === undefined || agentFilter([condition])({ id: '' });
    for (const [path] of this.conditions.filter((one) => one[0].length > 1 && isChecked(one)))
      await this.#checkPath(path, options);
    return '';
  }

  async *items(options: Resumed<AgentPageOptions>, pace: Pace): AsyncGenerator<ScanStep<SelectedAgent>, void> {
    const paths = options.fields?.map((field) => pathOf(field, ofAgents));
    for await (const { item, ...step } of this.counted(paths ?? [], options, pace))
      yield item ? { ...step, ...withValues(selectedOf(item), item, paths) } : step;
  }

  async *counted(paths: readonly Path[], options: ScanOptions, pace: Pace): AsyncGenerator<ScanStep<Scanned>, void> {
    const left = this.conditions.filter((one) => !isIndexed(one) && one[0][0] !== 'change');
    const matches = agentFilter(left);
    const mayMatch = agentFilter(left.filter(([[field]]) => field !== 'state'));
    const change = await this.#changeTest(options, false);
    const inState = [...paths, ...this.conditions.map(([path]) => path)].filter(([field]) => field === 'state');
    const readers = new Map<Home, Promise<StateReader>>();
    const readerIn = (home: Home): Promise<StateReader> | undefined =>
      inState.length === 0
        ? undefined
        : readers.getOrInsertComputed(home, () => this.#stateReader(home, inState, options));
    const { store } = widestOf(this.#parts.homes);
    const { scope } = this.#parts;
    for (let { after } = options; ;) {
      const { agents, next } = await pace.read(store, () => this.#candidates({ ...options, after }));
      // The mesh's own agents are not the application's to change.
      const candidates = agents.filter(
        ({ id }) => !id.startsWith('quorate/') && scope?.hasAgent(id) !== false && change?.passes(id) !== false,
      );
      for await (const item of this.#withStored(candidates, readerIn, options)) {
        const { id, problem } = item;
        if (problem === undefined && matches(item)) yield { item, cursor: () => id };
        else if (problem !== undefined && mayMatch(item))
          yield { unreadable: unreadableFor(id, problem, options), cursor: () => id };
      }
      if (next === undefined) return;
      // A cursor is an id, and must not reveal an agent outside the scope.
      if (scope?.hasAgent(next) !== false) yield { cursor: () => next };
      after = next;
    }
  }

  #changeTest(options: ScanOptions, isFresh: boolean): ReturnType<Changes['testOf']> {
    const { changes, scope } = this.#parts;
    return changes.testOf(this.conditions, { ...options, sort: 'agents', isForHub: !!scope, isFresh });
  }

  /** Waits while a deploy has made the index of metadata stale, because that would select the wrong agents. */
  async #candidates({ after, signal, timeoutMs, onAbsent }: ScanOptions): Promise<Candidates> {
    const { store } = widestOf(this.#parts.homes);
    const criteria = this.conditions.filter(isIndexed) as unknown as Criteria;
    const [home, ...otherHomes] = valuesOf(this.conditions, 'home') ?? [];
    const only = typeof home === 'string' && otherHomes.length === 0 ? home : undefined;
    const range = { prefix: this.#prefix, home: only, after: after || undefined, limit: candidatesPerRead };
    for (const until = store.clock.now() + (timeoutMs ?? store.timeoutMs); ;) {
      const page = await this.#parts.search.candidates(criteria, { ...range, signal, timeoutMs });
      const absent = page.absent?.filter(homeTest(this.conditions)) ?? [];
      if (absent.length > 0 && onAbsent === undefined)
        throw homesAbsent(absent, 'Try again later, or select other homes with home=NAME.');
      for (const name of absent) onAbsent?.(name);
      const [kind] = page.indexing;
      if (kind === undefined) return page;
      if (store.clock.now() >= until) {
        const text = `The metadata of '${kind}' is still being indexed. Try again later, or select by state.* instead.`;
        throw new QuorateError('TIMED_OUT', text, { kind });
      }
      await pause(store.clock, indexPollMs, signal);
    }
  }

  async #stateReader(
    { store }: Home,
    paths: readonly Path[],
    { signal, timeoutMs }: ScanOptions,
  ): Promise<StateReader> {
    const described = new Map<string, DescribedShape | undefined>();
    const pages = store.client.pages({ kind: 'states.kinds' }, kindsSchema, ({ next }) => next, { signal, timeoutMs });
    for await (const { kinds } of pages)
      for (const [kind, , , description] of kinds) described.set(kind, description && shapeIn(description));
    return (id, stored) => {
      const kind = kindOfId(id);
      const own = this.#parts.hosted.get(kind)?.config;
      return stateForTerms(kind, { own, described: described.get(kind) }, stored, paths);
    };
  }

  #withStored(
    agents: readonly Candidate[],
    readerIn: (home: Home) => Promise<StateReader> | undefined,
    options: ScanOptions,
  ): AsyncIterable<Scanned> {
    const { homes, search } = this.#parts;
    const { signal, timeoutMs, onAbsent } = options;
    const byHome = Map.groupBy(agents, ({ id, keeper }) => keeper ?? homes.known(id) ?? widestOf(homes));
    async function* readIn(home: Home): AsyncGenerator<Scanned, void> {
      const left = byHome.get(home) as Candidate[];
      const ids = left.map(({ id }) => id);
      for await (const stored of tryStoredFields(home.store.client, ids, await readerIn(home), { signal, timeoutMs })) {
        const agent = left.shift() as Candidate;
        const key = agent.id.startsWith(`${agent.kind}/`) ? agent.id.slice(`${agent.kind}/`.length) : undefined;
        yield { ...agent, ...stored, key, home: search.homeOf(agent.id, home) ?? home.name };
      }
    }
    return merged([...byHome.keys()], readIn, ({ id }) => id, onAbsent);
  }

  /** Yields the agents that meet other conditions. It keeps to the prefix, beyond which a client may see nothing. */
  async *#matching(conditions: readonly Condition[], path: Path, options: ScanOptions): AsyncGenerator<Scanned, void> {
    const scope = this.conditions.filter(([[field]]) => field === 'prefix' || field === 'home');
    const scanner = new AgentScanner(this.#parts, [...scope, ...conditions]);
    for await (const { item } of scanner.counted([path], options, new Pace(options.signal))) if (item) yield item;
  }

  async #checkExcludedKinds(options: ScanOptions): Promise<void> {
    const known = [...this.#parts.kinds.names()].filter((kind) => `${kind}/`.startsWith(this.#prefix));
    for (const kind of excludedOf(this.conditions, 'kind').filter((one) => !known.includes(one))) {
      const { done } = await this.#matching([[['kind'], [kind], 'in']], [], options).next();
      if (!done) known.push(kind);
    }
    checkExcluded(this.conditions, 'kind', known);
  }

  #checkPath(path: Path, options: ScanOptions): Promise<void> {
    const ofKind = this.conditions.filter(([[field]]) => field === 'kind' || field === 'capabilities');
    return requirePath(this.#matching(ofKind, path, options), path);
  }
}

function selectedOf(agent: Scanned): SelectedAgent {
  const { key, home, savedAt } = agent;
  return { ...foundOf(agent), key, home, savedAt };
}

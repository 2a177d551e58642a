/** Selects agents in restored homes. Those have no registry and no hosts, so all their agents count as asleep. */

import { type DescribedShape, decodeDescription, shapeIn } from '../../../agents/shared/kinds/metadata.ts';
import { candidatesSchema, kindsSchema } from '../../../agents/shared/states/commands.ts';
import { decodeMetadata, defaultZone } from '../../../agents/shared/states/terms.ts';
import { agentFilter, prefixOf } from '../../../base/selection/agent-filter.ts';
import { type Condition, checkExcluded, valuesOf } from '../../../base/selection/conditions.ts';
import { invalidCriteria, type Path } from '../../../base/selection/criteria.ts';
import { completeFields } from '../../../crdt/registry/record-fields.ts';
import { requirePath } from '../../selections/node/scanners/agents.ts';
import { stateForTerms } from '../../selections/node/scanners/shapes.ts';
import { storedFieldsOf } from '../../selections/node/scanners/stored-fields.ts';
import { maxAgents } from '../validator/export-queries.ts';
import type { SelectedIds, SourceHome } from './source.ts';

interface StoredKind {
  readonly home: SourceHome;
  readonly kind: string;
  /** The fields that its agents share. */
  readonly shared: ReturnType<typeof completeFields>;
  readonly described: DescribedShape | undefined;
  readonly isIndexing: boolean;
}

interface Scanned {
  readonly id: string;
}

export async function selectArchived(
  homes: readonly SourceHome[],
  conditions: readonly Condition[],
): Promise<AsyncIterable<SelectedIds>> {
  const fields = conditions.map(([[field]]) => field);
  const all = await Array.fromAsync(kindsIn(homes));
  checkExcluded(
    conditions,
    'kind',
    all.map(({ kind }) => kind),
  );
  const isOfKind = agentFilter(conditions.filter(([[field]]) => field === 'kind' || field === 'capabilities'));
  const kinds = all.filter(({ shared }) => isOfKind({ ...shared, id: '' }));
  if (fields.includes('node') || fields.includes('health'))
    throw invalidCriteria(['an archive knows neither node nor health; remove that term']);
  if (fields.includes('custom') && kinds.some(({ isIndexing }) => isIndexing))
    throw invalidCriteria(['metadata was being indexed at that time; select by state.* instead, or try another time']);

  const inState = conditions.map(([path]) => path).filter(([field]) => field === 'state');
  async function* everyAgent(): AsyncGenerator<Scanned, void> {
    for (const kind of kinds) yield* agentsOf(kind, { prefix: prefixOf(conditions) }, inState);
  }
  for (const [path] of conditions) if (path.length > 1) await requirePath(everyAgent(), path);
  return matching(kinds, conditions, inState);
}

async function* matching(
  kinds: readonly StoredKind[],
  conditions: readonly Condition[],
  inState: readonly Path[],
): AsyncGenerator<SelectedIds, void> {
  const matches = agentFilter(conditions);
  const prefix = prefixOf(conditions);
  const named = valuesOf(conditions, 'id');
  for (const kind of kinds) {
    const own = named && [...new Set(named.map(String))].filter((id) => id.startsWith(`${kind.kind}/`));
    const ids: string[] = [];
    for (const range of own?.map((id) => ({ prefix, ids: [id] })) ?? [{ prefix }]) {
      for await (const agent of agentsOf(kind, range, inState))
        if (matches(agent) && ids.push(agent.id) === maxAgents) yield [kind.home, ids.splice(0)];
    }
    yield [kind.home, ids];
  }
}

async function* kindsIn(homes: readonly SourceHome[]): AsyncGenerator<StoredKind, void> {
  for (const home of homes) {
    for await (const { kinds } of home.client.pages({ kind: 'states.kinds' }, kindsSchema, ({ next }) => next)) {
      for (const [kind, , isIndexing, description] of kinds) {
        const shared = completeFields({ ...(description && decodeDescription(description)), kind }, defaultZone);
        yield { home, kind, shared, described: description && shapeIn(description), isIndexing };
      }
    }
  }
}

async function* agentsOf(
  { home, kind, shared, described }: StoredKind,
  range: { readonly prefix: string; readonly ids?: readonly string[] },
  inState: readonly Path[],
): AsyncGenerator<Scanned & Record<string, unknown>, void> {
  const { client } = home;
  const query = { kind: 'states.find', of: kind, clauses: [], limit: maxAgents, ...range };
  for await (const { agents } of client.pages(query, candidatesSchema, ({ next }) => next)) {
    const stored = storedFieldsOf(
      client,
      agents.map(([id]) => id),
      inState.length === 0 ? undefined : (_, state) => stateForTerms(kind, { described }, state, inState),
      {},
    );
    for (const [id, zone, metadata] of agents) {
      const custom = { ...shared.custom, ...decodeMetadata(metadata) };
      yield {
        ...shared,
        ...(await stored.next()).value,
        id,
        key: id.slice(kind.length + 1),
        home: home.name,
        zone,
        custom,
      };
    }
  }
}

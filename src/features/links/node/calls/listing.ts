/** `agents.find` and `agents.all` over this mesh and its peers. */
import type { AgentListings, LinkedAgents, StoredAgent } from '../../../../agents/durable/linked-agents.ts';
import { findArguments } from '../../../../agents/durable/search/agent-search.ts';
import { checkCall } from '../../../../base/checks/arguments.ts';
import { defensiveCopy } from '../../../../base/encoding/payload-copy.ts';
import { hubName } from '../../../../base/links/links.ts';
import type { Value } from '../../../../base/value.ts';
import { compileCriteria, type Test } from '../../../../crdt/registry/criteria.ts';
import { type FoundAgent, maxFound } from '../../../../crdt/registry/search.ts';
import type { Homes } from '../../../../work/homes/homes.ts';
import { homesUnder, reportAbsent } from '../../../../work/homes/listing.ts';
import { rootName, zoneIn } from '../../../../work/homes/names.ts';
import { kindAbove } from '../../../../work/host-lists.ts';
import { emptyPage, type Page, type Range } from './pages.ts';
import type { Peers } from './peers.ts';
import { listAgents, type ReplyOf, searchAgents } from './requests.ts';
import { PeerSearch } from './search.ts';

/** Resolves with true if no home of this mesh can have an id with this prefix. */
export async function isAllAcross(homes: Homes, prefix: string, signal: AbortSignal | undefined): Promise<boolean> {
  return (await homesUnder(homes, prefix, { signal })).every(({ link }) => link !== undefined);
}

/** Reads a page of this mesh's stored agents. The prefix names their kind. */
export async function listPage(
  own: AgentListings,
  range: Range,
  signal: AbortSignal | undefined,
): Promise<Page<StoredAgent>> {
  const { prefix, after, limit } = range;
  const agents: StoredAgent[] = [];
  const absent: string[] = [];
  const onAbsent = (home: string): void => void absent.push(home);
  for await (const { id, node, bytes, savedAt } of own.list(kindAbove(prefix), { prefix, after, signal, onAbsent })) {
    if (agents.push({ id, node, bytes, savedAt }) === limit) break;
  }
  return { agents, next: agents[limit - 1]?.id, indexing: [], ...(absent.length > 0 && { absent }) };
}

/** The id of a site's agent decides its kind and zone, whatever the site says. */
function foundAt(peer: string, sent: ReplyOf<typeof searchAgents>['agents'][number]): FoundAgent {
  const { id, node, version, kind } = sent;
  return { ...sent, node, version, kind, ...(peer !== hubName && { kind: kindAbove(id), zone: peer }) };
}

export function listingsOver(peers: Peers, homes: Homes, own: AgentListings): Pick<LinkedAgents, 'find' | 'list'> {
  const search = new PeerSearch(peers, homes);
  return {
    async find(given, options = {}) {
      const { limit, prefix, after, home, ...wait } = checkCall('find', findArguments, options);
      const criteria = defensiveCopy(given);
      const tests = compileCriteria(criteria);
      const keysOf = (field: Test['index']) => tests.find(({ index }) => index === field)?.keys;
      if (home !== peers.links.site) await peers.whenInCrew(wait.signal);
      const only = home === rootName && !homes.hasRoot ? hubName : home;
      const isOfPeer = only !== undefined && peers.links.has(only);
      const here = isOfPeer ? emptyPage : await own.find(criteria, { limit, prefix, after, home, ...wait });
      if (only !== undefined && !isOfPeer) return here;
      const range = { limit, prefix, after };
      const isMatch = (one: FoundAgent): boolean =>
        tests.every((test) => !['id', 'kind', 'zone'].includes(`${test.path[0]}`) || test.holds(one as object));
      return search.extend<FoundAgent>(here, {
        ...range,
        kinds: keysOf('kind'),
        homes:
          only === undefined ? (keysOf('id')?.map((id) => homes.linkOf(id) ?? zoneIn(id)) ?? keysOf('zone')) : [only],
        signal: wait.signal,
        async ask(peer) {
          const page = await peers.ask(peer, searchAgents, { ...range, where: criteria as Value }, wait);
          return { ...page, agents: page.agents.map((one) => foundAt(peer, one)).filter(isMatch) };
        },
      });
    },
    async *list(kind, { prefix, after: first, signal, onAbsent }) {
      await peers.whenInCrew(signal);
      const isOnlyThere = await isAllAcross(homes, prefix, signal);
      const reported = new Set<string>();
      let after = first || undefined;
      do {
        const range = { prefix, after, limit: maxFound };
        const page: Page<StoredAgent> = await search.extend(
          isOnlyThere ? emptyPage : await listPage(own, range, signal),
          {
            ...range,
            kinds: [kind],
            signal,
            ask: (peer) => peers.ask(peer, listAgents, range, { signal }),
          },
        );
        const absent = (page.absent ?? []).filter((name) => !reported.has(name));
        reportAbsent(new Map(absent.map((name) => [name, undefined])), onAbsent);
        for (const name of absent) reported.add(name);
        yield* page.agents;
        after = page.next;
      } while (after !== undefined);
    },
  };
}

/** Serves the operations and searches of peers, within their grants. Nothing passes from one link to another. */

import type { Definitions } from '../../../../agents/durable/definition/callers.ts';
import type { AgentListings } from '../../../../agents/durable/linked-agents.ts';
import type { Need, Principal } from '../../../../base/access/access.ts';
import { isMethodOpen } from '../../../../base/access/grant.ts';
import { isMessageId } from '../../../../base/access/owned-ids.ts';
import { errorForClient, hiddenCause } from '../../../../base/access/redact.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { RunForPeer } from '../../../../base/links/operations.ts';
import { peerIn, subjectFrom, userIn } from '../../../../base/links/users.ts';
import type { Criteria } from '../../../../crdt/registry/criteria.ts';
import { callersOf } from '../../../../node/subjects/gate.ts';
import type { Homes } from '../../../../work/homes/homes.ts';
import { zoneIn } from '../../../../work/homes/names.ts';
import { kindAbove } from '../../../../work/host-lists.ts';
import { answersPrefix } from '../../../../work/workflows/journal/rows/asked.ts';
import { farName } from '../../mail/far-groups.ts';
import type { LinkContext, LinkPeer, Links } from '../../wire/links.ts';
import { readableIn } from '../../wire/readable.ts';
import { methodIn } from '../peer.ts';
import { errorForPeer } from './errors.ts';
import { isAllAcross, listPage } from './listing.ts';
import { emptyPage, type Listed, mergedPages, type Page, prefixWithin, type Range, type SentPage } from './pages.ts';
import type { Asked } from './peers.ts';
import { askCallers, askOperation, followOperation, listAgents, type ReplyOf, searchAgents } from './requests.ts';

export interface ServingParts {
  readonly links: Links;
  readonly homes: Homes;
  readonly definitions: Definitions;
  readonly own: AgentListings;
  readonly isHosted: (agent: string) => boolean;
  readonly onError: (error: unknown, where: string) => void;
  readonly operations: () => Promise<RunForPeer>;
}

type Reply = ReplyOf<typeof askOperation>;

export function serveOperations(parts: ServingParts): void {
  const { links, homes, own } = parts;
  links.serve(followOperation, (asked, context) => repliesTo(parts, asked, context));
  links.serve(askOperation, async (asked, context) => {
    for await (const reply of repliesTo(parts, asked, context)) return reply;
    return {};
  });
  links.serve(askCallers, async ({ ids }, { peer }) => {
    const callers: ReplyOf<typeof askCallers> = [];
    for (const id of ids) {
      const isGranted = mayHave(homes, peer, { verb: 'read', resource: 'runs', name: id });
      const [call] = isGranted ? await callersOf(homes, [id]) : [];
      const subject = call?.[2];
      callers.push(peerIn(subject) === peer.name ? { user: userIn(subject) } : null);
    }
    return callers;
  });
  links.serve(searchAgents, ({ where, ...range }, { peer, signal }) =>
    pageFor(homes, peer, range, (part) => own.find(where as Criteria | undefined, { ...part, signal })),
  );
  links.serve(listAgents, (range, { peer, signal }) =>
    pageFor(homes, peer, range, async (part) =>
      (await isAllAcross(homes, part.prefix, signal)) ? emptyPage : listPage(own, part, signal),
    ),
  );
}

/** Whether an operation names a message or an answer. Peers are refused those, as they could read sealed bids. */
function isOfChannel({ verb, resource, name = '', part = '' }: Need): boolean {
  if (verb === 'call') return part.startsWith('$') || part.startsWith(answersPrefix);
  return resource === 'runs' && name.split('/').some(isMessageId);
}

function mayHave(homes: Homes, { principal }: LinkPeer, need: Need): boolean {
  const isOfLink = need.name !== undefined && homes.linkOf(need.name) !== undefined;
  return !isOfLink && !isOfChannel(need) && principal.may(need);
}

export function clientOf(
  { homes, definitions }: Pick<ServingParts, 'homes' | 'definitions'>,
  peer: LinkPeer,
  { user, isForClient }: Pick<Asked, 'user' | 'isForClient'>,
): Principal {
  // The peer has checked its client's grant, but only this side knows which methods a kind opens to clients.
  const isClosed = ({ verb, name = '', part = '' }: Need): boolean =>
    verb === 'call' && isForClient === true && !isMethodOpen('call', methodIn(part), definitions.methodsOf(name));
  return {
    ...peer.principal,
    subject: subjectFrom(peer.name, user),
    may: (need) => mayHave(homes, peer, need) && !isClosed(need),
  };
}

/**
 * Throws `NOT_DELIVERED` while the target's kind has no host, so that the peer asks again. A link may be up before the
 * application hosts its kinds, and the grant cannot be checked without them.
 */
function demandHost(
  { links, homes, isHosted }: ServingParts,
  client: Principal,
  { agent, id, method }: Asked['input'],
): void {
  const name = agent ?? id;
  if (typeof name !== 'string' || kindAbove(name) === '') return;
  const isUnclear = zoneIn(name) === links.site && homes.schemeOf(kindAbove(name)) === undefined;
  const part = typeof method === 'string' ? method : '';
  const isGranted =
    client.may({ verb: 'call', resource: 'agents', name, part }) ||
    client.may({ verb: 'read', resource: 'agents', name });
  if (isUnclear || (name === agent && isGranted && !isHosted(name)))
    throw new QuorateError('NOT_DELIVERED', 'No node hosts this kind.', { reason: 'unreachable', hosts: 0 });
}

async function* repliesTo(
  parts: ServingParts,
  asked: Asked,
  { peer, signal }: LinkContext,
): AsyncGenerator<Reply, void> {
  const { name, after, step } = asked;
  const input = after === undefined ? asked.input : { ...asked.input, after };
  try {
    const run = await parts.operations();
    const client = clientOf(parts, peer, asked);
    demandHost(parts, client, input);
    const side = { site: parts.links.site, hasRoot: parts.homes.hasRoot };
    // A neighbour has one home, whatever it says.
    const homeOf = ({ home }: { home: string }): string => (peer.role === 'neighbour' ? peer.name : home);
    const dependent = step && { ...step, home: farName(side, { peer: peer.name, home: homeOf(step) }) };
    for await (const value of run(name, input, { client, signal, dependent })) yield { value };
  } catch (error) {
    // An abort, as for a new grant, is not the operation's outcome. The peer asks again.
    signal.throwIfAborted();
    // The hub of a partner is another organisation's.
    const hidden = peer.role === 'hub' && parts.homes.hasRoot ? hiddenCause(error) : undefined;
    if (hidden !== undefined) parts.onError(hidden, 'a call of the hub, which is told only the text of a PublicError');
    yield { error: errorForPeer(hidden === undefined ? error : errorForClient(error), input) };
  }
}

/** Reads only the ranges that the peer may see. `next` is always a returned id, so it reveals no other agent. */
async function pageFor<Item extends Listed>(
  homes: Homes,
  peer: LinkPeer,
  range: Range,
  read: (part: Range) => Promise<Page<Item>>,
): Promise<SentPage<Item>> {
  const isShown = ({ id }: Listed): boolean =>
    !id.startsWith('quorate/') && mayHave(homes, peer, { verb: 'read', resource: 'agents', name: id });
  let page: Page<Item> = emptyPage;
  for (const { start, isExact } of peer.grant ? readableIn(peer.grant, 'agents') : [{ start: '', isExact: false }]) {
    const prefix = prefixWithin(range, start);
    if (prefix === undefined) continue;
    let { after } = range;
    do {
      const part = await read({ prefix, after, limit: isExact ? 1 : range.limit });
      page = mergedPages([page, { ...part, agents: part.agents.filter(isShown), next: undefined }], range.limit);
      after = isExact ? undefined : part.next;
    } while (after !== undefined && (page.next === undefined || after < page.next));
  }
  return {
    agents: [...page.agents],
    next: page.next,
    isPartial: page.absent !== undefined || page.indexing.length > 0,
  };
}

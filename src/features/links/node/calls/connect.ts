/** Joins the calls, runs, views, searches and erasures of a node to its links. Only a hub or a site loads this folder. */

import * as v from 'valibot';
import type { MeshAgents } from '../../../../agents/mesh-agents.ts';
import type { Principal } from '../../../../base/access/access.ts';
import { whenSettled } from '../../../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import { subjectFrom, userIn } from '../../../../base/links/users.ts';
import type { AgentId } from '../../../../base/value.ts';
import { kindOfId } from '../../../../base/value.ts';
import type { OutboxLinks } from '../../../../migrate/outbox/delivery.ts';
import type { LocalMessaging } from '../../../../protocols/messaging/local.ts';
import type { LinkRoutes } from '../../../../protocols/messaging/router.ts';
import type { Registry } from '../../../../protocols/registry/registry.ts';
import { kindAbove } from '../../../../work/host-lists.ts';
import type { HomeRounds } from '../../../rounds/records/home-rounds.ts';
import { attemptCall, callPatiently, linkedRunId } from './calls.ts';
import { peerInWords } from './errors.ts';
import { runAt, viewsAt } from './handles.ts';
import { listingsOver } from './listing.ts';
import { Peers, type PeersParts } from './peers.ts';
import { askCallers } from './requests.ts';
import { type ServingParts, serveOperations } from './serving.ts';
import { noticesOver, serveUsers, type UserAccess, type UsersParts, usersOver } from './users.ts';

export interface LinkCallsParts
  extends Omit<PeersParts, 'timeoutMs' | 'homes'>,
    Omit<UsersParts, 'definitions' | 'links'>,
    Omit<ServingParts, 'own' | 'isHosted'> {
  readonly messaging: LocalMessaging;
  readonly registry: Pick<Registry, 'lookup'>;
  readonly agents: MeshAgents;
  readonly outbox: { links: OutboxLinks | undefined };
  readonly rounds: HomeRounds;
}

export interface LinkedAccess extends UserAccess {
  readonly peers: Peers;
  /** As `Gate.reachable`, for the calls of a peer's agent. A client reaches only its own there. */
  reachableAt(peer: string, client: Principal, ids: readonly string[]): Promise<readonly string[]>;
}

const exportedRound = v.object({ file: v.string() });

function notAcross(link: string, agent: AgentId, sort: 'cast' | 'stream'): QuorateError {
  const instead = sort === 'cast' ? "Use the action's start, or send in an action." : 'Call it, or watch its view.';
  const text = `Agent '${agent}' is at ${peerInWords(link)}, and a ${sort} does not cross a link. ${instead}`;
  return new QuorateError('NOT_PERMITTED', text, { reason: 'across-link', link, agent });
}

/** A site sends the hub each key that names neither itself nor a neighbour, so the mistake may be the key, not the grant. */
function withHintOnKey({ links: { site }, homes }: LinkCallsParts, agent: AgentId, error: unknown): unknown {
  if (site === undefined || homes.linkOf(agent) !== hubName || !isQuorateError(error, 'NOT_PERMITTED')) return error;
  const isOwnKind = homes.schemeOf(kindAbove(agent)) === 'zone';
  const ofKey = `The keys of this site's agents begin with '${site}', and a site cannot reach another site outside its crew.`;
  const hint = homes.doubtOf(agent) ?? (isOwnKind ? ofKey : undefined);
  return hint === undefined ? error : new QuorateError(error.code, `${hint} ${error.message}`, error.data);
}

function routesOf({ homes, links, stopping }: LinkCallsParts): Pick<LinkRoutes, 'peerOf' | 'whenRouted'> {
  // The library's internal agents, and `KIND@*` for any replica, are never at a peer.
  const mayCross = (agent: unknown): agent is AgentId =>
    typeof agent === 'string' && !agent.startsWith('quorate/') && !agent.endsWith('@*') && !stopping.aborted;
  let isRouted = false;
  let routing: Promise<void> | undefined;
  return {
    peerOf: (agent) => (mayCross(agent) ? homes.linkOf(agent) : undefined),
    whenRouted(agent) {
      // A site must first read its roster.
      if (!homes.hasRoot) return links.isReady || !mayCross(agent) ? undefined : whenSettled(links.ready());
      // The agents of this mesh's further homes must not wait for the root.
      if (isRouted || !mayCross(agent) || !agent.includes('/') || homes.known(agent)?.name) return undefined;
      routing ??= whenSettled(homes.whenRouted()).then(() => {
        isRouted = true;
      });
      return routing;
    },
  };
}

export function connectCalls(parts: LinkCallsParts): LinkedAccess {
  const { homes, messaging, agents, workflows } = parts;
  const peers = new Peers({ ...parts, timeoutMs: homes.root.store.timeoutMs });
  const routes = routesOf(parts);
  messaging.setLinks({
    ...routes,
    call: (peer, outgoing) =>
      attemptCall(peers, peer, outgoing).catch((error: unknown) => {
        throw withHintOnKey(parts, outgoing.agent, error);
      }),
    refusalOf: notAcross,
  });
  agents.setLinks({
    ...listingsOver(peers, homes, agents.own),
    ...routes,
    call: (...call) => callPatiently(peers, ...call, messaging.limits.defaultTimeoutMs),
    runIdOf: (...call) => linkedRunId(peers, ...call),
    views: (...watched) => viewsAt(peers, ...watched),
  });
  for (const runs of [workflows, agents.runs]) runs.linkedRun = (...run) => runAt(peers, ...run);
  const isHosted = (agent: AgentId): boolean =>
    agents.hosts.of(kindOfId(agent)).length > 0 || parts.registry.lookup(agent) !== undefined;
  if (parts.links.site !== undefined) {
    parts.rounds.exportAtHub = async (id, options = {}) =>
      (await peers.run(hubName, { name: 'rounds export', input: { id } }, exportedRound, options)).file;
  }
  parts.outbox.links = {
    linkOf: routes.peerOf,
    isUp: (peer) => parts.links.isUp(peer),
    addTask: (queue, { subject: user, ...task }, signal) =>
      peers.run(hubName, { name: 'tasks add', input: { queue, ...task }, user }, v.string(), { signal }),
  };
  serveOperations({ ...parts, own: agents.own, isHosted });
  const notices = noticesOver(peers, parts);
  serveUsers(peers, notices, parts);
  return {
    peers,
    ...usersOver(peers, notices, parts),
    async reachableAt(peer, client, ids) {
      const callers = await peers.ask(peer, askCallers, { ids: [...ids] }, {});
      const own = userIn(subjectFrom(peer, client.subject));
      return ids.filter((_, at) => callers[at]?.user === own);
    },
  };
}

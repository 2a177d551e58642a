/** Answers the deliveries of peers, on the node that holds the connection. That node acts as a client of the receiving group. */

import type { Need } from '../../../base/access/access.ts';
import { namesAgent } from '../../../base/access/grant.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { RefusalReason } from '../../../base/reporting/link-refusals.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { unknownGraceMs } from '../../../work/gone.ts';
import { type Home, type Homes, servedBy } from '../../../work/homes/homes.ts';
import { rootName, zoneIn } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { Carrier, SendingGroup } from '../../messages/channels/carrier.ts';
import { accepted, type Batch } from '../../messages/channels/commands.ts';
import type { LinkContext, LinkPeer } from '../wire/links.ts';
import { importBatch } from './border.ts';
import { farName, mainGroupOf, type Side } from './far-groups.ts';
import type { RoomAhead } from './room-ahead.ts';
import type { Delivery, Receipt, WireBatch } from './wire.ts';

export interface ReceptionParts {
  readonly homes: Homes;
  readonly side: Side;
  readonly clock: Clock;
  readonly startedAt: number;
  readonly room: RoomAhead;
  /** Returns a carrier that delivers to this mesh's groups on behalf of a peer's group. */
  carrierOf(from: SendingGroup): Carrier;
  /** Whether this node has seen a host of the kind, and so knows which methods that opens to clients. */
  knowsMethods(kind: string): boolean;
  originOf(home: Home): string | undefined;
}

export async function receive(parts: ReceptionParts, delivery: Delivery, context: LinkContext): Promise<Receipt> {
  const { homes, side } = parts;
  const { to, lane, batch } = delivery;
  const { peer, signal } = context;
  await homes.whenRouted({ signal });
  if (!isOfThisMesh(homes, to)) throw new QuorateError('NOT_FOUND', `The other side has no home '${to}'.`);
  if (peer.role === 'neighbour' && delivery.from !== peer.name)
    throw new QuorateError('NOT_PERMITTED', 'A neighbour sends only for its own home.', { reason: 'not-granted' });
  const from = farName(side, { peer: peer.name, home: delivery.from });
  const receiver = await parts.carrierOf({ name: from, origin: () => delivery.origin }).reach(to, undefined, signal);
  const origin = receiver?.origin;
  if (receiver === undefined || origin !== delivery.expected) return { origin };
  if (batch !== undefined) {
    const allowed = checked(parts, delivery, batch, peer);
    const fitting = lane === 'calls' ? await parts.room.check(to, allowed, signal) : allowed;
    return { origin, turns: true as const, cursor: await receiver.deliver(lane, fitting) };
  }

  // A peer's home asks for its cursor after a restore, which may have lost results. So those are sent again.
  if (lane === 'calls' && delivery.from !== mainGroupOf(peer.name).home) {
    const command = { kind: 'channels.retry', channel: [from, 'results'] };
    accepted(await homes.at(to).store.client.submit(command, { signal }));
  }
  return { origin, turns: true as const, cursor: await receiver.cursor(lane) };
}

const isOfThisMesh = (homes: Homes, home: string): boolean =>
  servedBy(homes).some(({ name }) => name === home) ||
  homes.isForgotten(home) ||
  homes.all().some(({ name }) => name === home);

/** Checks a call against the grant. Soon after a start, it throws for a kind without a host, so the peer retries. */
function refusalOf(parts: ReceptionParts, { grant, principal }: LinkPeer, need: Need): RefusalReason | undefined {
  const { clock, startedAt, knowsMethods } = parts;
  // A device without an `offer` takes its hub's messages even before it hosts their kind. `admit` checks those later.
  if (grant === undefined && !knowsMethods(kindAbove(need.name as string))) return undefined;
  const isGranted = principal.may(need);
  const isCertain = grant !== undefined && isGranted === principal.may({ ...need, mustBeNamed: true });
  if (isCertain || knowsMethods(kindAbove(need.name as string))) return isGranted ? undefined : 'not-granted';
  if (clock.now() >= startedAt + unknownGraceMs) return 'no-host';
  throw new QuorateError('NOT_FOUND', `No node hosts the kind of '${need.name}'.`, { reason: 'no-host' });
}

function checked(parts: ReceptionParts, delivery: Delivery, given: WireBatch, peer: LinkPeer): Batch {
  const { homes, side, clock } = parts;
  const { to, lane, origin } = delivery;
  const { name, principal, grant } = peer;
  const batch = importBatch(given, {
    peer: name,
    limits: principal.limits,
    refusalOf: (need) => refusalOf(parts, peer, need),
    from: { name: farName(side, { peer: name, home: delivery.from }), origin },
    to: { name: to, origin: parts.originOf(homes.at(to)) },
    lane,
    now: Math.max(0, Math.floor(clock.wallNow())),
    grantsSome: (agent) => grant === undefined || namesAgent(grant, agent),
    // A site that has just started may not host its kinds yet.
    livesHere: (agent) => (side.site === undefined ? homes.linkOf(agent) === undefined : zoneIn(agent) === side.site),
  });
  // A call that is stored in the wrong group would never run, or would keep its kind from getting a home.
  const isSettled = (agent: string): boolean =>
    !side.hasRoot || (homes.isDeclared(kindAbove(agent)) && (to === rootName || homes.known(agent)?.name === to));
  const unsettled = batch.envelopes.flatMap(({ receiver }, index) => (isSettled(receiver) ? [] : [index]));
  const { storedBytes, openWork } = principal.limits;
  const main = farName(side, mainGroupOf(name));
  return { ...batch, link: { peer: name, device: peer.origin, main, unsettled, storedBytes, openWork } };
}

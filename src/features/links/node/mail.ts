/** Connects the channels of this node's groups with its links. */

import { originOf } from '../../../agents/shared/homes/enrolment.ts';
import type { KnownHomes } from '../../../agents/shared/homes/known-homes.ts';
import type { KindHosts } from '../../../agents/shared/hosts/kind-hosts.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { widestOf } from '../../../work/homes/homes.ts';
import type { Carrier, SendingGroup } from '../../messages/channels/carrier.ts';
import { MeshCarrier } from '../../messages/node/carrier.ts';
import { Couriers } from '../couriers/couriers.ts';
import { LinkCarrier } from '../mail/carrier.ts';
import { receive } from '../mail/reception.ts';
import { RoomAhead } from '../mail/room-ahead.ts';
import { type Delivery, deliverRequest, type Receipt } from '../mail/wire.ts';
import type { LinkContext, Links } from '../wire/links.ts';
import type { Parties } from '../wire/parties.ts';

interface MailParts extends Runtime {
  readonly links: Links;
  readonly parties: Parties;
  readonly homes: KnownHomes;
  readonly hosts: KindHosts;
}

interface Mail {
  readonly couriers: Couriers;
  carrierOf(from: SendingGroup): Carrier;
}

/** Serves the deliveries of peers, also those that couriers bring. */
export function connectMail(given: MailParts): Mail {
  const { links, homes, hosts, clock } = given;
  const side = { site: links.site, hasRoot: homes.hasRoot };
  const carrierOf = (from: SendingGroup): Carrier => new MeshCarrier(homes, from);
  const knowsMethods = (kind: string): boolean => (hosts.definitionOf(kind) ?? hosts.of(kind)[0]) !== undefined;
  const room = new RoomAhead(homes);
  const parts = { homes, side, clock, room, startedAt: clock.now(), carrierOf, originOf, knowsMethods };
  const take = (delivery: Delivery, context: LinkContext): Promise<Receipt> => receive(parts, delivery, context);
  links.serve(deliverRequest, take);
  const couriers = new Couriers({ ...given, store: widestOf(homes).store, receive: take });
  return {
    couriers,
    carrierOf: (from) => new LinkCarrier({ links, homes, side, clock, couriers, from, inner: carrierOf(from) }),
  };
}

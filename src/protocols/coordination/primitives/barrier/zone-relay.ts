/** Connects a node's participant and aggregator roles to the link of its zone. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Store } from '../../../store/store.ts';
import type { MutableCounters } from './barrier.ts';
import type { GroupClient } from './group-client.ts';
import type { NetworkZoneLink } from './network-zone-link.ts';
import { ZoneAggregator } from './zone-aggregator.ts';
import { decodeZoneFrame, encodeZoneFrame, type ZoneFrame } from './zone-frames.ts';
import { type CheckCertificate, ZoneParticipant } from './zone-participant.ts';

export interface ZoneParts {
  readonly link: NetworkZoneLink;
  readonly check: CheckCertificate;
}

export class ZoneRelay {
  readonly participant: ZoneParticipant;
  readonly #aggregator: ZoneAggregator;
  readonly #counters: MutableCounters;
  readonly #link: NetworkZoneLink;

  constructor(store: Store, group: GroupClient, { link, check }: ZoneParts) {
    this.#counters = group.counters;
    this.#link = link;
    const send = (to: NodeId, frame: ZoneFrame): boolean => this.#send(to, frame);
    this.participant = new ZoneParticipant({ store, group, send, link, check });
    this.#aggregator = new ZoneAggregator({ store, group, send });
    link.listen({
      onMessage: (from, bytes) => this.#receive(from, bytes),
      onGone: (node) => this.participant.onGone(node),
    });
  }

  stop(): void {
    this.#aggregator.stop();
    this.#link.stop();
  }

  #send(to: NodeId, frame: ZoneFrame): boolean {
    if (to !== this.#link.self) this.#counters.toZone += 1;
    return this.#link.send(to, encodeZoneFrame(frame));
  }

  #receive(from: NodeId, bytes: Uint8Array): void {
    if (from !== this.#link.self) this.#counters.toZone += 1;
    const frame = decodeZoneFrame(bytes);
    if (frame === undefined) this.#counters.refused += 1;
    else if (frame.t === 'arrive') this.#aggregator.onArrive(from, frame);
    else if (frame.t === 'over') this.participant.onOver(from, frame);
    else this.participant.onAnswer(from, frame);
  }
}

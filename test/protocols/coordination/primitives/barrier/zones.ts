/** Nodes of several zones on the simulated network, in front of one machine that puts commands in order at once. */

import { decodePayload, decodeValue } from '../../../../../src/base/encoding/codec.ts';
import { QuorateError } from '../../../../../src/base/errors.ts';
import type { NodeId } from '../../../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../../../src/base/runtime/clock.ts';
import type { SimulatedNetwork } from '../../../../../src/p2p/simulated/network.ts';
import { SimulatedWorld } from '../../../../../src/p2p/simulated/world.ts';
import type { Barrier, BarrierOptions } from '../../../../../src/protocols/coordination/primitives/barrier/barrier.ts';
import { NetworkZoneLink } from '../../../../../src/protocols/coordination/primitives/barrier/network-zone-link.ts';
import { OrderedBarriers } from '../../../../../src/protocols/coordination/primitives/barrier/ordered-barriers.ts';
import { BarrierReducer } from '../../../../../src/protocols/coordination/primitives/barrier/reducer.ts';
import type { CheckCertificate } from '../../../../../src/protocols/coordination/primitives/barrier/zone-participant.ts';
import { ownerOf } from '../../../../../src/protocols/sharing/owner.ts';
import { statementBytes } from '../../../../../src/protocols/store/certificates/certificate.ts';
import { ManualClock, SharedOrder, type TestStore } from '../../../store/local-store.ts';
import { identityOf, verify } from './table.ts';

/** Agreed time is the world's. */
class WorldClock extends ManualClock {
  readonly #world: SimulatedWorld;

  constructor(world: SimulatedWorld) {
    super();
    this.#world = world;
  }

  override wallNow(): number {
    return this.#world.clock.wallNow();
  }
}

/** The group of the tests is one signature of whoever asked it. */
export const check: CheckCertificate = ({ group, epoch, query, statement, signatures }) => {
  const [first] = signatures;
  const good =
    first !== undefined && verify(first.validator, statementBytes(group, epoch, query, statement), first.signature);
  const asked = decodePayload(query);
  const said = decodeValue(statement);
  if (!good || !asked.ok || !said.ok) throw new QuorateError('CERTIFICATE_INVALID', 'Not signed.');
  return { query: asked.value, statement: said.value };
};

const refuse: CheckCertificate = () => {
  throw new QuorateError('CERTIFICATE_INVALID', 'Of another group.');
};

function bySuccession<T extends { readonly id: NodeId }>(all: readonly T[]): T[] {
  const [first] = all.filter(
    ({ id }) =>
      id ===
      ownerOf(
        'b',
        all.map((one) => one.id),
      ),
  );
  return first === undefined ? [] : [first, ...bySuccession(all.filter((one) => one !== first))];
}

export interface ZoneNode {
  readonly id: NodeId;
  readonly zone: string;
  readonly store: TestStore;
  readonly network: SimulatedNetwork;
  readonly link: NetworkZoneLink;
  readonly barriers: OrderedBarriers;
}

export class Zones {
  readonly world = new SimulatedWorld({ seed: 11 });
  readonly order = new SharedOrder([new BarrierReducer(verify)], new WorldClock(this.world));
  /** In the order of their succession, so the first of each zone speaks for it at barrier 'b'. */
  readonly nodes: ZoneNode[] = [];
  readonly dead = new Set<NodeId>();

  /** How many nodes in which zone, all connected. `checks`: they can check certificates. */
  static async make(zones: Readonly<Record<string, number>>, { checks = true } = {}): Promise<Zones> {
    const made = new Zones();
    let n = 100;
    for (const [zone, size] of Object.entries(zones)) {
      const identities = bySuccession(Array.from({ length: size }, () => identityOf(n++)));
      for (const identity of identities) {
        const network = made.world.network(identity, { onError: () => undefined, rng: seededRng(n++) });
        const { clock } = network;
        const store = { ...made.order.node(identity), clock, zone };
        const link = new NetworkZoneLink(network, clock, () => made.#zonePeers(zone));
        const barriers = new OrderedBarriers(store, { link, check: checks ? check : refuse });
        await network.start();
        made.nodes.push({ id: identity.id, zone, store, network, link, barriers });
      }
    }
    for (const from of made.nodes) {
      for (const to of made.nodes) {
        if (from.id >= to.id) continue;
        await made.world.settled(from.network.connect(to.network.addresses()[0] as string, { timeoutMs: 1_000 }));
      }
    }
    return made;
  }

  async open(options: Omit<BarrierOptions, 'id'>): Promise<Barrier[]> {
    const all = this.nodes.map(({ barriers }) => barriers.barrier({ id: 'b', ...options }));
    return this.world.settled(Promise.all(all));
  }

  total(counter: 'toGroup' | 'toZone' | 'arrivedDirectly' | 'relayed' | 'relayCommands' | 'refused'): number {
    return this.nodes.reduce((sum, { barriers }) => sum + barriers.counters[counter], 0);
  }

  #zonePeers(zone: string): readonly NodeId[] {
    return this.nodes.filter((node) => node.zone === zone && !this.dead.has(node.id)).map(({ id }) => id);
  }
}

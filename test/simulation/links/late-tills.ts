/** Tills of one shop that start for the first time, and find each other only after a while, as with mDNS. */
import { expect } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { defineAgent, type Mesh, type SendOptions } from '../../../src/index.ts';
import { resolveSimulation } from '../../../src/testing/options.ts';
import { startSimulation } from '../../../src/testing/simulation.ts';
import { agent, ledger, shopNamed } from './mail.ts';

interface Sale {
  /** As the ledger notes it. */
  readonly note: unknown;
  /** Sales with the same line must arrive in order. */
  readonly line: string | undefined;
}

export const groupOf = (till: Mesh): string | undefined => till.coordination.status().zone?.group;

/** A sale returns the group that has confirmed it. Once the devices have met, that need not be the caller's. */
const tillAt = (mesh: Mesh) =>
  defineAgent({
    name: 'till',
    home: 'byKey',
    state: {},
    actions: {
      sell({ send }, { items, sendOptions }: { items: unknown[]; sendOptions: SendOptions }) {
        for (const item of items) send(ledger, 'shop').note(item, sendOptions);
        return groupOf(mesh);
      },
    },
  });

/** `foundAtMs` says for each till when the others can find it. */
export async function lateTills(seed: number, foundAtMs: number[], { isHubInReach = true } = {}) {
  const errors: string[] = [];
  const quiet = (): void => undefined;
  const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void errors.push(text) };
  const options = resolveSimulation({ nodes: [{ acceptLinks: true, logger }], validators: 1, seed });
  let began = 0;
  // The hub is `node1`, and the tills follow.
  const isFound = (address: string): boolean =>
    sim.now - began >= (foundAtMs[Number(/node(\d+)/.exec(address)?.[1]) - 2] ?? 0);
  const sim = await startSimulation(options, ({ network }) => {
    const connect = network.connect.bind(network);
    network.connect = async (address, given) => {
      if ([address, ...network.addresses()].every(isFound)) return connect(address, given);
      throw new QuorateError('PEER_UNREACHABLE', `${address} has not been found.`);
    };
    return {};
  });
  const office = sim.nodes[0] as Mesh;
  office.agents.host(ledger);
  await office.coordination.map('prices').set('tea', 3);
  if (!isHubInReach) sim.partition([office]);
  began = sim.now;
  const tills: Mesh[] = [];
  const confirmed: Sale[] = [];
  const open = (mesh: Mesh): Mesh => {
    mesh.agents.host(tillAt(mesh));
    return mesh;
  };

  return {
    sim,
    office,
    tills,
    async start(grant: object = {}): Promise<Mesh> {
      const till = open(await sim.add({ ...shopNamed('shop', grant), logger }));
      tills.push(till);
      return till;
    },
    /** Resolves with whether the sale is confirmed. */
    async sell(at: number, items: unknown[], sendOptions: SendOptions = {}): Promise<boolean> {
      const till = tills[at] as Mesh;
      const selling = till.agents.get(tillAt(till), `shop/${at}`).sell({ items, sendOptions }, { timeoutMs: 8_000 });
      const [outcome] = await Promise.allSettled([selling]);
      if (outcome.status === 'rejected') {
        expect(outcome.reason).toBeInstanceOf(QuorateError);
        return false;
      }
      const line = sendOptions.delayMs === undefined ? `${at} ${outcome.value}` : undefined;
      for (const item of items) confirmed.push({ note: item instanceof Uint8Array ? item.length : item, line });
      return true;
    },
    async reboot(at: number): Promise<void> {
      sim.crash(tills[at] as Mesh);
      tills[at] = open(await sim.restart(tills[at] as Mesh));
    },
    tillAt,
    groups: (): string[] => [...new Set(tills.map(groupOf))] as string[],
    notes: (): Promise<readonly unknown[]> => agent(office, 'ledger/shop').notes(),

    /** The ledger has each confirmed sale, none twice, and those of one till and group in order. */
    async check(): Promise<void> {
      const notes = await this.notes();
      const places = new Map(notes.map((note, at) => [note, at]));
      expect(
        notes.filter((note, at) => places.get(note) !== at),
        'run twice',
      ).toEqual([]);
      expect(
        confirmed.filter(({ note }) => !places.has(note)),
        'lost',
      ).toEqual([]);
      for (const [line, sales] of Map.groupBy(confirmed, (sale) => sale.line)) {
        const order = sales.map(({ note }) => places.get(note) as number);
        if (line !== undefined) expect(order, line).toEqual(order.toSorted((a, b) => a - b));
      }
      expect(this.groups()).toHaveLength(1);
      for (const till of tills) {
        expect((await till.links.list())[0]).toMatchObject({ state: 'online', backlog: { outgoing: 0 } });
        expect(till.health()).toMatchObject({ ready: true });
        expect(await till.homes.at('shop').channels.list()).toMatchObject([{ backlog: 0, losses: [] }]);
      }
      expect(errors.filter((text) => !text.includes('There are two groups'))).toEqual([]);
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}

/** The processes of a hub that accept links. Each has one shared entry, however many sites are connected to it. */
import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { keepNewest } from '../../../../base/collections/maps.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Device } from '../../validator/rows.ts';
import { digestOf, randomWord } from '../../wire/keys.ts';
import { addresses, maxAddresses, word } from '../../wire/shapes.ts';
import { hubEntry, type SideParts } from '../side.ts';

const entrySchema = v.object({ process: word, addresses });
type Listener = v.InferOutput<typeof entrySchema>;

const maxLost = 1_024;

const isLoopback = (address: string): boolean => /^\/(ip4\/127\.|ip6\/::1\/)/.test(address);

export class Listeners {
  /** The id of this process. A stored connection ends with its process, without a command. */
  readonly process: string;
  readonly #parts: SideParts;
  readonly #unsubscribe: () => void;
  readonly #startedAt: number;
  readonly #lostAt = new Map<NodeId, number>();
  #live: ReadonlyMap<NodeId, Listener>;

  /** `onChange` gets the nodes whose process has come or gone, which are none if only an address has changed. */
  constructor(parts: SideParts, onChange: (nodes: ReadonlySet<NodeId>) => void) {
    const { entries, clock, rng } = parts;
    this.#parts = parts;
    this.process = randomWord(rng);
    this.#startedAt = clock.now();
    this.#live = this.#read();
    this.#unsubscribe = entries.onKey(hubEntry, () => {
      const before = this.#live;
      this.#live = this.#read();
      if (isDeepStrictEqual(before, this.#live)) return;
      const hasChanged = (node: NodeId): boolean => before.get(node)?.process !== this.#live.get(node)?.process;
      for (const node of before.keys().filter(hasChanged)) keepNewest(this.#lostAt, node, clock.now(), maxLost);
      onChange(new Set([...before.keys(), ...this.#live.keys()].filter(hasChanged)));
    });
  }

  stop(): void {
    this.#unsubscribe();
  }

  #read(): ReadonlyMap<NodeId, Listener> {
    const all = [...this.#parts.entries.of(hubEntry)];
    return new Map(all.flatMap(([node, entry]) => (v.is(entrySchema, entry) ? [[node, entry] as const] : [])));
  }

  announce(own: readonly string[]): void {
    this.#parts.entries.set(hubEntry, { process: this.process, addresses: own.slice(0, maxAddresses) });
  }

  /** Lets new nodes know that the mesh has links, even while none accepts them. */
  announceHub(): void {
    const { entries } = this.#parts;
    if (entries.own(hubEntry) === undefined) entries.set(hubEntry, true);
  }

  nodes(): readonly NodeId[] {
    return [...this.#live.keys()];
  }

  isLive(holder: Device['holder']): boolean {
    return holder !== undefined && this.#live.get(holder.node)?.process === holder.process;
  }

  /** Returns for how long this node has known that a process of another has ended. */
  lostForMs(node: NodeId): number {
    return Math.round(this.#parts.clock.now() - (this.#lostAt.get(node) ?? this.#startedAt));
  }

  /** Each site gets its own order, which spreads the sites over the nodes. */
  addressesFor(site: string): string[] {
    const all = new Set(this.#live.values().flatMap((listener) => listener.addresses));
    return [...all]
      .map((address) => ({ address, rank: `${Number(isLoopback(address))}${digestOf('rank', site, address)}` }))
      .sort((one, other) => (one.rank < other.rank ? -1 : 1))
      .slice(0, maxAddresses)
      .map(({ address }) => address);
  }
}

/**
 * Real validators with large values, in virtual time, on disks that lose what was not flushed. Checked as it happens:
 * - Durability: when a write is acknowledged, a quorum of disks has the whole value, flushed.
 * - Integrity: a read returns exactly the value of the last write.
 * And by `finish`:
 * - Repair: every validator has every value that is in use, and says that none is missing.
 * - Garbage: once all entries are deleted, no record remains on any disk.
 * - Justice: no node was blamed.
 */
import { expect } from 'vitest';
import { encodeLarge } from '../../../src/base/encoding/codec.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { type Rng, seededRng } from '../../../src/base/runtime/clock.ts';
import type { SimulatedNetwork } from '../../../src/p2p/simulated/network.ts';
import { MapReducer } from '../../../src/protocols/coordination/primitives/atoms/map-reducer.ts';
import { atomsOver } from '../../../src/protocols/coordination/primitives/atoms/ordered-atoms.ts';
import { quorum } from '../../../src/protocols/pbft/group.ts';
import { isRetryable } from '../../../src/protocols/store/client/client.ts';
import { coordinationParameters } from '../../../src/protocols/store/machine/limits.ts';
import { reservationMs } from '../../../src/protocols/store/machine/values-reducer.ts';
import type { Store } from '../../../src/protocols/store/store.ts';
import { shapeOf } from '../../../src/protocols/store/values/chunk-tree.ts';
import { assemble } from '../../../src/protocols/store/values/tree-walk.ts';
import { hashOf } from '../../../src/storage/chunk-store.ts';
import { clientOf, type GroupNode, GroupWorld } from '../../protocols/store/group/group-world.ts';
import { cutNow, from, same } from '../../protocols/store/values/samples.ts';
import { FaultyDisk } from '../pbft/stores/disk.ts';

export interface SceneOptions {
  readonly seed: number;
  readonly validators: number;
  readonly f?: number;
  /** The share of frames that arrive late, as after a lost packet. */
  readonly loss?: number;
  /** The delay of every frame, in milliseconds. */
  readonly delayMs?: number;
}

export const mapAt = (node: GroupNode) => atomsOver({ client: clientOf(node) } as Store).map<Uint8Array>('m');

export class Scene implements Disposable {
  readonly group: GroupWorld;
  readonly rng: Rng;
  /** The nodes that serve wrong chunks, and how many they have served. */
  readonly liars = new Map<NodeId, number>();
  readonly model = new Map<string, Uint8Array>();
  /** The nodes whose disks were damaged. They may have lost what they acknowledged. */
  readonly #damaged = new Set<NodeId>();
  readonly #disks = new Map<NodeId, FaultyDisk>();
  readonly #parameters = { ...coordinationParameters };
  /** Return true to crash the node at this write. */
  crashesAt: (node: NodeId) => boolean = () => false;
  client!: GroupNode;

  constructor({ seed, validators, f = 0, loss = 0, delayMs = 1 }: SceneOptions) {
    // Small, so that a validator that was away needs a state transfer.
    Object.assign(coordinationParameters, { checkpointInterval: 4, window: 8 });
    this.rng = seededRng(seed);
    this.group = new GroupWorld({
      ...{ seed, validators, f },
      trustChanges: true,
      world: { delay: (rng) => delayMs + (rng.float() < loss ? 200 : 0) },
      reducers: () => [new MapReducer()],
      stores: (id) => this.#makeDisk(id),
      onProcess: (network) => {
        this.diskOf(network.self).clock = network.clock;
        this.#mayLie(network);
      },
    });
  }

  [Symbol.dispose](): void {
    Object.assign(coordinationParameters, this.#parameters);
  }

  get world() {
    return this.group.world;
  }

  get validators(): readonly NodeId[] {
    return this.client.ordering.group?.validators ?? [];
  }

  async start(): Promise<readonly NodeId[]> {
    await this.group.found();
    this.client = await this.group.join(0);
    await this.world.settled(this.client.ordering.known());
    return this.group.founders;
  }

  diskOf(id: NodeId): FaultyDisk {
    return this.#disks.get(id) as FaultyDisk;
  }

  /** The node's latest process. */
  node(id: NodeId): GroupNode {
    return this.group.nodes.findLast((one) => one.id === id) as GroupNode;
  }

  isUp(id: NodeId): boolean {
    return this.node(id).network.process.state !== 'crashed';
  }

  missingAt(id: NodeId): number | undefined {
    return this.node(id).ordering.validator?.values.missing;
  }

  /** Changes about a third of the chunks on a disk. */
  damage(id: NodeId): void {
    const { values } = this.diskOf(id).files;
    this.#damaged.add(id);
    for (const name of values.names('', Number.POSITIVE_INFINITY)) {
      if (name.length === 64 && this.rng.below(3) === 0) values.put(name, Uint8Array.of(0, 1));
    }
  }

  /** Changes one chunk of a value on a disk, or loses a record. */
  damageOne(id: NodeId, value: Uint8Array, what: 'data' | 'list' | 'lost chunk' | 'lost count', index = 0): void {
    const { values } = this.diskOf(id).files;
    const { reference, chunk } = cutNow(encodeLarge('It', value));
    const hash = what === 'list' ? reference.hash : shapeOf(chunk(reference.hash)!)!.parts[index]!.hash;
    this.#damaged.add(id);
    if (what.startsWith('lost')) values.delete(what === 'lost count' ? `${hash}n` : hash);
    else values.put(hash, values.get(hash)!.with(5, values.get(hash)![5]! ^ 1));
  }

  /** Returns true if the value would survive a crash of this node. */
  async has(id: NodeId, value: Uint8Array): Promise<boolean> {
    const { values } = this.diskOf(id).files;
    const sound = from((hash) => {
      const chunk = values.get(hash);
      return chunk !== undefined && hashOf(chunk) === hash ? chunk : undefined;
    });
    const encoded = encodeLarge('It', value);
    return same(await assemble(cutNow(encoded).reference, sound), encoded);
  }

  /** Writes until it is acknowledged. */
  async write(key: string, value: Uint8Array): Promise<void> {
    await this.#insist(() => mapAt(this.client).set(key, value));
    this.model.set(key, value);
    const { validators, f } = this.client.ordering.group ?? { validators: [], f: 0 };
    const have = await Promise.all(validators.map((id) => this.#damaged.has(id) || this.has(id, value)));
    expect(have.filter(Boolean).length, 'disks with the value').toBeGreaterThanOrEqual(quorum(validators.length, f));
  }

  async delete(key: string): Promise<void> {
    await this.#insist(() => mapAt(this.client).delete(key));
    this.model.delete(key);
  }

  async read(key: string, node = this.client): Promise<void> {
    const [found, expected] = [await this.#insist(() => mapAt(node).get(key)), this.model.get(key)];
    expect(expected === undefined ? found === undefined : same(found?.value, expected), key).toBe(true);
  }

  /** Runs `work`, and starts crashed validators again meanwhile. */
  async restarting(work: Promise<unknown>): Promise<void> {
    let isDone = false;
    const end = () => {
      isDone = true;
    };
    work.then(end, end);
    const down = () => this.validators.find((id) => !this.isUp(id));
    while (!isDone || down() !== undefined) {
      await this.world.until(() => isDone || down() !== undefined, 3_600_000);
      const id = down();
      if (id === undefined) continue;
      await this.world.run(this.rng.below(3_000));
      // A restart connects to all who run, and fails if one crashes meanwhile.
      const { crashesAt } = this;
      this.crashesAt = () => false;
      await this.group.restart(this.node(id));
      this.crashesAt = crashesAt;
    }
    await work;
  }

  async finish(): Promise<void> {
    const { world, validators } = this;
    this.crashesAt = () => false;
    await this.restarting(world.settled(Promise.resolve()));
    // A scrub comes once a minute.
    await world.run(this.#damaged.size > 0 ? 80_000 : 40_000);
    for (const id of validators) {
      expect([this.node(id).ordering.failure?.message, this.missingAt(id)]).toEqual([undefined, 0]);
      for (const [key, value] of this.model) expect(await this.has(id, value), `${key} at ${id}`).toBe(true);
    }
    for (const key of [...this.model.keys()]) await world.settled(this.delete(key));
    const records = (id: NodeId) => this.diskOf(id).files.values.names('', 3);
    // The parts of a damaged list may stay.
    const sound = validators.filter((id) => !this.#damaged.has(id));
    await world.run(20_000);
    if (sound.some((id) => records(id).length > 0)) await world.run(reservationMs);
    expect(sound.flatMap(records)).toEqual([]);
    expect(this.group.nodes.flatMap(({ misbehaved }) => misbehaved)).toEqual([]);
  }

  async #insist<T>(call: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await call();
      } catch (error) {
        if (!isRetryable(error) || attempt === 10) throw error;
      }
    }
  }

  #makeDisk(id: NodeId): FaultyDisk {
    const disk = new FaultyDisk(this.rng, 20);
    this.#disks.set(id, disk);
    disk.onWrite = () => {
      if (!this.crashesAt(id)) return undefined;
      this.world.crash(this.node(id).network);
      return 'crashed';
    };
    return disk;
  }

  #mayLie(network: SimulatedNetwork): void {
    const { self } = network;
    const handle = network.handle.bind(network);
    network.handle = (protocol, limits, onChannel) =>
      handle(protocol, limits, (channel) => {
        const send = channel.send.bind(channel);
        channel.send = (frame) => {
          const lies = protocol === '/quorate/chunks/1/values' ? this.liars.get(self) : undefined;
          if (lies === undefined) return send(frame);
          this.liars.set(self, lies + 1);
          return send(Uint8Array.of(1, 0, lies));
        };
        onChannel(channel);
      });
  }
}

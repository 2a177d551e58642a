/**
 * Real validators with rows, in virtual time, on disks that fail. Checked as it happens:
 * - Durability of pages: the checkpoint in a validator's log is whole on its disk, unless the disk itself broke it.
 * - Commands: none fails because of a disk, and a read sees the last write that was acknowledged.
 * And by `finish`:
 * - Repair: every validator runs, has the same root, has all its pages, and finds every entry by itself.
 * - Garbage: no other page remains.
 * - Justice: no replica has diverged, and no node was blamed.
 */
import { expect } from 'vitest';
import { encodePayload } from '../../../../src/base/encoding/codec.ts';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { type Rng, seededRng } from '../../../../src/base/runtime/clock.ts';
import type { SimulatedNetwork } from '../../../../src/p2p/simulated/network.ts';
import { MapReducer } from '../../../../src/protocols/coordination/primitives/atoms/map-reducer.ts';
import { coordinationParameters } from '../../../../src/protocols/store/machine/limits.ts';
import { pagesOf } from '../../../../src/storage/tree/stored-pages.ts';
import { clientOf, type GroupNode, GroupWorld } from '../../../protocols/store/group/group-world.ts';
import { FaultyDisk } from './disk.ts';

export interface SceneOptions {
  readonly seed: number;
  readonly validators: number;
  readonly f?: number;
  readonly maxWriteMs?: number;
  /** The default is small, so that checkpoints and transfers happen all the time. */
  readonly checkpointInterval?: number;
}

export class Scene implements Disposable {
  readonly group: GroupWorld;
  readonly rng: Rng;
  /** The nodes that serve wrong pages, and how many they have served. */
  readonly liars = new Map<NodeId, number>();
  /** The nodes whose disks were damaged. */
  readonly damaged = new Set<NodeId>();
  readonly #disks = new Map<NodeId, FaultyDisk>();
  readonly #model = new Map<string, Uint8Array>();
  readonly #violations: string[] = [];
  readonly #parameters = { ...coordinationParameters };
  /** Return true to crash the node at this write. */
  crashesAt: (node: NodeId) => boolean = () => false;
  client!: GroupNode;

  constructor({ seed, validators, f = 0, maxWriteMs = 10, checkpointInterval = 4 }: SceneOptions) {
    Object.assign(coordinationParameters, { checkpointInterval, window: 2 * checkpointInterval });
    this.rng = seededRng(seed);
    this.group = new GroupWorld({
      seed,
      validators,
      f,
      trustChanges: true,
      reducers: () => [new MapReducer()],
      stores: (id) => this.#makeDisk(id, maxWriteMs),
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

  async start(): Promise<readonly NodeId[]> {
    await this.group.found();
    this.client = await this.group.join(0);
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
    return this.node(id).network.process.state === 'running';
  }

  crash(id: NodeId): void {
    this.world.crash(this.node(id).network);
  }

  async restart(id: NodeId): Promise<void> {
    await this.group.restart(this.node(id));
  }

  /** Changes a few entries, and reads one back. */
  async write(entries = 3, bytes = 1_500): Promise<void> {
    const client = clientOf(this.client);
    const patient = { timeoutMs: 600_000 };
    const keys = new Set(Array.from({ length: entries }, () => `key ${this.rng.below(40 * entries)}`));
    const changes = [...keys].map(async (key) => {
      const value = this.rng.below(5) === 0 ? undefined : encodePayload(`${this.rng.float()}`.padEnd(bytes), 1 << 20);
      const command = { kind: value ? 'map.set' : 'map.delete', name: 'm', key, ...(value && { value }) };
      expect(await client.submit(command as never, patient)).toMatchObject({ ok: true });
      if (value === undefined) this.#model.delete(key);
      else this.#model.set(key, value);
    });
    await Promise.all(changes);
    await this.#expectEntry(this.client, [...keys][0] as string, patient);
  }

  /** Writes `rounds` times, and starts crashed nodes again if `restarts` says so. */
  async load(rounds: number, restarts = false): Promise<void> {
    let isDone = false;
    const writing = (async () => {
      for (let round = 0; round < rounds; round++) await this.write();
    })().finally(() => {
      isDone = true;
    });
    writing.catch(() => undefined); // It is awaited below.
    const down = () => (restarts ? [...this.#disks.keys()].find((id) => !this.isUp(id)) : undefined);
    while (!isDone) {
      await this.world.until(() => isDone || down() !== undefined, 600_000);
      const id = down();
      if (id === undefined) continue;
      await this.world.run(this.rng.below(300));
      await this.restart(id);
    }
    await writing;
  }

  async finish(): Promise<void> {
    const { world } = this;
    this.crashesAt = () => false;
    const ids = this.client.ordering.group?.validators ?? [];
    for (const id of ids) {
      this.diskOf(id).isFull = false;
      if (!this.isUp(id)) await this.restart(id);
    }
    const statusOf = (id: NodeId) => this.node(id).ordering.validator?.replica.status();
    // Idle validators end on a stable checkpoint, so that one root is all they need.
    const isLevel = (id: NodeId) =>
      statusOf(id)?.stable === Math.max(...ids.map((one) => statusOf(one)?.executed ?? 0));
    for (let turn = 0; turn < 50 && !(ids.every(isLevel) && ids.every((id) => this.#isClean(id))); turn++) {
      if (!ids.some(isLevel)) await world.settled(this.write(1), 600_000);
      await world.run(turn < coordinationParameters.window ? 1_000 : 20_000);
    }
    expect(ids.map((id) => this.node(id).ordering.failure?.message)).toEqual(ids.map(() => undefined));
    expect(ids.filter((id) => !isLevel(id))).toEqual([]);
    expect(new Set(ids.map((id) => this.#rootOf(id))).size).toBe(1);
    expect(ids.filter((id) => !this.#isClean(id))).toEqual([]);
    for (const id of ids) {
      for (const key of this.#model.keys())
        await world.settled(this.#expectEntry(this.node(id), key, { consistency: 'local' }));
    }
    const events = this.group.nodes.flatMap((node) => node.events);
    expect(events.filter((one) => one.kind === 'diverged')).toEqual([]);
    expect(this.group.nodes.flatMap(({ misbehaved }) => misbehaved)).toEqual([]);
    expect(this.#violations).toEqual([]);
  }

  async #expectEntry(node: GroupNode, key: string, options: object): Promise<void> {
    const answer = await clientOf(node).query({ kind: 'map.get', name: 'm', key } as never, options);
    const found = answer.ok ? (answer.value as [Uint8Array] | undefined)?.[0] : answer;
    const hex = (bytes: unknown) => (bytes instanceof Uint8Array ? Buffer.from(bytes).toString('hex') : bytes);
    expect(hex(found), key).toBe(hex(this.#model.get(key)));
  }

  #rootOf(id: NodeId): string | undefined {
    return this.node(id).ordering.validator?.replica.state.stable.snapshot.reference;
  }

  /** Returns the number of pages under the root, or undefined if one is not on the disk. */
  #pagesUnder(id: NodeId, root: string | undefined): number | undefined {
    try {
      return [...pagesOf(this.diskOf(id).files.rows, root)].length;
    } catch {
      return undefined;
    }
  }

  #isClean(id: NodeId): boolean {
    return this.#pagesUnder(id, this.#rootOf(id)) === this.diskOf(id).files.rows.names('', Infinity).length;
  }

  #makeDisk(id: NodeId, maxWriteMs: number): FaultyDisk {
    const disk = new FaultyDisk(this.rng, maxWriteMs);
    this.#disks.set(id, disk);
    disk.onWrite = () => {
      // The simulated log is on disk before any timer fires.
      if (!this.damaged.has(id) && this.#pagesUnder(id, this.#rootOf(id)) === undefined) {
        this.#violations.push(`At ${this.world.now}, the disk of ${id} lacks a page of its stable checkpoint.`);
      }
      if (!this.crashesAt(id)) return undefined;
      this.crash(id);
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
          const lies = protocol.endsWith('/rows') ? this.liars.get(self) : undefined;
          if (lies === undefined) return send(frame);
          this.liars.set(self, lies + 1);
          return send(Uint8Array.of(1, ...frame.subarray(1, -1), 0xff ^ (frame.at(-1) ?? 0)));
        };
        onChannel(channel);
      });
  }
}

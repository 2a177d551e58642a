/** Simulated hosts that share a bootstrap list, and that an operator stops, starts, wipes and readdresses. */

import { createIdentity, type Identity } from '../../../src/base/identity/identity.ts';
import { pause } from '../../../src/base/runtime/clock.ts';
import { version } from '../../../src/base/version.ts';
import { assemble } from '../../../src/node/assemble.ts';
import { validatorFiles } from '../../../src/node/files/validator-files.ts';
import { type Mesh, startNode } from '../../../src/node/mesh.ts';
import { ClusterPlatform } from '../../../src/node/modes/cluster.ts';
import type { MeshOptions } from '../../../src/node/options.ts';
import { resolveOptions } from '../../../src/node/resolve-options.ts';
import { SimulatedWorld, type SimulatedWorldOptions } from '../../../src/p2p/simulated/world.ts';
import { FeedJournal } from '../../../src/protocols/replication/feed-journal.ts';
import { MemoryFiles } from '../../../src/testing/memory-files.ts';

export interface SimulatedHost {
  readonly name: string;
  address: string;
  identity: Identity;
  disk: MemoryFiles;
  epoch: number;
  /** Set from the end of the start to the end of the stop. */
  mesh: Mesh | undefined;
}

export class RestartingHosts implements AsyncDisposable {
  readonly world: SimulatedWorld;
  readonly hosts: readonly SimulatedHost[];
  /** What the nodes have logged as warnings, and as errors. */
  readonly warnings: string[] = [];
  readonly errors: string[] = [];
  readonly #time: Promise<void>;
  #isOver = false;

  constructor(count: number, options: SimulatedWorldOptions) {
    this.world = new SimulatedWorld(options);
    this.hosts = Array.from({ length: count }, (_, index) => ({
      name: `host-${index + 1}`,
      address: `host${index + 1}`,
      epoch: 0,
      mesh: undefined,
      ...this.#emptyDisk(),
    }));
    this.#time = this.#letTimePass();
  }

  advance(ms: number): Promise<void> {
    return pause(this.world.clock, ms);
  }

  async start(host: SimulatedHost, more: MeshOptions = {}): Promise<Mesh> {
    const ignore = (): void => undefined;
    const logger = {
      debug: ignore,
      info: ignore,
      warn: (text: string) => void this.warnings.push(`${host.name}: ${text}`),
      error: (text: string) => void this.errors.push(`${host.name}: ${text}`),
    };
    const options = resolveOptions({ mode: 'cluster', name: host.name, logger, ...more });
    const { identity, disk } = host;
    const epoch = ++host.epoch;
    const network = this.world.network(identity, { meshName: options.mesh, epoch, version, host: host.address });
    const { clock, rng } = network;
    const journal = await FeedJournal.open({ files: disk, path: host.name, mesh: options.mesh, clock, log: ignore });
    const files = validatorFiles(undefined, false);
    const parts = { identity, epoch, network, journal, files, defer: queueMicrotask };
    host.mesh = await startNode(
      { ...options, bootstrap: this.hosts.map(({ address }) => `/memory/${address}`) },
      { clock, rng, assemble: (assembly) => assemble(assembly, new ClusterPlatform(assembly, parts)) },
    );
    return host.mesh;
  }

  async stop(host: SimulatedHost): Promise<void> {
    await host.mesh?.stop();
    host.mesh = undefined;
  }

  /** Cuts the host off for good, as its peers would see a `kill -9`. */
  crash(host: SimulatedHost): void {
    const network = this.world.listenerAt(host.address);
    for (const peer of network?.peers() ?? []) network?.hangUp(peer);
    void network?.stop();
  }

  wipe(host: SimulatedHost): void {
    Object.assign(host, this.#emptyDisk());
  }

  /** The lists of the other hosts have the new address from their next start on. */
  readdress(host: SimulatedHost): void {
    host.address += 'x';
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.hosts.map((host) => this.stop(host)));
    this.#isOver = true;
    await this.#time;
  }

  async #letTimePass(): Promise<void> {
    while (!this.#isOver) await this.world.run(1_000);
  }

  #emptyDisk(): Pick<SimulatedHost, 'identity' | 'disk'> {
    return { identity: createIdentity(this.world.rng.bytes(32)), disk: new MemoryFiles() };
  }
}

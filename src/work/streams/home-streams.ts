/** `mesh.streams`: the streams of all homes. A stream lives in the home that its name says. */
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { type Homes, PerHome } from '../homes/homes.ts';
import { inHomes, type OwnedResources } from '../owned-resources.ts';
import { MeshStreams, type StreamOwner, type StreamsParts } from './mesh-streams.ts';
import type { AgentStreams, ListStreamsOptions, Stream, StreamRetention, StreamStatus, Streams } from './streams.ts';

export class HomeStreams implements Streams {
  readonly resources: OwnedResources;
  readonly #homes: Homes;
  readonly #all: PerHome<MeshStreams>;

  constructor(homes: Homes, defer: StreamsParts['defer']) {
    this.#homes = homes;
    this.#all = new PerHome(({ store, coordination }) => new MeshStreams({ store, coordination, defer }));
    this.resources = inHomes(homes, (home) => this.#all.at(home).resources);
  }

  #of(name: string): MeshStreams {
    return this.#all.at((typeof name === 'string' ? this.#homes.known(name) : undefined) ?? this.#homes.root);
  }

  get<T>(name: string, retention?: StreamRetention): Stream<T> {
    return this.#of(name).get<T>(name, retention);
  }

  list(options?: ListStreamsOptions): AsyncIterable<StreamStatus> {
    return this.#of(options?.prefix ?? '').list(options);
  }

  deleteAll(prefix: string, options?: OrderingOptions): Promise<number> {
    return this.#of(prefix).deleteAll(prefix, options);
  }

  of(owner: StreamOwner): AgentStreams {
    return this.#of(owner.id).of(owner);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#all.made().map((streams) => streams.stop()));
  }
}

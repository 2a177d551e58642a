/** `mesh.streams`: the streams of all homes. A stream lives in the home that its name says. */
import { checkCall } from '../../base/checks/arguments.ts';
import { copyToStore } from '../../base/encoding/codec.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { Homed } from '../homes/homed.ts';
import { type Home, type Homes, PerHome } from '../homes/homes.ts';
import { homesUnder, merged, sumOf } from '../homes/listing.ts';
import { inHomes, type OwnedResources } from '../owned-resources.ts';
import { isDry } from './dry.ts';
import {
  listArguments,
  MeshStreams,
  prefixArguments,
  type StreamOwner,
  type StreamsParts,
  subscriptionsArguments,
} from './mesh-streams.ts';
import type {
  AgentStreams,
  AppendOptions,
  ListStreamsOptions,
  ReadStreamOptions,
  Stream,
  StreamRetention,
  StreamStatus,
  Streams,
  TopicSubscription,
} from './streams.ts';

export class HomeStreams implements Streams {
  readonly resources: OwnedResources;
  readonly #homes: Homes;
  readonly #all: PerHome<MeshStreams>;

  constructor(homes: Homes, defer: StreamsParts['defer']) {
    this.#homes = homes;
    this.#all = new PerHome(({ store, coordination }) => new MeshStreams({ store, coordination, defer }));
    this.resources = inHomes(homes, (home) => this.#all.at(home).resources);
  }

  get<T>(name: string, retention?: StreamRetention): Stream<T> {
    return this.#handle(name, retention);
  }

  async *list(options?: ListStreamsOptions): AsyncGenerator<StreamStatus, void> {
    const { onAbsent, ...range } = checkCall('list', listArguments, options);
    const homes = await homesUnder(this.#homes, range.prefix, range);
    yield* merged(
      homes,
      (home) => this.#all.at(home).list(range),
      ({ name }) => name,
      onAbsent,
    );
  }

  async *subscriptions(options?: Omit<ListStreamsOptions, 'after'>): AsyncGenerator<TopicSubscription, void> {
    const { onAbsent, prefix, shows: _, ...waiting } = checkCall('subscriptions', subscriptionsArguments, options);
    yield* merged(
      await homesUnder(this.#homes, prefix, waiting),
      (home) => this.#all.at(home).subscriptions(prefix, waiting),
      ({ topic }) => topic,
      onAbsent,
    );
  }

  async deleteAll(prefix: string, options?: OrderingOptions): Promise<number> {
    checkCall('deleteAll', prefixArguments, options, { prefix });
    const homes = await homesUnder(this.#homes, prefix, options);
    return sumOf(homes, (home) => this.#all.at(home).deleteAll(prefix, 'any', options));
  }

  of(owner: StreamOwner): AgentStreams {
    const own = new Homed(this.#homes, owner.id, (home) => this.#all.at(home));
    return {
      get: (name, retention) => this.#handle(name, retention, owner),
      list: (options) => own.iterate(options, (streams) => streams.list(options, owner)),
    };
  }

  async stop(): Promise<void> {
    await Promise.all(this.#all.made().map((streams) => streams.stop()));
  }

  #handle<T>(givenName: string, retention: StreamRetention | undefined, owner?: StreamOwner): Stream<T> {
    const handleAt = (home: Home): Stream<T> => this.#all.at(home).get(givenName, retention, owner);
    const ofRoot = handleAt(this.#homes.root);
    const { name } = ofRoot;
    // Only a name below a kind can have another home.
    if (!name.includes('/')) return ofRoot;
    const stream = new Homed(this.#homes, name, handleAt);
    // A dry run must not give a name its home.
    const toWrite = (token?: number) => (isDry(owner?.token, token) ? 'find' : 'settle');
    const reading = <Entry>(
      given: ReadStreamOptions | undefined,
      read: (handle: Stream<T>, options?: ReadStreamOptions) => AsyncIterable<Entry>,
    ): AsyncIterable<Entry> => {
      read(ofRoot, given); // This checks the options, and reads nothing.
      const options = { ...given };
      const open = (handle: Stream<T>, signal: AbortSignal) => read(handle, { ...options, signal });
      return options.live === false ? stream.iterate(options, open) : stream.follow(options, open);
    };
    return {
      name,
      open: (options) => stream.use(toWrite(options?.token), options, (one) => one.open(options)),
      pipeFrom: (source, options) =>
        stream.use(toWrite(options?.token), options, (one) => one.pipeFrom(source, options)),
      async append(given: T, options?: AppendOptions) {
        const value = stream.isReady(toWrite()) ? given : copyToStore(`An item of the stream '${name}'`, given);
        return stream.use(toWrite(), undefined, (one) => one.append(value, options));
      },
      read: (options) => reading(options, (one, given) => one.read(given)),
      items: (options) => reading(options, (one, given) => one.items(given)),
      info: (options) => stream.use('find', options, (one) => one.info(options)),
      deleteReader: (reader, options) => stream.use('find', options, (one) => one.deleteReader(reader, options)),
      delete: (options) => stream.use('find', options, (one) => one.delete(options)),
    };
  }
}

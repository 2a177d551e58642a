/**
 * The connections of this device to the other sites of its crew. It has one to each that it can reach, whichever side has
 * dialled. Each device of a site has its own, so none depends on another.
 *
 * Invariant: a connection is served only as the member whose key it has proved, and only while the roster has that key.
 */
import { isOneOf, reportUnless } from '../../../../../base/catching.ts';
import { QuorateError } from '../../../../../base/errors.ts';
import { type Finding, warn } from '../../../../../base/reporting/finding.ts';
import type { LinkConnection, LinkTransport } from '../../../../../p2p/link/transport.ts';
import type { RequestHandler } from '../../../session/responder.ts';
import { ended, LinkSession } from '../../../session/session.ts';
import { randomWord } from '../../../wire/keys.ts';
import { type Edition, isNewer } from '../../../wire/roster.ts';
import type { WithChunks } from '../../link-chunks.ts';
import { limitsOf, type Peer } from '../../peer.ts';
import { serve, serveLater, sessionLimits } from '../../serving.ts';
import type { SideParts } from '../../side.ts';
import type { StoredUplink } from '../stored-uplink.ts';
import type { Crew } from './crew.ts';
import { Finder, stretchOf } from './finder.ts';
import { type Greeted, Handshake } from './handshake.ts';
import { type NeighbourOptions, openPort, ownAddresses } from './port.ts';
import { fetchRoster, rosterNews, whereAre } from './requests.ts';
import { Uplinks } from './uplinks.ts';

/** Connections with the devices of one neighbour. A further one ends the oldest. */
const maxPerSite = 32;

interface Connection extends Greeted {
  readonly session: LinkSession;
  readonly isOutbound: boolean;
  /** Where this device has dialled it. */
  readonly dialledAt?: string;
  peer: Peer;
}

export interface NeighboursParts extends SideParts, WithChunks {
  readonly site: string;
  readonly crew: Crew;
  readonly stored: StoredUplink;
  /** Called when a neighbour has begun to share its uplink. */
  onDetour(): void;
}

export class Neighbours {
  readonly device: string;
  transport: LinkTransport | undefined;
  readonly uplinks: Uplinks;
  readonly #parts: NeighboursParts;
  readonly #options: NeighbourOptions;
  /** By site, the newest last. */
  readonly #connections = new Map<string, Connection[]>();
  #finder: Finder | undefined;
  /** The edition of the roster of which the neighbours have been told. */
  #told: Edition | undefined;
  #fetching: Promise<unknown> = Promise.resolve();
  #hasStopped = false;

  constructor(parts: NeighboursParts, options: NeighbourOptions) {
    const { links, crew, rng } = parts;
    this.#parts = parts;
    this.#options = options;
    this.device = randomWord(rng);
    this.uplinks = new Uplinks({
      ...parts,
      device: this.device,
      connectionsWith: (name) => this.#connections.get(name) ?? [],
      offerTunnel: (to) => this.transport?.offerTunnel(to),
    });
    links.serve(rosterNews, (edition, { peer, signal }) => this.#fetchRoster(peer.name, edition, signal));
    links.serve(fetchRoster, async () => crew.roster?.signed as Uint8Array);
    links.serve(whereAre, async ({ names }) =>
      [...new Set(names)]
        .map((name): [string, string[]] => [name, this.addressesOf(name)])
        .filter(([, addresses]) => addresses.length > 0),
    );
  }

  /** Rejects if the port cannot be opened. */
  async start(): Promise<void> {
    const { addresses: configured, multicast: usesMulticast } = this.#options;
    const transport = await openPort(this.#parts, this.#options, (connection) => this.#accept(connection));
    this.transport = transport;
    const dial = (address: string): Promise<string | undefined> => this.#dial(transport, address);
    this.#finder = new Finder({ ...this.#parts, transport, configured, usesMulticast, dial });
    this.review();
  }

  async stop(): Promise<void> {
    this.#hasStopped = true;
    this.#finder?.stop();
    for (const connection of this.#all()) this.#close(connection, 'the neighbour is stopping');
    await this.transport?.stop();
  }

  sessionOf(name: string, device?: string): LinkSession | undefined {
    return this.#connections.get(name)?.findLast((one) => device === undefined || one.device === device)?.session;
  }

  devicesOf(name: string): string[] {
    return [...new Set(this.#connections.get(name)?.map(({ device }) => device))];
  }

  /** Returns where a connected neighbour says that it listens. */
  addressesOf(name: string): string[] {
    return this.#connections.get(name)?.at(-1)?.addresses ?? [];
  }

  /** An absent neighbour is normal, and is not reported. */
  findings(): Finding[] {
    const { crew } = this.#parts;
    const problem = this.#finder?.problem;
    if (problem === undefined || crew.reachable().every((name) => this.#connections.has(name))) return [];
    const advice = 'If they are on this network, give the address of one of them in link.neighbours.addresses.';
    return [warn('crew', `absent neighbours cannot be found by multicast: ${problem}`, advice)];
  }

  /** Call it when the roster has changed. */
  review(): void {
    const { crew, links, onError } = this.#parts;
    for (const connection of this.#all()) {
      const peer = crew.peer(connection.name);
      if (peer?.origin !== connection.peer.origin) this.#close(connection, 'the roster no longer has both sides');
      else if (peer !== connection.peer) this.#admit(connection, peer);
      connection.session.stretchPings(stretchOf(crew));
    }
    this.#finder?.review();
    if (crew.roster === undefined || (this.#told !== undefined && !isNewer(crew.roster, this.#told))) return;
    const { revision, generation } = crew.roster;
    this.#told = { revision, generation };
    for (const name of this.#connections.keys())
      links.ask(name, rosterNews, this.#told).catch(reportUnless(onError, 'passing on the roster', QuorateError));
  }

  #all(): Connection[] {
    return [...this.#connections.values()].flat();
  }

  #fetchRoster(from: string, edition: Edition, signal: AbortSignal): Promise<void> {
    const { crew, links } = this.#parts;
    const fetching = this.#fetching.then(async () => {
      if (crew.roster !== undefined && isNewer(edition, crew.roster))
        crew.takeFromNeighbour(await links.ask(from, fetchRoster, {}, { signal }));
    });
    this.#fetching = Promise.allSettled([fetching]);
    return fetching;
  }

  #handshakeOn({ binding }: LinkConnection): Handshake {
    const introduce = () => ({ device: this.device, addresses: ownAddresses(this.transport) });
    return new Handshake({ ...this.#parts, introduce }, binding);
  }

  #accept(accepted: LinkConnection): void {
    const handshake = this.#handshakeOn(accepted);
    let connection: Connection | undefined;
    const handle: RequestHandler = (name, input, signal) => {
      if (connection !== undefined) return serve(this.#parts, connection.peer, name, input, signal);
      const reply = handshake.answer(name, input, (greeted) => {
        connection = this.#adopt({ ...greeted, session, isOutbound: false });
      });
      return reply === undefined ? undefined : Promise.resolve(reply);
    };
    const session = new LinkSession(accepted, this.#parts, handle);
  }

  async #dial(transport: LinkTransport, address: string): Promise<string | undefined> {
    const { site, options, onError } = this.#parts;
    const adopted = Promise.withResolvers<Connection>();
    let session: LinkSession | undefined;
    let connection: Connection | undefined;
    let found: string | undefined;
    // The listener may send a request before its reply to the hello has been checked.
    const handle: RequestHandler = (...request) =>
      connection === undefined
        ? serveLater(this.#parts, adopted.promise, ...request)
        : serve(this.#parts, connection.peer, ...request);
    const isWanted = (name: string): boolean => {
      found = name;
      return name !== site && !this.#connections.has(name);
    };
    try {
      const dialled = await transport.dial(address);
      session = new LinkSession(dialled, this.#parts, handle);
      const greeted = await this.#handshakeOn(dialled).greet(session, isWanted);
      connection = greeted && this.#adopt({ ...greeted, session, isOutbound: true, dialledAt: address });
    } catch (error) {
      if (!isOneOf(error, QuorateError)) onError(error, 'connecting to a neighbour');
      else options.logger.debug(`No neighbour at ${address}: ${(error as Error).message}`);
    }
    if (connection === undefined) session?.close();
    else adopted.resolve(connection);
    return found;
  }

  /** Two connections that have crossed both stay, because either may have open requests. */
  #adopt(greeted: Omit<Connection, 'peer'>): Connection | undefined {
    const { name, device, isOutbound, session } = greeted;
    const peer = this.#parts.crew.peer(name);
    if (peer === undefined || this.#hasStopped || !session.isOpen) return undefined;
    const connection = { ...greeted, peer };
    const earlier = [...(this.#connections.get(name) ?? [])];
    this.#connections.getOrInsertComputed(name, () => []).push(connection);
    this.#admit(connection, peer);
    session.stretchPings(stretchOf(this.#parts.crew));
    void session.closed.then(() => this.#remove(connection));
    for (const [at, other] of earlier.entries()) {
      const isReplaced = other.device === device && other.isOutbound === isOutbound;
      if (isReplaced || at <= earlier.length - maxPerSite) this.#close(other, 'it has been superseded');
    }
    if (earlier.length === 0) this.#parts.options.logger.info(`The neighbour '${name}' is connected.`);
    this.#finder?.remember(greeted);
    this.#onChange(name);
    return connection;
  }

  /** A message that only the offer finds too large must arrive, to be refused. So the crew's size limit applies here. */
  #admit(connection: Connection, peer: Peer): void {
    const limits = { ...peer.principal.limits, maxBytes: limitsOf(peer.grant).maxBytes };
    connection.peer = peer;
    connection.session.admit(sessionLimits(limits), this.#parts.chunksOf(peer.name, peer.publicKey));
  }

  #close(connection: Connection, why: string): void {
    connection.session.close(ended(why));
    this.#remove(connection);
  }

  #remove(connection: Connection): void {
    const { name } = connection;
    const all = this.#connections.get(name) ?? [];
    if (!all.includes(connection)) return;
    all.splice(all.indexOf(connection), 1);
    if (all.length === 0) this.#connections.delete(name);
    if (all.length === 0 && !this.#hasStopped) this.#parts.options.logger.info(`The neighbour '${name}' has left.`);
    this.#onChange(name);
  }

  #onChange(name: string): void {
    this.uplinks.review(name);
    this.#finder?.hurry();
    this.#parts.onChange(name);
  }
}

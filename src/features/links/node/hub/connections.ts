/**
 * The connections of sites to this node. A site's row names its one connection, and `reconcile` makes this node agree
 * with that row. So a ban, a replacement and a newer connection at another node all end a connection in the same way.
 */

import { codeOf, reportUnless } from '../../../../base/catching.ts';
import { every, steadyNow } from '../../../../base/runtime/clock.ts';
import { within } from '../../../../base/runtime/waiting.ts';
import type { LinkConnection, LinkTransport } from '../../../../p2p/link/transport.ts';
import { isExpected } from '../../../../protocols/store/store.ts';
import type { Replies, RequestHandler } from '../../session/responder.ts';
import { ended, LinkSession } from '../../session/session.ts';
import type { Hub } from '../../validator/rows.ts';
import { lineageSince, randomWord } from '../../wire/keys.ts';
import type { LinkPeer } from '../../wire/links.ts';
import type { WithChunks } from '../link-chunks.ts';
import {
  challenge,
  checkInput,
  type Hello,
  type HelloReply,
  hello,
  newTerms,
  report,
  type Terms,
} from '../requests.ts';
import { logAndRedact, serve, sessionLimits } from '../serving.ts';
import type { SideParts } from '../side.ts';
import { openTransport } from '../transport.ts';
import type { CrewReports } from './crew-reports.ts';
import { Departures } from './departures.ts';
import type { Directory } from './directory.ts';
import { HubHandshake } from './handshake.ts';
import type { Listeners } from './listeners.ts';
import type { OldSites } from './old-sites.ts';
import { SiteReports } from './reports.ts';
import type { Rosters } from './rosters.ts';

interface Connection {
  readonly id: string;
  readonly session: LinkSession;
  readonly binding: Uint8Array;
  /** Set when the site is admitted. */
  peer?: LinkPeer;
  hasSaidHello: boolean;
  backlog: number;
  /** What the site was told last. */
  told?: Pick<Terms, 'revision' | 'generation' | 'addresses'> & { readonly peer: LinkPeer };
}

const checkMs = 10_000;
/** A node that cannot learn of bans serves its sites for this long, as it does its clients. */
const maxStaleMs = 30_000;
/** When the sites of a dead process are stored as offline. Most reconnect sooner, which saves that command. */
const orphanMs = 120_000;
/** A health check trusts an answer of the validators for this long, and waits this long for a new one. */
const confirmMs = 1_500;

interface ConnectionsParts extends SideParts, WithChunks {
  readonly rosters: Rosters;
  readonly crewReports: CrewReports;
  readonly oldSites: OldSites;
}

export class Connections {
  readonly #parts: ConnectionsParts;
  readonly #directory: Directory;
  readonly #listeners: Listeners;
  readonly #handshake: HubHandshake;
  readonly #departures: Departures;
  readonly #reports: SiteReports;
  readonly #byId = new Map<string, Connection>();
  readonly #bySite = new Map<string, Connection>();
  /** The sites whose stored connection is at a process that has ended. */
  readonly #orphans = new Set<string>();
  transport: LinkTransport | undefined;
  #stopChecks: (() => void) | undefined;

  constructor(parts: ConnectionsParts, directory: Directory, listeners: Listeners) {
    this.#parts = parts;
    this.#directory = directory;
    this.#listeners = listeners;
    this.#handshake = new HubHandshake(parts, directory, parts.oldSites);
    this.#departures = new Departures(parts.homes.root.store);
    this.#reports = new SiteReports(parts.homes.root.store, directory);
    parts.links.serve(report, async (said, { peer }) => {
      const connection = this.#bySite.get(peer.name);
      if (connection === undefined) return;
      connection.backlog = said.backlog;
      this.#reports.add(peer.name, connection.id, said);
      if (said.crew !== undefined) parts.crewReports.add(peer.name, connection.id, said.crew);
      await this.#handshake.learnKinds(peer.name, connection.id, said.kinds);
      return { keepsCondition: true } as const;
    });
  }

  async listen({ listen, announce }: NonNullable<SideParts['options']['acceptLinks']>): Promise<void> {
    const transport = await openTransport(this.#parts);
    this.transport = transport;
    await transport.listen(
      listen,
      (connection) => this.#accept(connection),
      () => this.#canAdmit(),
    );
    const announceAddresses = (): void =>
      this.#listeners.announce(announce.length > 0 ? announce : transport.addresses());
    announceAddresses();
    this.#stopChecks = every(this.#parts.clock, checkMs, () => {
      announceAddresses();
      this.#checkValidators();
      this.#releaseOrphans();
    });
  }

  async stop(): Promise<void> {
    this.#stopChecks?.();
    this.#reports.stop();
    for (const connection of this.#byId.values()) this.#close(connection, "the hub's node is stopping");
    await Promise.all([this.#departures.stop(), this.transport?.stop()]);
  }

  sessionOf(name: string): LinkSession | undefined {
    return this.#bySite.get(name)?.session;
  }

  backlogs(): (readonly [name: string, backlog: number])[] {
    return Array.from(this.#bySite, ([name, { backlog }]) => [name, backlog]);
  }

  /** Call it when the row of a site has changed, or the process that it names has come or gone. */
  reconcile(name: string): void {
    const { device, isBanned } = this.#directory.sites.get(name) ?? {};
    const holder = device?.holder;
    const held = this.#bySite.get(name);
    if (held !== undefined && held.id !== holder?.connection) this.#close(held, 'it has been superseded');
    if (holder === undefined || this.#listeners.isLive(holder)) this.#orphans.delete(name);
    else this.#orphans.add(name);
    if (device === undefined || holder?.process !== this.#listeners.process) return;

    const connection = this.#byId.get(holder.connection);
    if (connection !== undefined && !isBanned) {
      this.#adopt(connection, this.#parts.links.peer(name) as LinkPeer);
      return;
    }
    if (connection !== undefined) this.#close(connection, 'the site is banned');
    this.#departures.add({ name, connection: holder.connection, backlog: device.backlog, agoMs: 0 });
  }

  /** Call it when the hub's key or addresses have changed. */
  updateAll(): void {
    for (const connection of this.#bySite.values()) this.#update(connection);
  }

  #adopt(connection: Connection, peer: LinkPeer): void {
    if (connection.peer === peer) return;
    connection.peer = peer;
    connection.session.admit(sessionLimits(peer.principal.limits), this.#parts.chunksOf(peer.name, peer.publicKey));
    this.#bySite.set(peer.name, connection);
    this.#update(connection);
  }

  #accept(accepted: LinkConnection): void {
    const handle: RequestHandler = (...request) => this.#handle(connection, ...request);
    const session = new LinkSession(accepted, this.#parts, handle, this.#parts.options.acceptLinks);
    const id = randomWord(this.#parts.rng);
    const connection: Connection = { id, session, binding: accepted.binding, hasSaidHello: false, backlog: 0 };
    this.#byId.set(id, connection);
    void session.closed.then(() => this.#remove(connection));
  }

  #handle(connection: Connection, name: string, input: unknown, signal: AbortSignal): Replies | undefined {
    if (connection.peer !== undefined) return serve(this.#parts, connection.peer, name, input, signal);
    const fail = (error: unknown): never => {
      signal.throwIfAborted();
      throw logAndRedact(error, this.#parts);
    };
    if (name === challenge.name)
      return this.#handshake.prove(connection.binding, checkInput(challenge, input).generation).catch(fail);
    if (name === hello.name && !connection.hasSaidHello)
      return this.#greet(connection, checkInput(hello, input), signal).catch(fail);
    return undefined;
  }

  async #greet(connection: Connection, said: Hello, signal: AbortSignal): Promise<HelloReply> {
    connection.hasSaidHello = true;
    connection.backlog = said.backlog;
    const holder = { node: this.#parts.entries.self, process: this.#listeners.process, connection: connection.id };
    const refusal = await this.#handshake.admit(said, connection.binding, holder, signal);
    const voucher = refusal === undefined ? await this.#handshake.applications.voucherOf(said) : undefined;
    if (refusal !== undefined || connection.peer === undefined) return { refusal: refusal ?? 'overtaken' };
    this.#parts.crewReports.onHello(said);
    const roster = await this.#parts.rosters.follow(said, connection.session);
    return { terms: this.#nextTerms(connection, connection.peer, said.generation), voucher, roster };
  }

  #nextTerms(connection: Connection, peer: LinkPeer, knownGeneration: number): Terms {
    const hub = this.#directory.hub as Hub;
    const { subject: _, ...grant } = { ...peer.grant };
    const revision = (connection.told?.revision ?? 0) + 1;
    const addresses = this.#listeners.addressesFor(peer.name);
    connection.told = { revision, generation: hub.generation, addresses, peer };
    const { version } = this.#parts;
    return { revision, origin: hub.origin, version, grant, addresses, ...lineageSince(hub, knownGeneration) };
  }

  /** Sends a site a new grant, key or address. A removed address is not announced, as its node may only restart. */
  #update(connection: Connection): void {
    const { peer, told, session } = connection;
    if (peer === undefined || told === undefined) return;
    const hasMoved = this.#listeners.addressesFor(peer.name).some((address) => !told.addresses.includes(address));
    if (!hasMoved && told.peer === peer && told.generation === this.#directory.hub?.generation) return;
    // On failure the connection is closed, so that the site gets the terms when it reconnects.
    session
      .ask(newTerms.name, this.#nextTerms(connection, peer, told.generation))
      .catch((error: unknown) => this.#close(connection, `the site did not take new terms (${codeOf(error)})`));
  }

  /** Makes the read that every handshake begins with. Checks share it, so strangers cannot load the validators. */
  async #canAdmit(): Promise<boolean> {
    const { clock, onError, lifecycle } = this.#parts;
    const since = steadyNow(clock) - confirmMs;
    if (this.#directory.confirmedAt < since && !lifecycle.signal.aborted)
      await within(
        clock,
        confirmMs,
        this.#directory.refresh().catch(reportUnless(onError, 'reading links', isExpected)),
      );
    return this.#directory.confirmedAt >= since && !lifecycle.signal.aborted;
  }

  #checkValidators(): void {
    const { clock, onError } = this.#parts;
    if (this.#bySite.size === 0) return;
    this.#directory.refresh().catch(reportUnless(onError, 'reading links', isExpected));
    if (steadyNow(clock) - this.#directory.confirmedAt < maxStaleMs) return;
    for (const connection of this.#bySite.values()) this.#close(connection, "the hub's node has lost its validators");
  }

  #releaseOrphans(): void {
    const { sites, confirmedAt } = this.#directory;
    if (this.#orphans.size === 0) return;
    // A node that is cut off takes all others for dead, so it must not mark their sites as offline.
    if (steadyNow(this.#parts.clock) - confirmedAt >= maxStaleMs) return;
    for (const name of this.#orphans) {
      const { holder, backlog = 0 } = sites.get(name)?.device ?? {};
      if (holder === undefined) continue;
      const agoMs = this.#listeners.lostForMs(holder.node);
      if (agoMs >= orphanMs) this.#departures.add({ name, connection: holder.connection, backlog, agoMs });
    }
  }

  #close(connection: Connection, why: string): void {
    connection.session.close(ended(why));
    this.#remove(connection);
  }

  #remove({ id, peer, backlog }: Connection): void {
    if (!this.#byId.delete(id) || peer === undefined) return;
    const { name } = peer;
    this.#bySite.delete(name);
    if (this.#directory.sites.get(name)?.device?.holder?.connection === id) {
      const depart = (): void => this.#departures.add({ name, connection: id, backlog, agoMs: 0 });
      // The validators take no report after the departure.
      const storing = this.#reports.storeLast(name);
      if (storing === undefined) depart();
      else void storing.then(depart);
    }
    this.#parts.onChange(name);
  }
}

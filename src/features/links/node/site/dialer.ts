/**
 * Keeps one device of a site connected to the hub. A device dials while no other says that it is connected, so the link
 * needs no lease, and moves to whichever device can reach the hub. If two connect at once, the hub keeps the later one.
 * A link through a neighbour gives way to the first device that finds a route of its own.
 */

import * as v from 'valibot';
import { originOf } from '../../../../agents/shared/homes/enrolment.ts';
import { reportUnless } from '../../../../base/catching.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { hubName } from '../../../../base/links/links.ts';
import { Backoff } from '../../../../base/runtime/backoff.ts';
import { delay, pause, type Rng } from '../../../../base/runtime/clock.ts';
import { Condition } from '../../../../base/runtime/condition.ts';
import type { LinkTransport } from '../../../../p2p/link/transport.ts';
import type { Home } from '../../../../work/homes/homes.ts';
import type { Replies } from '../../session/responder.ts';
import { ended, type LinkSession } from '../../session/session.ts';
import type { Invitation } from '../../wire/invitation.ts';
import { randomWord } from '../../wire/keys.ts';
import type { LinkPeer } from '../../wire/links.ts';
import { siteName } from '../../wire/shapes.ts';
import { serve, serveLater } from '../serving.ts';
import { type SideParts, uplinkEntry } from '../side.ts';
import { openTransport } from '../transport.ts';
import type { Uplinks } from './crew/uplinks.ts';
import { type Detour, type Detours, findOwnRoute, type Proven } from './find-hub.ts';
import { type Credential, connect, credentialsOf, type HandshakeParts, sparesOf } from './handshake.ts';
import { OwnRoute } from './own-route.ts';
import { bannedHub, connecting, failedHere, LinkProblem, lost } from './problems.ts';
import type { StoredUplink } from './stored-uplink.ts';

const firstPauseMs = 500;
/**
 * The pause between a site's attempts to reach its hub. It doubles up to this, and varies by a quarter.
 * @limit Links
 */
const maxPauseMs = 30_000;
/** Only a connection that has lasted this long ends the backoff. */
const stableMs = 10_000;
/** Each device waits this much longer than the one before it, so that two rarely dial at once. */
const turnMs = 2_000;

/** The group that a device follows, and the first group of all that this one continues. */
const lineageSchema = v.object({ group: v.string(), origin: v.string() });
type Lineage = v.InferOutput<typeof lineageSchema>;
const detourSchema = v.object({ via: siteName });

export const dialBackoff = (rng: Rng): Backoff => new Backoff(rng, firstPauseMs, maxPauseMs);

interface DialerParts extends SideParts, Pick<HandshakeParts, 'name' | 'offer' | 'describe' | 'chunksOf' | 'crew'> {
  readonly invitation: Invitation;
  readonly stored: StoredUplink;
  readonly uplinks: Uplinks | undefined;
  readonly onConnected: (session: LinkSession) => void;
}

export class Dialer {
  transport: LinkTransport | undefined;
  session: LinkSession | undefined;
  /** Why this device has no connection. While it has one: why a new invitation was not redeemed. */
  problem: LinkProblem | undefined = connecting();
  /** The first attempt has not ended. */
  isStarting = true;
  readonly #parts: DialerParts;
  readonly #unsubscribe: () => void;
  /** Aborts the present attempt. */
  #step = new AbortController();
  /** Ends the present or the next pause. */
  #pause = new AbortController();
  readonly #ownRoute: OwnRoute;
  /** The neighbour through which `session` goes. */
  #detour: Detour | undefined;
  /** The next attempt takes the link from a neighbour's uplink. */
  #isReturning = false;
  readonly #changed = new Condition();
  #running: Promise<void> | undefined;
  /** The origin of the group for which this device has dialled last. */
  #origin: string | undefined;
  #lineage: Lineage | undefined;
  #hasStopped = false;

  constructor(parts: DialerParts) {
    this.#parts = parts;
    this.#ownRoute = new OwnRoute({ ...parts, find: (signal) => this.#look(signal), onFound: () => this.#return() });
    this.#unsubscribe = parts.entries.onKey(uplinkEntry, () => this.review());
    parts.homes.own?.onRoleChange?.(() => this.#onRoleChange());
  }

  async start(): Promise<void> {
    const { onError } = this.#parts;
    const transport = await openTransport(this.#parts);
    this.transport = transport;
    this.#noteGroup();
    this.#reviewRoute();
    this.#running = this.#run(transport)
      .finally(() => transport.stop())
      .catch((error: unknown) => onError(error, 'keeping the link'));
  }

  async stop(): Promise<void> {
    this.#hasStopped = true;
    this.#unsubscribe();
    this.#step.abort();
    this.#pause.abort();
    this.#reviewRoute();
    this.#changed.notify();
    this.session?.close();
    await this.#running;
  }

  /** Another device of the site that is connected. */
  get holder(): NodeId | undefined {
    const { entries } = this.#parts;
    for (const [node, said] of entries.of(uplinkEntry)) if (node !== entries.self && !this.#isFork(said)) return node;
    return undefined;
  }

  /** The neighbour through which the site's link goes, whichever device has it. */
  get via(): string | undefined {
    const { holder } = this;
    if (this.session !== undefined || holder === undefined) return this.#detour?.neighbour;
    const said = this.#parts.entries.of(uplinkEntry).get(holder);
    return v.is(detourSchema, said) ? said.via : undefined;
  }

  /** Call it when a further way to the hub has appeared. */
  hurry(): void {
    if (this.session === undefined && this.holder === undefined) this.#pause.abort();
  }

  /** Call it when the stored link has changed. */
  review(): void {
    if (this.#parts.stored.isBanned) this.session?.close();
    this.#reviewRoute();
    this.#changed.notify();
    this.#parts.onChange(hubName);
  }

  #reviewRoute(): void {
    this.#ownRoute.setWanted(this.via !== undefined && this.transport !== undefined && !this.#hasStopped);
  }

  #look(signal: AbortSignal): Promise<Proven> {
    const { invitation, stored } = this.#parts;
    const parts = { ...this.#parts, transport: this.transport as LinkTransport, handle: () => undefined };
    return findOwnRoute(parts, credentialsOf(invitation, stored.row).at(-1) as Credential, [], signal);
  }

  #return(): void {
    this.#isReturning = true;
    this.session?.close(ended('the site has a route of its own again'));
    this.#pause.abort();
    this.#changed.notify();
  }

  /** Another device has the link, and this one has no better route. */
  get #mustWait(): boolean {
    return this.holder !== undefined && !(this.#isReturning && this.via !== undefined);
  }

  /** A connection speaks for one group. The hub learns of another only from a new hello. */
  #onRoleChange(): void {
    if (originOf(this.#parts.homes.own as Home) !== this.#origin) this.session?.close();
    this.#noteGroup();
  }

  /** A recovered group and the one that it replaces share their cursors at the hub. Over one link, both would move them. */
  #isFork(said: unknown): boolean {
    const own = this.#lineage;
    return v.is(lineageSchema, said) && said.origin === own?.origin && said.group !== own.group;
  }

  #noteGroup(): void {
    const { homes, entries } = this.#parts;
    const { group, origin = group } = homes.own?.coordination.status() ?? {};
    if (group === undefined || origin === undefined || group === this.#lineage?.group) return;
    const isSwitch = this.#lineage !== undefined;
    this.#lineage = { group, origin };
    if (this.session?.isOpen === true && entries.of(uplinkEntry).has(entries.self)) this.#announce();
    if (isSwitch) this.review();
  }

  /** The random word makes each connection a change for the other devices. */
  #announce(): void {
    const { entries, rng } = this.#parts;
    const via = this.#detour?.neighbour;
    entries.set(uplinkEntry, { connection: randomWord(rng), ...this.#lineage, ...(via !== undefined && { via }) });
  }

  async #run(transport: LinkTransport): Promise<void> {
    const { clock, rng, stored } = this.#parts;
    const backoff = dialBackoff(rng);
    let pauseMs = 0;
    while (!this.#hasStopped) {
      this.#step = new AbortController();
      await delay(clock, pauseMs, this.#pause.signal);
      if (this.#hasStopped) return;
      this.#pause = new AbortController();
      if (stored.isBanned || this.#mustWait) {
        this.#isReturning = false;
        this.problem = stored.isBanned ? bannedHub() : connecting();
        this.#endStart();
        await this.#changed.wait();
        backoff.reset();
      } else {
        await this.#connect(transport).catch((error: unknown) => this.#onFailure(error));
        this.#isReturning = false;
        this.#endStart();
        if (this.session !== undefined && (await this.#hold(this.session)) >= stableMs) backoff.reset();
      }
      pauseMs = backoff.next();
    }
  }

  #endStart(): void {
    if (!this.isStarting) return;
    this.isStarting = false;
    this.#parts.onChange(hubName);
  }

  async #connect(transport: LinkTransport): Promise<void> {
    const { invitation, stored, entries, clock, options, uplinks } = this.#parts;
    const { signal } = this.#step;
    // Devices dial in turns, counted from this read, because after a start they all wait for the same validators.
    await stored.read({ signal });
    const turn = this.#isReturning ? 0 : entries.nodes().filter((node) => node < entries.self).length;
    await pause(clock, turnMs * turn, signal);
    if (this.#mustWait) return;
    if (stored.isBanned) throw bannedHub();
    this.#origin = originOf(this.#parts.homes.own as Home);
    const detours = this.#detours();
    let first: LinkProblem | undefined;
    for (const credential of [...credentialsOf(invitation, stored.row), ...sparesOf(invitation, stored.row)]) {
      if (credential.spare !== undefined && first?.isLasting !== true) break;
      const ready = Promise.withResolvers<{ readonly peer: LinkPeer | undefined }>();
      const handle: HandshakeParts['handle'] = (...request) =>
        this.session === undefined ? serveLater(this.#parts, ready.promise, ...request) : this.#serve(...request);
      try {
        const parts = { ...this.#parts, transport, detours, handle, pace: options.link };
        const { session, address, via, detour } = await connect(parts, credential, signal);
        this.session = session;
        this.#detour = detour;
        if (detour === undefined) uplinks?.share({ address, via, proxy: options.link?.proxy });
        this.problem = credential.spare === undefined ? first : undefined;
        this.#parts.onConnected(this.session);
        ready.resolve({ peer: this.#parts.links.peer(hubName) });
        return;
      } catch (error) {
        if (!(error instanceof LinkProblem)) throw error;
        first ??= error;
      }
    }
    throw first;
  }

  /** A neighbour must neither outrun a slow route that was just found, nor take the link from another device. */
  #detours(): Detours | undefined {
    const { uplinks } = this.#parts;
    if (uplinks === undefined || this.#isReturning) return undefined;
    return {
      pick: (except) => (this.holder === undefined ? uplinks.pick(except) : undefined),
      whenNew: () => uplinks.whenNew(),
    };
  }

  /** Resolves with how long the connection has lasted. */
  async #hold(session: LinkSession): Promise<number> {
    const { entries, clock, options, uplinks } = this.#parts;
    const since = clock.now();
    const detour = this.#detour;
    // A neighbour that has been banned may not know that, or not end the tunnel.
    const leave = (): void => session.close(ended('the neighbour that has led to the hub has left'));
    detour?.gone.addEventListener('abort', leave);
    if (detour?.gone.aborted === true) leave();
    if (this.#hasStopped) session.close();
    options.logger.info(`The link to the hub is up${detour ? `, through the neighbour '${detour.neighbour}'` : ''}.`);
    this.#announce();
    this.#reviewRoute();
    this.problem = lost(await session.closed);
    detour?.gone.removeEventListener('abort', leave);
    this.session = undefined;
    this.#detour = undefined;
    uplinks?.share(undefined);
    entries.delete(uplinkEntry);
    this.#reviewRoute();
    if (detour === undefined && clock.now() - since >= stableMs) this.#ownRoute.noteSound();
    if (!this.#hasStopped) options.logger.info(`The link to the hub is down: ${this.problem.message}.`);
    return clock.now() - since;
  }

  #onFailure(error: unknown): void {
    const { onError, options } = this.#parts;
    if (this.#hasStopped) return;
    reportUnless(onError, 'connecting to the hub', LinkProblem, QuorateError)(error);
    const problem = error instanceof LinkProblem ? error : failedHere(error);
    if (problem.message !== this.problem?.message)
      options.logger[problem.isLasting ? 'warn' : 'info'](
        `This site has no link: ${problem.message}. ${problem.advice}`,
      );
    this.problem = problem;
  }

  #serve(name: string, input: unknown, signal: AbortSignal): Replies | undefined {
    const peer = this.#parts.links.peer(hubName);
    return peer && serve(this.#parts, peer, name, input, signal);
  }
}

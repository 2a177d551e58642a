/**
 * Keeps one device of a site connected to the hub. A device dials while no other says that it is connected, so the link
 * needs no lease, and moves to whichever device can reach the hub. If two connect at once, the hub keeps the later one.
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
import type { LinkSession } from '../../session/session.ts';
import type { Invitation } from '../../wire/invitation.ts';
import { randomWord } from '../../wire/keys.ts';
import type { LinkPeer } from '../../wire/links.ts';
import { serve, serveLater } from '../serving.ts';
import { type SideParts, uplinkEntry } from '../side.ts';
import { openTransport } from '../transport.ts';
import { connect, credentialsOf, type HandshakeParts, sparesOf } from './handshake.ts';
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

export const dialBackoff = (rng: Rng): Backoff => new Backoff(rng, firstPauseMs, maxPauseMs);

interface DialerParts extends SideParts, Pick<HandshakeParts, 'name' | 'offer' | 'describe' | 'chunksOf' | 'crew'> {
  readonly invitation: Invitation;
  readonly stored: StoredUplink;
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
  /** Aborts the present attempt or pause. */
  #step = new AbortController();
  readonly #changed = new Condition();
  #running: Promise<void> | undefined;
  /** The origin of the group for which this device has dialled last. */
  #origin: string | undefined;
  #lineage: Lineage | undefined;
  #hasStopped = false;

  constructor(parts: DialerParts) {
    this.#parts = parts;
    this.#unsubscribe = parts.entries.onKey(uplinkEntry, () => this.review());
    parts.homes.own?.onRoleChange?.(() => this.#onRoleChange());
  }

  async start(): Promise<void> {
    const { onError } = this.#parts;
    const transport = await openTransport(this.#parts);
    this.transport = transport;
    this.#noteGroup();
    this.#running = this.#run(transport)
      .finally(() => transport.stop())
      .catch((error: unknown) => onError(error, 'keeping the link'));
  }

  async stop(): Promise<void> {
    this.#hasStopped = true;
    this.#unsubscribe();
    this.#step.abort();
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

  /** Call it when the stored link has changed. */
  review(): void {
    if (this.#parts.stored.isBanned) this.session?.close();
    this.#changed.notify();
    this.#parts.onChange(hubName);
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
    entries.set(uplinkEntry, { connection: randomWord(rng), ...this.#lineage });
  }

  async #run(transport: LinkTransport): Promise<void> {
    const { clock, rng, stored } = this.#parts;
    const backoff = dialBackoff(rng);
    let pauseMs = 0;
    while (!this.#hasStopped) {
      this.#step = new AbortController();
      await delay(clock, pauseMs, this.#step.signal);
      if (this.#hasStopped) return;
      if (stored.isBanned || this.holder !== undefined) {
        this.problem = stored.isBanned ? bannedHub() : connecting();
        this.#endStart();
        await this.#changed.wait();
        backoff.reset();
      } else {
        await this.#connect(transport).catch((error: unknown) => this.#onFailure(error));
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
    const { invitation, stored, entries, clock, options } = this.#parts;
    const { signal } = this.#step;
    // Devices dial in turns, counted from this read, because after a start they all wait for the same validators.
    await stored.read({ signal });
    await pause(clock, turnMs * entries.nodes().filter((node) => node < entries.self).length, signal);
    if (this.holder !== undefined) return;
    if (stored.isBanned) throw bannedHub();
    this.#origin = originOf(this.#parts.homes.own as Home);
    let first: LinkProblem | undefined;
    for (const credential of [...credentialsOf(invitation, stored.row), ...sparesOf(invitation, stored.row)]) {
      if (credential.spare !== undefined && first?.isLasting !== true) break;
      const ready = Promise.withResolvers<{ readonly peer: LinkPeer | undefined }>();
      const handle: HandshakeParts['handle'] = (...request) =>
        this.session === undefined ? serveLater(this.#parts, ready.promise, ...request) : this.#serve(...request);
      try {
        this.session = await connect({ ...this.#parts, transport, handle, pace: options.link }, credential, signal);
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

  /** Resolves with how long the connection has lasted. */
  async #hold(session: LinkSession): Promise<number> {
    const { entries, clock, options } = this.#parts;
    const since = clock.now();
    if (this.#hasStopped) session.close();
    options.logger.info('The link to the hub is up.');
    this.#announce();
    this.problem = lost(await session.closed);
    this.session = undefined;
    entries.delete(uplinkEntry);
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

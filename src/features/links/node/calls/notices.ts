/**
 * A *notice* tells a peer of an erasure or a ban. It is stored before it is sent, and deleted once the peer has carried
 * it out. So a site that is off gets it when it returns, whatever has become of the node that wrote it.
 *
 * Two sites of a crew may never meet. So a site hands a notice for a neighbour that is out of reach to its hub.
 */

import { hash } from 'node:crypto';
import { allows } from '../../../../base/access/grant.ts';
import type { Erasure } from '../../../../base/access/subjects.ts';
import { ignoring, reportUnless } from '../../../../base/catching.ts';
import { addCount } from '../../../../base/collections/maps.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import { delay } from '../../../../base/runtime/clock.ts';
import type { StrongMap } from '../../../../protocols/coordination/primitives/atoms/atoms.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { isRetryable } from '../../../../protocols/store/store.ts';
import type { Homes } from '../../../../work/homes/homes.ts';
import type { Links } from '../../wire/links.ts';
import type { Peers } from './peers.ts';
import { endUser, type InputOf, type ReplyOf, relayErasure } from './requests.ts';
import { askInTurns } from './search.ts';

export type Notice = InputOf<typeof endUser> & {
  /** At a hub: the site whose erasure this is. */
  readonly from?: string;
};

type Reply = ReplyOf<typeof endUser>;

interface Outcome {
  /** Missing if the peer is away, or has failed. */
  readonly reply?: Reply | undefined;
  /** The notice is still stored here. */
  readonly isLeft: boolean;
}

interface Parts {
  readonly peers: Peers;
  readonly homes: Homes;
  readonly stopping: AbortSignal;
  readonly onError: (error: unknown, where: string) => void;
  /** Runs after a peer has carried out a notice, and before that is deleted. */
  readonly onDone: (peer: string, notice: Notice) => Promise<unknown>;
}

/** The time for a peer to answer. It is long, because an erasure waits for runs to be undone. Milliseconds. */
const answerMs = 60_000;
const againMs = 30_000;
/**
 * The erasures of one site that a hub keeps for one neighbour. Further ones wait at the site.
 * @limit Links
 */
const maxRelayed = 256;

/** The digest that follows has no slash. */
const prefixOf = (peer: string, from: string | undefined): string => (from ? `${peer}/${from}/` : `${peer}/`);
const peerIn = (key: string): string => key.slice(0, key.indexOf('/'));

/** A ban and its lifting share a key, so the later one wins. Erasures of different kinds get different keys. */
function keyOf(peer: string, { user, act, kinds, from }: Notice): string {
  const about = JSON.stringify(act === 'erase' ? [user, kinds] : user);
  return prefixOf(peer, from) + hash('sha256', about, 'base64url');
}

const noticesIn = ({ root, own = root, hasRoot }: Homes): StrongMap<Notice> =>
  (hasRoot ? root : own).coordination.map('quorate/links/notices');

/** Whether a site's users may be the hub's: it offers all its agents, or has not yet said what it offers. */
export function mayShareUsers(links: Links, site: string): boolean {
  const offer = links.grantAt(site);
  return offer === undefined || allows(offer, { verb: 'read', resource: 'agents', name: '' });
}

/** Counts the erasures that wait for each peer. */
export async function pendingErasures(homes: Homes, options?: OrderingOptions): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  for await (const { key, value } of noticesIn(homes).entries(options)) {
    if (value.act === 'erase') addCount(counts, peerIn(key), 1);
  }
  return counts;
}

export class Notices {
  readonly #parts: Parts;
  /** The peers whose notices this node is sending, and whether it must read those again. */
  readonly #sending = new Map<string, boolean>();

  constructor(parts: Parts) {
    this.#parts = parts;
    const { links } = parts.peers;
    links.onChange((peer) => {
      if (links.holds(peer) || links.isForgotten(peer)) this.#sendLater(peer);
      if (links.crew === undefined || !links.holds(hubName) || (peer !== hubName && links.isUp(peer))) return;
      this.#resume().catch(reportUnless(parts.onError, 'passing erasures to neighbours', QuorateError));
    });
  }

  get #map(): StrongMap<Notice> {
    return noticesIn(this.#parts.homes);
  }

  #isFor(peer: string, { act }: Notice): boolean {
    const { links } = this.#parts.peers;
    return !links.isForgotten(peer) && (act === 'erase' || mayShareUsers(links, peer));
  }

  /** Resolves with what the peers have done, and with the names of those for which the notice waits. */
  async post(notice: Notice, signal?: AbortSignal): Promise<{ done: Erasure[]; absent: string[] }> {
    const { links } = this.#parts.peers;
    const done: Erasure[] = [];
    const absent: string[] = [];
    const waiting = [...links.names()].filter((peer) => this.#isFor(peer, notice));
    await askInTurns(waiting, async (peer) => {
      const reply = await this.#postTo(peer, notice, signal);
      if (reply === undefined) absent.push(peer);
      else done.push({ erased: reply.erased, kept: reply.kept.map((item) => ({ ...item, link: peer })) } as Erasure);
    });
    return { done, absent: absent.sort() };
  }

  /** Stores a notice for each neighbour. It waits for none of them, so one that is off does not hold up the hub. */
  async passOn(notice: Notice, signal: AbortSignal): Promise<void> {
    const { links } = this.#parts.peers;
    const neighbours = [...links.names()].filter((peer) => peer !== hubName);
    await askInTurns(neighbours, async (peer) => {
      await this.#map.set(keyOf(peer, notice), notice, { signal });
      this.#sendLater(peer);
    });
  }

  /** At a hub: takes over a site's notice. Resolves with undefined if it waits. */
  async relay(peer: string, notice: Notice, signal: AbortSignal): Promise<Reply | undefined> {
    const prefix = prefixOf(peer, notice.from);
    const waiting = await Array.fromAsync(this.#map.entries({ prefix, limit: maxRelayed, signal }));
    if (waiting.length < maxRelayed) return this.#postTo(peer, notice, signal);
    const text = `The hub keeps ${maxRelayed} erasures of this site for '${peer}'. Try again when that is back.`;
    throw new QuorateError('LIMIT_EXCEEDED', text, { limit: maxRelayed });
  }

  async #postTo(peer: string, notice: Notice, signal?: AbortSignal): Promise<Reply | undefined> {
    const key = keyOf(peer, notice);
    await this.#map.set(key, notice, { signal });
    const { reply, isLeft } = await this.#send(peer, key, signal);
    if (isLeft) this.#sendLater(peer);
    return reply;
  }

  /** Returns the peer that takes the notices for one, or undefined if that is away. */
  #wayTo(peer: string): string | undefined {
    const { peers } = this.#parts;
    if (!peers.isAway(peer)) return peer;
    return peers.links.crew !== undefined && !peers.isAway(hubName) ? hubName : undefined;
  }

  async #send(peer: string, key: string, signal?: AbortSignal): Promise<Outcome> {
    const { peers, onDone } = this.#parts;
    const way = this.#wayTo(peer);
    if (way === undefined) return { isLeft: true };
    const stored = await this.#map.get(key, { signal });
    if (stored === undefined) return { reply: { erased: 0, kept: [], isDone: true }, isLeft: false };

    const { from, ...notice } = stored.value;
    const site = way === peer ? from : peer;
    const options = { signal, timeoutMs: answerMs };
    const asking =
      site === undefined
        ? peers.ask(way, endUser, notice, options)
        : peers.ask(way, relayErasure, { user: notice.user, kinds: notice.kinds, site }, options);
    const reply = await asking.catch(ignoring(() => !signal?.aborted));
    const isLeft = way === peer ? !reply?.isDone : reply === undefined;
    if (!isLeft) {
      if (from === undefined) await onDone(peer, notice);
      await this.#map.delete(key, { ifVersion: stored.version, signal }).catch(ignoring('CONFLICT'));
    }
    return { reply: reply ?? undefined, isLeft };
  }

  /** Sends to each peer that has notices. */
  async #resume(): Promise<void> {
    const waiting = await Array.fromAsync(this.#map.entries(), ({ key }) => peerIn(key));
    for (const peer of new Set(waiting)) this.#sendLater(peer);
  }

  #sendLater(peer: string): void {
    const isSending = this.#sending.has(peer);
    this.#sending.set(peer, true);
    if (isSending) return;
    this.#sendAll(peer).catch(reportUnless(this.#parts.onError, `passing erasures and bans to '${peer}'`, 'STOPPED'));
  }

  async #sendAll(peer: string): Promise<void> {
    const { peers, stopping } = this.#parts;
    try {
      while (this.#sending.get(peer) && this.#wayTo(peer) !== undefined && !stopping.aborted) {
        this.#sending.set(peer, false);
        if (await this.#sendEach(peer).catch(ignoring(isRetryable))) continue;
        this.#sending.set(peer, true);
        await delay(peers.clock, againMs, stopping);
      }
    } finally {
      this.#sending.delete(peer);
    }
  }

  /** Resolves with true if no notice is left. */
  async #sendEach(peer: string): Promise<boolean> {
    let isDone = true;
    for await (const { key, value } of this.#map.entries({ prefix: `${peer}/` })) {
      if (!this.#isFor(peer, value)) await this.#map.delete(key);
      else if ((await this.#send(peer, key)).isLeft) isDone = false;
    }
    return isDone;
  }
}

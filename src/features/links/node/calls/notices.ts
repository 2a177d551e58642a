/**
 * A *notice* tells a peer of an erasure or a ban. It is stored before it is sent, and deleted once the peer has carried
 * it out. So a site that is off gets it when it returns, whatever has become of the node that wrote it.
 */

import { hash } from 'node:crypto';
import { allows } from '../../../../base/access/grant.ts';
import type { Erasure } from '../../../../base/access/subjects.ts';
import { ignoring, reportUnless } from '../../../../base/catching.ts';
import { addCount } from '../../../../base/collections/maps.ts';
import { hubName } from '../../../../base/links/links.ts';
import { delay } from '../../../../base/runtime/clock.ts';
import type { StrongMap } from '../../../../protocols/coordination/primitives/atoms/atoms.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { isRetryable } from '../../../../protocols/store/store.ts';
import type { Homes } from '../../../../work/homes/homes.ts';
import type { Links } from '../../wire/links.ts';
import type { Peers } from './peers.ts';
import { endUser, type InputOf } from './requests.ts';
import { askInTurns } from './search.ts';

export type Notice = InputOf<typeof endUser>;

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

/** A ban and its lifting share a key, so the later one wins. Erasures of different kinds get different keys. */
function keyOf(peer: string, { user, act, kinds }: Notice): string {
  const about = JSON.stringify(act === 'erase' ? [user, kinds] : user);
  return `${peer}/${hash('sha256', about, 'base64url')}`;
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
    if (value.act === 'erase') addCount(counts, key.slice(0, key.indexOf('/')), 1);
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
      const key = keyOf(peer, notice);
      await this.#map.set(key, notice, { signal });
      const reply = await this.#send(peer, key, signal);
      if (reply === undefined) absent.push(peer);
      else done.push({ erased: reply.erased, kept: reply.kept.map((item) => ({ ...item, link: peer })) });
      if (!reply?.isDone && links.isUp(peer)) this.#sendLater(peer);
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

  /** Resolves with undefined if the peer is away, or has failed. */
  async #send(peer: string, key: string, signal?: AbortSignal): Promise<(Erasure & { isDone: boolean }) | undefined> {
    const { peers, onDone } = this.#parts;
    if (peers.isAway(peer)) return undefined;
    const stored = await this.#map.get(key, { signal });
    if (stored === undefined) return { erased: 0, kept: [], isDone: true };
    const asking = peers.ask(peer, endUser, stored.value, { signal, timeoutMs: answerMs });
    const reply = await asking.catch(ignoring(() => !signal?.aborted));
    if (reply?.isDone) {
      await onDone(peer, stored.value);
      await this.#map.delete(key, { ifVersion: stored.version, signal }).catch(ignoring('CONFLICT'));
    }
    return reply as (Erasure & { isDone: boolean }) | undefined;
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
      while (this.#sending.get(peer) && !peers.isAway(peer) && !stopping.aborted) {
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
      else if (!(await this.#send(peer, key))?.isDone) isDone = false;
    }
    return isDone;
  }
}

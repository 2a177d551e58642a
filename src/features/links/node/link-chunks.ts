/** This node's half-received values. When a link moves to another node, that node collects them from the others. */
import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { Deadline, firstOf, untilAborted } from '../../../base/runtime/waiting.ts';
import { maxFrameBytes } from '../../../p2p/link/transport.ts';
import { bytes, whole } from '../../../protocols/store/declare.ts';
import { keyOfValue } from '../../../protocols/store/store.ts';
import { ChunkCache, type PeerChunks } from '../chunks/chunk-cache.ts';
import type { Fragment, PartialValue } from '../chunks/partial-value.ts';
import { type Presence, Shelf } from '../chunks/shelf.ts';
import type { Relay } from './relay.ts';
import type { SideParts } from './side.ts';

/** A node that is silent for this long is skipped. */
const holderSilenceMs = 3_000;

const asked = v.tuple([v.string(), v.object({ hash: v.string(), bytes: whole() })]);
const fragment = v.tuple([v.string(), bytes(maxFrameBytes), v.boolean()]);
const keys = v.array(v.string());

const silence = (): QuorateError => new QuorateError('TIMED_OUT', 'The node does not answer.');

export interface WithChunks {
  readonly chunksOf: LinkChunks['of'];
}

/** What the side of a link knows about the peers and its own mesh. */
export interface ChunkRoutes {
  /** Returns the live nodes of this mesh that may have had a link's connection. */
  possibleHolders(): readonly NodeId[];
  /** Reports whether a peer is banned or forgotten. */
  isGone(peer: string): boolean;
}

export class LinkChunks {
  readonly cache: ChunkCache;
  readonly #parts: SideParts;
  readonly #relay: Relay;
  readonly #routes: ChunkRoutes;

  constructor(parts: SideParts, relay: Relay, routes: ChunkRoutes) {
    const { links, clock, options, networking } = parts;
    const file = networking.partials;
    const shelf = file && new Shelf({ file, clock, logger: options.logger });
    const presenceOf = (peer: string): Presence => {
      if (links.isReady && routes.isGone(peer)) return 'gone';
      return links.isUp(peer) ? 'up' : 'apart';
    };
    this.cache = new ChunkCache({ clock, shelf, presenceOf });
    this.#parts = parts;
    this.#relay = relay;
    this.#routes = routes;
  }

  /**
   * Returns the chunks for one connection. `key` is the one that the peer has proved. So a device learns nothing of the
   * one that it has replaced.
   */
  of(peer: string, key: Uint8Array): PeerChunks {
    const owner = { peer, id: `${peer} ${key.toBase64()}` };
    // No other node gets anything new from the peer while this connection lasts, so each is asked once.
    const answers = new Map<NodeId, Promise<ReadonlySet<string>>>();
    return {
      reserve: (...given) => this.cache.reserve(owner, ...given),
      gather: async (value, signal) => {
        const others = this.#routes
          .possibleHolders()
          .filter((node) => node !== this.#parts.entries.self)
          .map(
            (node) => [node, answers.getOrInsertComputed(node, () => this.#askWhatItHolds(node, owner.id))] as const,
          );
        for (const [node, answer] of others) {
          if (!(await untilAborted(answer, signal)).has(keyOfValue(value.reference))) continue;
          // The peer sends again whatever a node fails to supply.
          await this.#collect(node, owner.id, value, signal).catch(ignoring(QuorateError));
        }
      },
    };
  }

  /** Answers `#askWhatItHolds` of another node. */
  serveKeys(input: unknown): Promise<string[]> {
    return this.cache.keysOf(v.parse(v.string(), input));
  }

  /** Answers `#collect` of another node. */
  async *serve(input: unknown): AsyncIterable<Fragment> {
    yield* this.cache.handOver(...v.parse(asked, input));
  }

  /** Never rejects. A node that fails counts as empty. */
  async #askWhatItHolds(node: NodeId, owner: string): Promise<ReadonlySet<string>> {
    using deadline = new Deadline(this.#parts.clock, holderSilenceMs, silence);
    const { signal } = deadline;
    try {
      const session = await this.#relay.sessionWith(node, signal);
      return new Set(v.parse(keys, await session.ask('partials', owner, { signal })));
    } catch (error) {
      if (!isQuorateError(error)) this.#parts.onError(error, 'asking a node for half-received values');
      return new Set();
    }
  }

  async #collect(node: NodeId, owner: string, value: PartialValue, ended: AbortSignal): Promise<void> {
    const { clock } = this.#parts;
    const silent = new AbortController();
    const alarm = new Alarm(clock, () => silent.abort(silence()));
    const signal = firstOf(ended, silent.signal);
    try {
      alarm.set(clock.now() + holderSilenceMs);
      const session = await this.#relay.sessionWith(node, signal);
      for await (const item of session.follow('chunks', [owner, value.reference], { signal })) {
        value.merge(v.parse(fragment, item));
        alarm.set(clock.now() + holderSilenceMs);
      }
    } finally {
      alarm.cancel();
    }
  }
}

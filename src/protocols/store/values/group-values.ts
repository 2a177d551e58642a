/** The traffic of large values in one group: this node's uploads and loads, and those of others if it is a validator. */
import * as v from 'valibot';
import { SetMap } from '../../../base/collections/maps.ts';
import { encodePayload } from '../../../base/encoding/codec.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { every } from '../../../base/runtime/clock.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import { PeerChannels } from '../../../p2p/channels/peer-channels.ts';
import { ChunkExchange } from '../../../p2p/chunks/chunk-exchange.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import { type Group, quorum } from '../../pbft/group.ts';
import { maxAnswerBytes, maxQueryBytes } from '../machine/limits.ts';
import { frameAs } from '../machine/shapes.ts';
import { keyOf, type Loading, maxUploads, type UploadOptions, type ValueCarrier } from './carrier.ts';
import type { CutValue } from './chunk-tree.ts';
import {
  decodeValueFrame,
  encodeValueFrame,
  type ValueFrame,
  valueFrameBytes,
  valuesProtocol,
  wakesProtocol,
} from './frames.ts';
import { Pushes, type PushesParts } from './pushes.ts';
import { reading } from './reading.ts';
import { type FetchChunks, localFirst } from './tree-walk.ts';
import { Upload } from './upload.ts';
import { type Kept, type Supply, ValueReplicator, type ValueReplicatorParts } from './value-replicator.ts';
import { Wakes } from './wakes.ts';

/** A validator that has not confirmed is asked again this often, in milliseconds. */
const askAgainMs = 500;
/** The most uploads of one peer that a validator works on. Twice its limit, because it leaves a slow validator behind. */
const maxKeepsPerPeer = 2 * maxUploads;
/** Readers need it, and so does a backup, which reads the log before the values. Milliseconds. */
export const graceMs = 5_000;

const knownAnswer = v.strictTuple([v.array(v.boolean())]);

export interface GroupValuesParts extends PushesParts, Pick<Runtime, 'onError'> {
  /** Returns the validators of an epoch, by default the current one. */
  readonly group: (epoch?: number) => Group | undefined;
  /** Reads the agreed state, linearizably. */
  readonly query: (query: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>;
}

export class GroupValues implements ValueCarrier {
  readonly #parts: GroupValuesParts;
  readonly #chunks: ChunkExchange;
  readonly #frames: PeerChannels;
  readonly #wakes: Wakes;
  readonly #pushes: Pushes;
  readonly #uploads = new Set<Upload>();
  /** The values that are being fetched from each uploader. */
  readonly #keeping = new SetMap<NodeId, string>();

  /** Must be called before the network starts. */
  constructor(parts: GroupValuesParts) {
    const { network, clock, ensureConnected, onError } = parts;
    const common = { network, clock, ensureConnected };
    this.#parts = parts;
    this.#chunks = new ChunkExchange({
      ...common,
      source: 'values',
      read: (hash, peer) => this.#uploaded(hash, peer) ?? parts.replicator()?.chunk(hash),
      onError,
    });
    const framing = {
      ...common,
      maxFrameBytes: valueFrameBytes,
      maxQueuedBytes: 4 * maxKeepsPerPeer * valueFrameBytes,
      drops: 'oldest',
      pauses: true,
      shared: true,
    } as const;
    this.#wakes = new Wakes({ ...framing, protocol: wakesProtocol }, parts);
    this.#pushes = new Pushes(parts, (...asked) => this.#keep(...asked));
    this.#frames = new PeerChannels({
      ...framing,
      protocol: valuesProtocol,
      onFrame: (from, bytes) => this.#onFrame(from, bytes),
    });
  }

  get epoch(): number {
    return this.#parts.group()?.epoch ?? 0;
  }

  async upload(value: CutValue, options: UploadOptions): Promise<void> {
    const upload = new Upload(value, options, () => this.#parts.group());
    const ask = (validator: NodeId): void => this.#send(validator, { type: 'keep', value: value.reference });
    this.#uploads.add(upload);
    try {
      const pushed = this.#pushes.push(value, upload.pending);
      if (!(await untilAborted(options.reserved, options.signal))) return;
      upload.isReserved = true;
      for (const validator of upload.pending) {
        const onAnswer = (isWhole: boolean): void => {
          if (!this.#uploads.has(upload)) return;
          if (isWhole) upload.onAnswer(validator, 'whole');
          else ask(validator);
        };
        if (pushed(validator)?.then(onAnswer) === undefined) ask(validator);
      }
      const stopAsking = every(this.#parts.clock, askAgainMs, () => {
        upload.check();
        upload.pending.forEach(ask);
      });
      await untilAborted(upload.done, options.signal).finally(stopAsking);
    } finally {
      this.#uploads.delete(upload);
    }
  }

  fetcher(signal: AbortSignal, loading: Loading): FetchChunks {
    const { clock, network, replicator } = this.#parts;
    const read = reading({
      clock,
      own: replicator() === undefined ? [] : [network.self],
      sources: () => this.#sources(),
      from: (peers, onLacking) => {
        const remote: FetchChunks = (hashes, onChunk) =>
          this.#chunks.fetch(hashes, { peers, onChunk, onLacking, signal });
        return localFirst(this.#parts.clock, (hash) => replicator()?.chunk(hash), remote, signal);
      },
      wake: (peer) => this.#wakes.ask(peer, loading, signal),
    });
    return (hashes, onChunk) => {
      this.#pushes.onLoading(hashes);
      return read(hashes, onChunk);
    };
  }

  /** Returns the replicator for a validator of this node. */
  replicatorFor(kept: Omit<ValueReplicatorParts, 'clock' | 'graceMs' | 'known' | 'supply'>): ValueReplicator {
    return new ValueReplicator({
      ...kept,
      clock: this.#parts.clock,
      graceMs,
      known: (values, signal) => this.#known(values, signal),
      supply: (uploader, signal) => this.#supply(uploader, signal),
    });
  }

  /** Returns the peers whose connections must be kept. */
  peers(): NodeId[] {
    return this.#chunks.peers();
  }

  stop(): void {
    this.#chunks.stop();
    this.#frames.stop();
    this.#wakes.stop();
    this.#pushes.stop();
  }

  async #known(values: readonly ValueReference[], signal: AbortSignal): Promise<boolean[] | undefined> {
    try {
      const answer = await this.#parts.query(encodePayload({ kind: 'values.known', values }, maxQueryBytes), signal);
      return frameAs(knownAnswer, answer, maxAnswerBytes)?.[0];
    } catch (error) {
      if (error instanceof QuorateError) return undefined; // There is no quorum now. The replicator asks again.
      throw error;
    }
  }

  #supply(uploader: NodeId | undefined, signal: AbortSignal): Supply {
    const { self } = this.#parts.network;
    let isExhausted = true;
    const remote: FetchChunks = async (hashes, onChunk) => {
      const peers = [...(uploader === undefined ? [] : [uploader]), ...this.#sources()];
      const answered = new Set<NodeId>();
      const onLacking = (peer: NodeId): void => void answered.add(peer);
      const missing = await this.#chunks.fetch(hashes, { peers, onChunk, onLacking, signal });
      if (missing.length > 0 && !this.#areEnough(answered)) isExhausted = false;
    };
    const own = (hash: Hash): Uint8Array | undefined => this.#uploaded(hash, self);
    return {
      fetch: uploader === self ? localFirst(this.#parts.clock, own, remote, signal) : remote,
      isExhausted: () => isExhausted,
    };
  }

  /** Returns the validators, and then those before them. Nodes begin with different ones, to spread the load. */
  #sources(): NodeId[] {
    const { group, network } = this.#parts;
    const validators = group()?.validators ?? [];
    const first = network.self.charCodeAt(network.self.length - 1) % validators.length;
    const former = this.epoch > 0 ? group(this.epoch - 1)?.validators : undefined;
    return [...validators.slice(first), ...validators.slice(0, first), ...(former ?? [])];
  }

  /** Returns true for a quorum of other validators, or all of them. One of these had every acknowledged value. */
  #areEnough(peers: ReadonlySet<NodeId>): boolean {
    const group = this.#parts.group();
    if (group === undefined) return false;
    const others = group.validators.filter((id) => id !== this.#parts.network.self);
    return (
      others.filter((id) => peers.has(id)).length >= Math.min(others.length, quorum(group.validators.length, group.f))
    );
  }

  #uploaded(hash: Hash, peer: NodeId): Uint8Array | undefined {
    for (const upload of this.#uploads) {
      const chunk = upload.chunk(hash, peer);
      if (chunk !== undefined) return chunk;
    }
    return undefined;
  }

  #send(to: NodeId, frame: ValueFrame): void {
    this.#frames.send(to, encodeValueFrame(frame));
  }

  #onFrame(from: NodeId, bytes: Uint8Array): void {
    const frame = decodeValueFrame(bytes);
    if (frame === undefined) this.#parts.onMalformed(from);
    else if (frame.type === 'keep')
      void this.#keep(from, frame.value).then((type) => type && this.#send(from, { ...frame, type }));
    else {
      const key = keyOf(frame.value);
      for (const upload of this.#uploads) if (keyOf(upload.value.reference) === key) upload.onAnswer(from, frame.type);
    }
  }

  /** What is ignored here is asked again. */
  async #keep(from: NodeId, value: ValueReference, staged?: ReadonlyMap<Hash, Uint8Array>): Promise<Kept | undefined> {
    const replicator = this.#parts.replicator();
    const keeping = this.#keeping.get(from) ?? new Set();
    if (replicator === undefined || keeping.has(keyOf(value)) || keeping.size >= maxKeepsPerPeer) return undefined;
    this.#keeping.add(from, keyOf(value));
    const type = await replicator.keep(value, from, staged);
    this.#keeping.remove(from, keyOf(value));
    return type;
  }
}

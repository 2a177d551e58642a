/**
 * Keeps and finds the states that are not in a spec. A state goes to this node's disk, and then to the validators, or
 * to a few peers while there is no quorum. Only then may a spec name it: a reference must not outlive the bytes.
 */

import { ignoring } from '../../../base/catching.ts';
import { decodeLarge } from '../../../base/encoding/codec.ts';
import { referenceIn, type ValueReference } from '../../../base/encoding/value-reference.ts';
import { isQuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { Semaphore } from '../../../base/runtime/semaphore.ts';
import type { AgentId } from '../../../base/value.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { FetchChunks } from '../../../protocols/store/store.ts';
import type { KindHosts } from '../../shared/hosts/kind-hosts.ts';
import type { OrderedSave } from '../../shared/states/commands.ts';
import { maxStateBytes, type Saved, type SaveName } from '../../shared/states/version-vector.ts';
import { inlineOf } from './inline.ts';
import type { OrderedStates } from './ordered-states.ts';
import { isShort, type OwnStore } from './own-store.ts';
import { maxHandedOver, type StatePeers } from './peers.ts';

export interface SavedStatesParts {
  readonly store: OwnStore;
  readonly orderedStates: OrderedStates;
  /** Undefined in a mesh of one process. */
  readonly peers: StatePeers | undefined;
  readonly hosts: Pick<KindHosts, 'staying'>;
  readonly storers: () => NodeId[];
  /** Returns the nodes that have written a spec of the agent. */
  readonly authorsOf: (id: AgentId) => readonly NodeId[];
  readonly onError: (error: unknown, where: string) => void;
}

export interface AgentName {
  readonly id: AgentId;
  readonly kind: string;
}

/** The peers that get a state which the validators cannot take. */
const copies = 2;
/** The most peers that are asked for a state, besides the authors of its specs. */
const maxAsked = 8;

export class SavedStates {
  readonly store: OwnStore;
  readonly orderedStates: OrderedStates;
  readonly #parts: SavedStatesParts;
  readonly #spreading = new Semaphore(maxHandedOver);

  constructor(parts: SavedStatesParts) {
    this.#parts = parts;
    this.store = parts.store;
    this.orderedStates = parts.orderedStates;
  }

  /**
   * Stores an encoded state, and calls `publish` with its reference once it can outlive this node. With `accepted`, the
   * quota cannot refuse it. Throws `LIMIT_EXCEEDED` and `DATA_DIR_UNUSABLE`.
   */
  async keep(
    agent: AgentName,
    { savedAt, lineage }: SaveName,
    state: Uint8Array,
    need: 'new' | 'open' | 'accepted',
    publish: (stored: ValueReference) => void,
  ): Promise<void> {
    const stored = await this.store.put(state);
    using _ = this.store.pin(stored);
    const isOrdered = await this.orderedStates
      .save(agent.id, { kind: agent.kind, savedAt, lineage, state }, need === 'new' ? need : 'open')
      .catch((error: unknown) => {
        if (need !== 'accepted' || !isQuorateError(error, 'LIMIT_EXCEEDED')) throw error;
        return false;
      });
    if (!isOrdered) await this.spread(agent, stored);
    publish(stored);
  }

  /** Hands a value of this node to a few peers. Resolves when the first has it, or none can take it; then with false. */
  async spread(agent: AgentName, stored: ValueReference): Promise<boolean> {
    const { peers } = this.#parts;
    if (peers === undefined) return false;
    const pin = this.store.pin(stored);
    // The wait needs no abort: when the node stops, all transfers fail at once.
    await this.#spreading.acquire(new AbortController().signal);
    const first = Promise.withResolvers<boolean>();
    const candidates = this.#likelyHolders(agent);
    const copy = async (): Promise<void> => {
      for (let peer = candidates.shift(); peer !== undefined; peer = candidates.shift()) {
        if (await peers.handOver(stored, peer)) return first.resolve(true);
      }
    };
    Promise.all(Array.from({ length: copies }, copy))
      .then(() => first.resolve(false), first.reject)
      .finally(() => {
        pin[Symbol.dispose]();
        this.#spreading.release();
      });
    return first.promise;
  }

  /** Returns a value from this node's disk, the validators or peers, or undefined if none of them supplies it. */
  async load(agent: AgentName, reference: ValueReference): Promise<Uint8Array | undefined> {
    const { store, orderedStates, onError } = this.#parts;
    const own = await store.read(reference);
    if (own !== undefined) return own;
    // The validators keep a short state in the row of its save, so it comes with the saves.
    if (isShort(reference)) for (const save of (await orderedStates.read(agent.id)) ?? []) this.#keepShort(save.state);
    const loading = isShort(reference) ? undefined : orderedStates.load(reference);
    const ordered = await loading?.catch(ignoring('ARCHIVE_UNAVAILABLE'));
    const bytes = ordered ?? (await store.read(reference, this.#ofPeers(agent)));
    // Rejects for a cold state that is out of reach, so that nobody gives it up.
    if (bytes === undefined) await loading;
    if (bytes === undefined || !decodeLarge(bytes).ok) return undefined;
    // The agent can run without this copy.
    await store.put(bytes).catch((error: unknown) => onError(error, `keeping the state of agent ${agent.id}`));
    return bytes;
  }

  /** Returns the chunks of an agent's values, from this node's disk or from peers. */
  chunksOf(agent: AgentName): FetchChunks {
    return async (hashes, onChunk) => {
      await this.store.ready();
      const lacking = hashes.filter((hash) => {
        const chunk = this.store.chunk(hash);
        if (chunk !== undefined) onChunk(hash, chunk);
        return chunk === undefined;
      });
      if (lacking.length > 0) await this.#ofPeers(agent)?.(lacking, onChunk);
    };
  }

  /** Fetches short values from these peers, and keeps them. */
  async pull(references: readonly ValueReference[], from: readonly NodeId[]): Promise<void> {
    const { store, peers } = this.#parts;
    const hashes = references.map(({ hash }) => hash);
    await peers?.from(from)(hashes, (_, bytes) => this.#keepShort(bytes));
    await store.flush();
  }

  /** Returns a save of the replicated store in the form that a spec holds. */
  savedOf({ state, savedAt, lineage }: OrderedSave): Saved {
    const reference = state && referenceIn(state);
    const stored = reference ?? (state && state.length > maxStateBytes ? this.store.putShort(state) : undefined);
    return { savedAt, lineage, stored, state: state && !stored ? inlineOf(state) : undefined };
  }

  #ofPeers(agent: AgentName): FetchChunks | undefined {
    const { peers, authorsOf } = this.#parts;
    return peers?.from([...authorsOf(agent.id), ...this.#likelyHolders(agent)]);
  }

  #keepShort(bytes: Uint8Array | undefined): void {
    if (bytes !== undefined && isShort({ hash: '', bytes: bytes.length })) this.store.putShort(bytes);
  }

  /** Returns some live peers, in an order on which all nodes agree. Those that can run the agent come first. */
  #likelyHolders({ id, kind }: AgentName): NodeId[] {
    const { hosts, storers } = this.#parts;
    const others = storers();
    const staying = new Set(hosts.staying(kind));
    const inTurn = (nodes: readonly NodeId[]): NodeId[] =>
      nodes.slice(0, maxAsked).map((_, turn) => ownerOf(id, nodes, turn) as NodeId);
    const able = others.filter((node) => staying.has(node));
    const rest = others.filter((node) => !staying.has(node));
    return [...inTurn(able), ...inTurn(rest)].slice(0, maxAsked);
  }
}

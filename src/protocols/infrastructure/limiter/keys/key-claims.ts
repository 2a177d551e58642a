/** Reads and writes the shared entries in which nodes claim their shares of the keys of one limit. */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { isInScope } from '../../../sharing/shared-fold.ts';
import type { LimitersTools } from '../../tools.ts';
import {
  batchKey,
  batchNumberOf,
  encodeLimitEntry,
  limitKey,
  parseLimitEntry,
  type RateClaim,
} from '../limit-entries.ts';
import type { LimiterConfig } from '../limiter-options.ts';
import { ClaimLog, ClaimWriter, encodeBatch, keyIdOf, parseBatch } from './claim-log.ts';
import type { KeyShare, KeyView, Peer } from './key-share.ts';

/** Claims leave this much of the node's feed to its other entries. */
const sparedBytes = 512 * 1024;

export interface ClaimListeners {
  /** Another node's claim on this key may have changed. */
  onClaim(id: number): void;
  /** The nodes that share the limit have changed. */
  onPeers(): void;
}

export class KeyClaims {
  readonly #tools: LimitersTools;
  readonly #config: LimiterConfig;
  readonly #listeners: ClaimListeners;
  readonly #writer: ClaimWriter;
  readonly #logs = new Map<NodeId, ClaimLog>();
  /** The batches that are in `#logs`, by the name of their entry. */
  readonly #batches = new Map<string, ReadonlyMap<NodeId, Value>>();
  readonly #unsubscribe: (() => void)[] = [];
  #peers: readonly Peer[] = [];
  #nodes = 1;

  constructor(tools: LimitersTools, config: LimiterConfig, listeners: ClaimListeners) {
    this.#tools = tools;
    this.#config = config;
    this.#listeners = listeners;
    // A limiter that is created again must number its batches above those that other nodes may still hold.
    this.#writer = new ClaimWriter(Math.ceil(tools.clock.wallNow()));
    if (config.scope === 'node') return;
    const whole = limitKey(config.id, '');
    const prefix = `${whole}/`;
    const onEntry = (name: string): void => {
      if (name === whole) this.#readPeers();
      else if (name.startsWith(prefix)) this.#readEntry(name);
    };
    this.#unsubscribe.push(
      tools.entries.onAnyKey(onEntry),
      tools.entries.onNodes(() => this.#readPeers()),
    );
    this.#readPeers();
  }

  viewOf({ id, name }: Pick<KeyShare, 'id' | 'name'>): KeyView {
    const { entries, clock, capacityOf } = this.#tools;
    const claims = new Map<NodeId, RateClaim>();
    for (const peer of this.#peers) {
      const named = this.#entryOf(peer, name);
      const claim = named === undefined ? this.#logs.get(peer.node)?.get(id) : parseLimitEntry(named);
      if (claim !== undefined) claims.set(peer.node, claim);
    }
    const mayClaim = entries.roomBytes - this.#writer.pendingBytes > sparedBytes;
    return {
      now: clock.now(),
      self: entries.self,
      nodes: this.#nodes,
      peers: this.#peers,
      claims,
      mayClaim,
      capacityOf,
    };
  }

  /** Publishes or withdraws this node's claim, by the next `flush`. */
  set({ id, name, isNamed }: KeyShare, claim: RateClaim | undefined): void {
    this.#writer.set(id, isNamed ? undefined : claim);
    if (!isNamed) return;
    if (claim === undefined) this.#tools.entries.delete(name);
    else this.#tools.entries.set(name, encodeLimitEntry(claim));
  }

  /** Throws like `SharedEntries.set`. */
  flush(): void {
    this.#writer.flush((number, batch) => {
      const name = batchKey(this.#config.id, number);
      if (batch === undefined) this.#tools.entries.delete(name);
      else this.#tools.entries.set(name, encodeBatch(batch));
    });
  }

  stop(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
  }

  #entryOf({ node, silentAt }: Peer, name: string): Value {
    const { entries } = this.#tools;
    return (silentAt === undefined ? entries.of(name) : new Map(entries.hiddenOf(name))).get(node);
  }

  #readPeers(): void {
    const { entries } = this.#tools;
    const { id, scope } = this.#config;
    const whole = limitKey(id, '');
    const before = new Map(this.#peers.map(({ node, silentAt }) => [node, silentAt]));
    const peers: Peer[] = [];
    const hidden = [...entries.hiddenOf(whole)].filter(([node]) =>
      ['live', 'silent'].includes(entries.livenessOf(node)),
    );
    for (const [node, value] of [...entries.of(whole), ...hidden]) {
      if (parseLimitEntry(value) === undefined || node === entries.self || !isInScope(entries, scope, node)) continue;
      const silentAt = entries.of(whole).has(node) ? undefined : (before.get(node) ?? this.#tools.clock.now());
      peers.push({ node, silentAt });
    }
    const live = entries.nodes().filter((node) => isInScope(entries, scope, node));
    const nodes = new Set([...live, ...peers.map(({ node }) => node)]).size;
    if (nodes === this.#nodes && JSON.stringify(peers) === JSON.stringify(this.#peers)) return;
    this.#nodes = nodes;
    this.#peers = peers;
    for (const name of new Set([...this.#batches.keys(), ...entries.keys(), ...entries.hiddenKeys()])) {
      if (name.startsWith(`${whole}/`)) this.#readEntry(name);
    }
    this.#listeners.onPeers();
  }

  #readEntry(name: string): void {
    const number = batchNumberOf(name);
    if (number === undefined) {
      this.#listeners.onClaim(keyIdOf(name));
      return;
    }
    const { entries } = this.#tools;
    const before = this.#batches.get(name);
    const all = [...entries.of(name), ...entries.hiddenOf(name)];
    const present = new Map(all.filter(([author]) => this.#peers.some(({ node }) => node === author)));
    for (const node of new Set([...(before?.keys() ?? []), ...present.keys()])) {
      if (before?.get(node) !== present.get(node)) this.#replaceBatch(node, number, present.get(node));
    }
    if (present.size === 0) this.#batches.delete(name);
    else this.#batches.set(name, present);
  }

  #replaceBatch(node: NodeId, number: number, value: Value): void {
    const log = this.#logs.getOrInsertComputed(node, () => new ClaimLog());
    const dropped = log.latestIn(number);
    log.delete(number);
    const batch = parseBatch(value);
    if (batch !== undefined) log.add(number, batch);
    else if (value !== undefined) this.#tools.entries.countMalformed();
    if (log.batches.size === 0) this.#logs.delete(node);
    for (const id of [...dropped, ...log.latestIn(number)]) this.#listeners.onClaim(id);
  }
}

/**
 * What this node remembers of agents: one record for each, and the indexes over them. No other part keeps a map by id.
 *
 * A record begins with the first spec of its id, and lives while it has a spec or a run. When an ended agent is
 * forgotten, only a tombstone is left of its record. The feeds bound the records whose specs they hold; `#evict` bounds
 * the others.
 */
import { SetMap } from '../../../base/collections/maps.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { stampToMs } from '../../../base/runtime/hlc.ts';
import type { AgentId } from '../../../base/value.ts';
import type { AgentInstance } from '../../shared/instance/instance.ts';
import { Tallies } from '../../shared/placement/tallies.ts';
import type { FencedStore } from '../../shared/states/fenced-store.ts';
import type { Saved, SaveName } from '../../shared/states/version-vector.ts';
import { shortReference } from '../saves/own-store.ts';
import { bytesOf, shrunk } from './feed-space.ts';
import type { Spec, WrittenSpec } from './spec.ts';

/** The current spec of an agent, and what this node holds beyond it. */
export interface Current extends WrittenSpec {
  /** Specs of concurrent versions, whose state the current one does not include: it is later, or conflicts. */
  readonly siblings: readonly WrittenSpec[];
  /** Whether this node's own spec has such a state. */
  readonly isOwnNeeded: boolean;
  /** The values that these specs and this node's own one name. */
  readonly references: readonly ValueReference[];
}

/** The instance in this process that runs one term of a spec. */
export interface Run {
  readonly id: AgentId;
  readonly kind: string;
  readonly term: number;
  readonly instance: AgentInstance;
  /** The state that the agent started from or saved last in its spec; undefined until its factory is called. */
  saved?: Saved;
  /** The run's store, if the agent is strong. */
  record?: FencedStore;
  /** When another registration took the id (`clock.now`). */
  lostAt?: number;
}

/** Times are those of `clock.now`. Only `KnownAgents` writes the fields that are read-only. */
export interface KnownAgent {
  readonly id: AgentId;
  /** The spec outlasts its entry: a host that restarts may lose its specs, but its agents must run again. */
  readonly current?: Current | undefined;
  /** The last forgotten ending. A node that returns after a long time may still have the agent, and must not restart it. */
  readonly tombstone?: WrittenSpec | undefined;
  /** The earliest `born` of its specs that are ignored, because it is too far ahead. */
  readonly ignoredBorn?: number | undefined;
  /** The run in this process. */
  readonly run?: Run | undefined;
  /** The `SpecStore.epoch` in which `current` was selected. */
  epoch?: number;
  /** A run that has ended but is still registered, so that messages wait until the agent runs elsewhere. */
  leaving?: Run | undefined;
  /** When the agent may restart after a failure. */
  backoff?: { readonly term: number; readonly until: number } | undefined;
  /** Its first save was refused on this node, so its later runs here wait for a quorum. */
  wasSaveRefused?: boolean;
  /** The last save by this process, while this node has a spec of the agent. */
  lastSave?: SaveName | undefined;
  /** The agent's host before this node restarted. That host may be restarting too. */
  awaited?: NodeId | undefined;
  /** Since when the agent has needed a scheduler, and when this node last chose a host. */
  unassigned?: { readonly since: number; placedAt?: number } | undefined;
  /** Why this node could not write the agent's next host. */
  problem?: string | undefined;
  /** Since when the agent has been without a host, or its host has been unable to start it. */
  waitingSince?: number | undefined;
  /** Since when the agent's substitute on this node has been on the larger side. */
  largerSince?: number | undefined;
  /** When this node first saw the ending with this `at`, and its present `archivedAt`. */
  ending?: Pick<Spec, 'at' | 'archivedAt'> & { readonly seenAt: number; readonly changedAt: number };
  /** The large state that peers have got, and the `SpecStore.epoch` then. */
  spread?: { readonly hash: string; readonly epoch: number } | undefined;
}

type Writable = { -readonly [Field in keyof KnownAgent]: KnownAgent[Field] };

/** Limits for the records whose spec is in no feed: their number, their bytes, and the tombstones among them. */
const maxSpare = 50_000;
const maxSpareBytes = 64 << 20;
const maxTombstones = 10_000;

export class KnownAgents {
  /** The agents that have not ended, and are not known to run undisturbed. The supervisor removes those that do. */
  readonly unsettled = new Set<KnownAgent>();
  readonly ended = new Set<KnownAgent>();
  /** The agents that kinds declare, unless they have ended. */
  readonly declared = new Set<KnownAgent>();
  /** The agents that have `references`. */
  readonly referring = new Set<KnownAgent>();
  /** The agents by the host that their specs name, and those of them that have a run here. */
  readonly placed = new Tallies();
  readonly running = new Tallies();
  readonly #all = new Map<AgentId, Writable>();
  /** Parent → agents that end with it. */
  readonly #children = new SetMap<AgentId, AgentId>();
  /** The records whose spec is in no feed, the oldest first, and their bytes. */
  readonly #spare = new Map<Writable, number>();
  #spareBytes = 0;
  readonly #tombstones = new Set<Writable>();

  get(id: AgentId): KnownAgent | undefined {
    return this.#all.get(id);
  }

  all(): IteratorObject<KnownAgent> {
    return this.#all.values();
  }

  childrenOf(parent: AgentId): Iterable<AgentId> {
    return this.#children.get(parent) ?? [];
  }

  /** Has the agent checked in each round again, if it has not ended. */
  unsettle(id: AgentId): void {
    const agent = this.#all.get(id);
    if (agent?.current !== undefined && agent.current.spec.ending === undefined) this.unsettled.add(agent);
  }

  /** Notes the result of selecting the current spec. `isPublished`: a feed has a spec of the agent. */
  select(id: AgentId, found: Pick<KnownAgent, 'current' | 'ignoredBorn' | 'epoch'>, isPublished: boolean): void {
    const known = this.#all.get(id);
    // Callers can ask for arbitrary ids.
    if ((known ?? found.current ?? found.ignoredBorn) === undefined) return;
    const agent = known ?? { id };
    this.#change(agent, found);
    this.#setSpare(agent, !isPublished && agent.current !== undefined);
    this.#evict();
  }

  /** Call it only for an agent that has a spec or a run. */
  setRun(id: AgentId, run: Run | undefined): void {
    this.#change(this.#all.get(id) as Writable, { run });
  }

  /** Drops the record of an agent that has no run here. An ending leaves a tombstone. */
  forget(id: AgentId): void {
    const agent = this.#all.get(id);
    if (agent !== undefined) this.#tombstone(agent);
    this.#evict();
  }

  #tombstone(agent: Writable): void {
    const { id, run, current, tombstone: former } = agent;
    if (run !== undefined) return;
    this.#setSpare(agent, false);
    this.#tombstones.delete(agent);
    this.#change(agent, { current: undefined, tombstone: undefined, ignoredBorn: undefined });
    const tombstone = current?.spec.ending === undefined ? former : tombstoneOf(current);
    if (tombstone === undefined) return;
    const record = { id, tombstone };
    this.#all.set(id, record);
    this.#tombstones.add(record);
  }

  #evict(): void {
    const isFull = (): boolean => this.#spare.size > maxSpare || this.#spareBytes > maxSpareBytes;
    for (const agent of isFull() ? this.#spare.keys() : []) {
      if (!isFull()) break;
      if (agent.leaving === undefined) this.#tombstone(agent);
    }
    while (this.#tombstones.size > maxTombstones) {
      const agent = this.#tombstones.values().next().value as Writable;
      this.#tombstones.delete(agent);
      this.#change(agent, { tombstone: undefined });
    }
  }

  #setSpare(agent: Writable, isSpare: boolean): void {
    this.#spareBytes -= this.#spare.get(agent) ?? 0;
    this.#spare.delete(agent);
    if (!isSpare) return;
    const { spec, siblings } = agent.current as Current;
    const bytes = siblings.reduce((sum, sibling) => sum + bytesOf(sibling.spec), bytesOf(spec));
    this.#spare.set(agent, bytes);
    this.#spareBytes += bytes;
  }

  /** Changes a record, and keeps the indexes true. */
  #change(agent: Writable, changes: Partial<KnownAgent>): void {
    const before = agent.current?.spec;
    this.#count(agent, -1);
    Object.assign(agent, changes);
    this.#count(agent, 1);
    const { id, current, tombstone, ignoredBorn } = agent;
    const spec = current?.spec;
    const isAlive = spec !== undefined && spec.ending === undefined;
    const isDisturbed = spec !== before || this.unsettled.has(agent);
    include(this.unsettled, agent, ignoredBorn !== undefined || (isAlive && isDisturbed));
    include(this.ended, agent, spec?.ending !== undefined);
    include(this.declared, agent, isAlive && spec.isDeclared);
    include(this.referring, agent, current !== undefined && current.references.length > 0);
    if ((current ?? tombstone ?? ignoredBorn) === undefined) this.#all.delete(id);
    else this.#all.set(id, agent);
  }

  #count({ id, current, run }: KnownAgent, change: 1 | -1): void {
    if (current === undefined) return;
    const { host, kind, parent } = current.spec;
    if (host !== undefined) this.placed.count(host, kind, id, beganMs(current.spec), change);
    if (host !== undefined && run !== undefined) this.running.count(host, kind, id, beganMs(current.spec), change);
    if (parent === undefined) return;
    if (change > 0) this.#children.add(parent, id);
    else this.#children.remove(parent, id);
  }
}

/** Returns about when the run began: soon after the last write of the previous run. Wall-clock milliseconds. */
export const beganMs = ({ born, from }: Spec): number => stampToMs(Math.max(born, from));

function include<T>(set: Set<T>, item: T, isMember: boolean): void {
  if (isMember) set.add(item);
  else set.delete(item);
}

function tombstoneOf({ author, spec }: WrittenSpec): WrittenSpec {
  const isOrdered = spec.archivedAt === spec.savedAt;
  return { author, spec: isOrdered ? shrunk(spec, shortReference) : { ...spec, state: undefined } };
}

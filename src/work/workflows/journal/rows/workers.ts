/** The nodes that execute runs, as one command or deadline sees them: what they serve, and which one gets a run. */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Payer, RowContext, RowReader, Rows } from '../../../../protocols/store/declare.ts';
import { hostsOf, kindAbove } from '../../../host-lists.ts';
import { newestOf } from '../../../newest-hosts.ts';
import { journalRules } from '../rules.ts';
import { levelOfRun, levelOfWorker } from './large-runs.ts';
import { isSame, type Run } from './run.ts';
import { catalogs, loads, type Served, served, spare, type VersionRange, versionRanges, workers } from './tables.ts';

export interface Worker {
  readonly node: NodeId;
  readonly epoch: number;
  readonly turn: number;
  /** The node's runs up to this token are from an earlier session, and are being reassigned. */
  readonly floor: number;
  name: string | undefined;
  /** The agreed time at which the worker's lease ends. */
  until: number;
  /** How many runs the worker owns in this session. */
  load: number;
  /** The token of the last run that the worker was given. */
  latest: number;
  /** Set for an outsider, which gets only the runs whose ids are below these kinds. */
  kinds?: readonly string[] | undefined;
}

type Stored = readonly [number, number, number, string | undefined, number, number, number, (readonly string[])?];

function pack(it: Worker): Stored {
  const fields = [it.epoch, it.turn, it.floor, it.name, it.until, it.load, it.latest] as const;
  return it.kinds === undefined ? fields : [...fields, it.kinds];
}

export function readWorker(rows: RowReader, node: NodeId): Worker | undefined {
  const stored = rows.get(workers, [node]) as Stored | undefined;
  if (stored === undefined) return undefined;
  const [epoch, turn, floor, name, until, load, latest, kinds] = stored;
  return { node, epoch, turn, floor, name, until, load, latest, kinds };
}

/** Returns the payer of a node's rows that belong to no single workflow. */
export const asWorker = (node: NodeId): Payer => ({ node, name: '' });

/** Returns false for an offer from a catalog that has ended. */
export const isCurrent = (rows: RowReader, node: NodeId, [, , , , , stamp]: VersionRange): boolean =>
  stamp === undefined || stamp === rows.get(catalogs, [node])?.stamp;

interface Candidate {
  readonly worker: Worker;
  readonly versionRanges: readonly VersionRange[];
}

const rangeFor = ({ versionRanges: supported }: Candidate, version: number): VersionRange | undefined =>
  supported.find(([since, latest]) => version >= since && version <= latest);

export interface Choice {
  readonly worker: Worker;
  readonly version: number;
  readonly keepMs: number | undefined;
  readonly hasNamedKeys: boolean;
  readonly hasLimit: boolean;
}

export interface PlacementHints {
  /** This node is chosen only if there is no other. */
  readonly last?: NodeId | undefined;
  /** This node is chosen if it serves the run, and has room. */
  readonly to?: NodeId | undefined;
  /** This node wins a tie, and needs no event: it learns of the run from the answer to its command. */
  readonly claimant?: NodeId | undefined;
  /** The newest nodes are chosen while they have room, because a deploy stops the others. */
  readonly prefersNewest?: boolean | undefined;
}

/** Above any load, so it ranks a node behind all newer ones. */
const olderRank = 2 ** 32;

export class Workers {
  readonly #context: RowContext;
  readonly #rows: Rows;
  /** The workers that this change has read or added, each with its row as it is stored now. */
  readonly #held = new Map<NodeId, { readonly worker: Worker; readonly stored: Stored | undefined }>();
  readonly #candidates = new Map<string, readonly Candidate[]>();

  constructor(context: RowContext) {
    this.#context = context;
    this.#rows = context.rows;
  }

  get(node: NodeId): Worker | undefined {
    const held = this.#held.get(node);
    if (held !== undefined) return held.worker;
    const worker = readWorker(this.#rows, node);
    if (worker !== undefined) this.#held.set(node, { worker, stored: pack(worker) });
    return worker;
  }

  add(worker: Worker): Worker {
    this.#held.set(worker.node, { worker, stored: undefined });
    return worker;
  }

  remove(node: NodeId): void {
    this.serve(node, []);
    this.#held.delete(node);
    this.#rows.delete(workers, [node]);
  }

  servedBy(node: NodeId): readonly Served[] {
    return this.#rows.get(served, [node]) ?? [];
  }

  /** Replaces what a node serves. */
  serve(node: NodeId, serves: readonly Served[]): void {
    const rows = this.#rows;
    const before = this.servedBy(node);
    this.#candidates.clear();
    if (before.length === serves.length && before.every((one, at) => isSame(one, serves[at]))) return;
    const offers = Array.from(
      Map.groupBy(serves, ([name]) => name),
      ([workflow, same]) => {
        const supported = same.map(
          ([, since, latest, keepMs, ...more]): VersionRange => [since, latest, keepMs, ...more],
        );
        return [workflow, this.#dated(node, workflow, supported)] as const;
      },
    );
    for (const [workflow, since] of before) {
      rows.delete(versionRanges, [workflow, node]);
      rows.delete(spare, [workflow, node, since]);
    }
    for (const [workflow, supported] of offers)
      rows.put(versionRanges, [workflow, node], supported, { node, name: workflow });
    if (serves.length === 0) rows.delete(served, [node]);
    else rows.put(served, [node], serves, asWorker(node));
  }

  /** Replaces the versions of one workflow in a node's catalog. */
  offer(node: NodeId, workflow: string, versions: readonly Served[], stamp: number): void {
    const supported = versions.map(
      ([, since, latest, keepMs, hasNamedKeys, limit]): VersionRange => [
        since,
        latest,
        keepMs,
        hasNamedKeys,
        limit,
        stamp,
      ],
    );
    this.#candidates.delete(workflow);
    if (supported.length === 0) this.#rows.delete(versionRanges, [workflow, node]);
    else
      this.#rows.put(versionRanges, [workflow, node], this.#dated(node, workflow, supported), { node, name: workflow });
  }

  /** Adds to an offer the time of the one that it replaces, or else the present time. */
  #dated(node: NodeId, workflow: string, supported: readonly VersionRange[]): readonly VersionRange[] {
    const { follows, time } = this.#context;
    if (!follows(journalRules.datedOffers)) return supported;
    const former = this.#rows.get(versionRanges, [workflow, node])?.find((range) => isCurrent(this.#rows, node, range));
    const offeredAt = former === undefined ? time : former[6];
    return supported.map(([since, latest, keepMs, named, limit, stamp]) => [
      since,
      latest,
      keepMs,
      named,
      limit,
      stamp,
      offeredAt,
    ]);
  }

  /** Returns the nodes that come behind the newest. An offer without a time is the oldest. */
  #olderAmong(candidates: readonly Candidate[], version: number, last: NodeId | undefined): ReadonlySet<Candidate> {
    const fit = candidates.filter((one) => one.worker.node !== last && rangeFor(one, version) !== undefined);
    const ageMsOf = ({ versionRanges: [range] }: Candidate): number =>
      this.#context.time - (range?.[6] ?? Number.NEGATIVE_INFINITY);
    return new Set(fit).difference(new Set(newestOf(fit, ageMsOf)));
  }

  /** Chooses among the nodes that serve a run: the one that holds results for it, or else the emptiest that has room. */
  choose(run: Run, { last, to = run.holder, claimant, prefersNewest }: PlacementHints): Choice | 'full' | 'unserved' {
    // The results of a child go into its agent's state, so only those who may host the agent execute it.
    const hosts = hostsOf(this.#rows, run.forAgent ?? '') ?? hostsOf(this.#rows, run.id);
    const able = this.#candidatesFor(run.workflow).filter(
      ({ worker }) =>
        levelOfWorker(worker) >= levelOfRun(run) &&
        worker.kinds?.includes(kindAbove(run.id)) !== false &&
        hosts?.includes(worker.node) !== false,
    );
    const version = run.version || firstVersion(able, run);
    const older = prefersNewest ? this.#olderAmong(able, version, last) : undefined;
    let best: Choice | undefined;
    let least = 0;
    let isServed = false;
    for (const candidate of able) {
      const { worker } = candidate;
      const range = rangeFor(candidate, version);
      if (range === undefined) continue;
      const load = worker.load + (worker.node === claimant ? -0.5 : 0) + (older?.has(candidate) ? olderRank : 0);
      const rank = worker.node === to ? -1 : worker.node === last ? Number.POSITIVE_INFINITY : load;
      if (best !== undefined && rank >= least) continue;
      const [, , keepMs, hasNamedKeys = false, limit] = range;
      const hasLimit = limit !== undefined;
      isServed = true;
      const isFull = hasLimit && (this.#rows.get(loads, [run.workflow, worker.node, version])?.[0] ?? 0) >= limit;
      if (isFull && worker.node !== run.holder) continue;
      best = { worker, version, keepMs, hasNamedKeys, hasLimit };
      least = rank;
    }
    return best ?? (isServed ? 'full' : 'unserved');
  }

  /** Counts a run against the limit of the node that has just got it. */
  count({ workflow, version, token }: Run, { worker: { node }, hasLimit }: Choice): void {
    const [runs, since] = this.#rows.get(loads, [workflow, node, version]) ?? [0, token];
    if (hasLimit || runs > 0)
      this.#rows.put(loads, [workflow, node, version], [runs + 1, since], { node, name: workflow });
  }

  uncount({ workflow, version, token }: Run, node: NodeId): void {
    const [runs, since] = this.#rows.get(loads, [workflow, node, version]) ?? [0, Number.POSITIVE_INFINITY];
    if (token < since) return;
    if (runs === 1) this.#rows.delete(loads, [workflow, node, version]);
    else this.#rows.put(loads, [workflow, node, version], [runs - 1, since], { node, name: workflow });
  }

  save(): void {
    for (const [node, { worker, stored }] of this.#held) {
      const now = pack(worker);
      if (!isSame(now, stored)) this.#rows.put(workers, [node], now, asWorker(node));
    }
  }

  /** Returns the nodes that serve any version of a workflow, in the order of their ids. */
  #candidatesFor(workflow: string): readonly Candidate[] {
    const known = this.#candidates.get(workflow);
    if (known !== undefined) return known;
    const found: Candidate[] = [];
    for (const [[, node], all] of this.#rows.range(versionRanges, [workflow])) {
      const valid = all
        .filter(([since, latest]) => since <= latest)
        .filter((range) => isCurrent(this.#rows, node, range));
      if (valid.length > 0) found.push({ worker: this.get(node) as Worker, versionRanges: valid });
    }
    this.#candidates.set(workflow, found);
    return found;
  }
}

/**
 * Returns the version for a new run: the latest one of the starting node, or else the most common latest version. Using
 * the highest version would let one node take all runs by announcing a high number. A run that continues or
 * repeats another takes the higher of the two, so that it does not stay behind with its starter.
 */
function firstVersion(candidates: readonly Candidate[], { starter, continued, source }: Run): number {
  let own = 0;
  const counts = new Map<number, number>();
  for (const { worker, versionRanges: supported } of candidates) {
    const version = Math.max(...supported.map(([, latest]) => latest));
    if (worker.node === starter) own = version;
    if (own > 0 && continued === 0 && source === undefined) return own;
    counts.set(version, (counts.get(version) ?? 0) + 1);
  }
  const [[usual] = [0]] = [...counts].sort(([a, nodes], [b, others]) => others - nodes || b - a);
  return Math.max(own, usual);
}

/** The state of a run in the journal reducer, and its size accounting. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Entry, Head, Written } from './commands.ts';

/** A signal that arrived before the run waited for it. */
export interface Signal {
  readonly name: string;
  readonly node: NodeId;
  readonly value?: Uint8Array | undefined;
}

/** The flags and collections below `owner` are derived from `entries`. */
export interface Run {
  readonly id: string;
  readonly workflow: string;
  /** The node that started the run. */
  readonly starter: NodeId;
  /** Higher than the number of every earlier run. */
  readonly number: number;
  /** The open run that started this one as a child. */
  parent: Run | undefined;
  /** The child runs. Cleared when this run ends. */
  readonly children: Set<Run>;
  readonly entries: Entry[];
  readonly signals: Signal[];
  /** The workflow version, fixed by the first step. It is 0 while the run has neither steps nor an owner. */
  version: number;
  /** The fencing token of the latest owner; 0 until a node has taken the run. */
  token: number;
  owner: NodeId | undefined;
  isPaused: boolean;
  /** The last owner could not continue the run. It is stuck until it is resumed or cancelled. */
  isRefused: boolean;
  /** Why the completed steps are being undone, if they are. */
  undoing: 'failed' | 'cancelled' | undefined;
  ended: 'done' | 'failed' | 'cancelled' | undefined;
  readonly settled: Set<number>;
  readonly undone: Set<number>;
  readonly waits: Map<number, Entry>;
}

export const newRun = (given: Pick<Run, 'id' | 'workflow' | 'starter' | 'number'>): Run => ({
  ...given,
  parent: undefined,
  children: new Set(),
  entries: [],
  signals: [],
  version: 0,
  token: 0,
  owner: undefined,
  isPaused: false,
  isRefused: false,
  undoing: undefined,
  ended: undefined,
  settled: new Set(),
  undone: new Set(),
  waits: new Map(),
});

/** Appends an entry and updates the derived state. */
export function add(run: Run, entry: Entry): void {
  run.entries.push(entry);
  const { kind, call = -1 } = entry;
  if (kind === 'done' || kind === 'failed') {
    run.settled.add(call);
    run.waits.delete(call);
  } else if (kind === 'waits') run.waits.set(call, entry);
  else if (kind === 'undone' || kind === 'notUndone') run.undone.add(call);
  else if (kind === 'pause' || kind === 'resume') run.isPaused = kind === 'pause';
  else if (kind === 'cancel') {
    run.undoing ??= 'cancelled';
    run.isPaused = false;
  } else if (kind === 'failing') run.undoing ??= 'failed';
  else if (kind === 'ended') run.ended = entry.name as Run['ended'];
  if (kind === 'refused' || kind === 'resume' || kind === 'cancel') run.isRefused = kind === 'refused';
}

/** Returns whether the run has made any recorded call. After that, its version must not change. */
export const isBegun = ({ settled, waits, children }: Run): boolean => settled.size + waits.size + children.size > 0;
/**
 * Returns the runs to cancel together with `run`: itself and its open descendants. Skips runs that are being undone,
 * because they have already cancelled their children.
 */
export function familyOf(run: Run): ReadonlySet<Run> {
  const family = new Set([run]);
  for (const { children } of family) {
    for (const child of children) if (child.undoing === undefined && child.ended === undefined) family.add(child);
  }
  return family;
}
/** Returns whether one owner has been free to execute the run ever since `time`. */
export const isRunningSince = ({ owner, isPaused, entries }: Run, time: number): boolean =>
  owner !== undefined &&
  !isPaused &&
  (entries.findLast(({ kind }) => kind === 'taken' || kind === 'resume')?.at ?? 0) <= time;
/** Returns the agreed time of the last entry. */
export const lastWriteAt = ({ entries }: Run): number => entries.at(-1)?.at ?? 0;

/** Returns whether an entry is a duplicate, or is superseded by an earlier entry. */
export function isStale({ settled, undone, waits, undoing, ended }: Run, entry: Written): boolean {
  if (ended !== undefined) return true;
  switch (entry.kind) {
    case 'done':
    case 'failed':
      return settled.has(entry.call);
    case 'waits':
      return settled.has(entry.call) || waits.has(entry.call);
    case 'undone':
    case 'notUndone':
      return undone.has(entry.call);
    case 'failing':
      return undoing !== undefined;
    case 'ended':
      return (undoing ?? 'done') !== entry.name;
    case 'refused':
      return false;
  }
}

export function headOf(run: Run): Head {
  const { id, workflow, version, owner, entries, settled, waits, ended } = run;
  const last = entries.at(-1) as Entry;
  return {
    id,
    workflow,
    ...(version > 0 && { version }),
    state: stateOf(run),
    ...(owner !== undefined && { node: owner }),
    startedAt: (entries[0] as Entry).at,
    ...(ended !== undefined && { endedAt: last.at }),
    done: settled.size,
    waits: firstOf(waits).map(({ name = '', at, value }) => [name, at, value]),
  };
}

/** Returns the first 16 waits. Omits the questions that do not fit into a reply. */
function firstOf(waits: Run['waits']): Entry[] {
  let room = 40 * 1024;
  return [...waits.values()].slice(0, 16).map((wait) => {
    const bytes = wait.value?.length ?? 0;
    if (bytes > room) return { ...wait, value: undefined };
    room -= bytes;
    return wait;
  });
}

function stateOf({ ended, isRefused, isPaused, undoing, owner }: Run): Head['state'] {
  if (ended !== undefined) return ended;
  if (isRefused) return 'stuck';
  if (isPaused) return 'paused';
  if (owner === undefined) return 'waiting';
  return undoing === undefined ? 'running' : 'undoing';
}

/** Returns an upper bound of the encoded size of an entry. */
export const costOf = ({ name = '', value }: Pick<Entry, 'name' | 'value'>): number =>
  160 + 3 * name.length + (value?.length ?? 0);
/** Returns the total size of an ended run. */
export const costOfAll = (run: Run): number => run.entries.reduce((sum, entry) => sum + costOf(entry), costOfRun(run));
export const costOfRun = ({ id, workflow }: Pick<Run, 'id' | 'workflow'>): number =>
  600 + 6 * id.length + 3 * workflow.length;

/**
 * The version vector of a saved state, in its field `lineage`: decides whether one state descends from another, or
 * whether they conflict. Pure.
 *
 * Intuition: a branch is a sequence of saves by one process, each of which builds on the previous one. A state is
 * named by its branch and its timestamp, and lists the last save of each other branch that it accounts for. This is a
 * dotted version vector (Preguiça et al., 2010).
 *
 * The fenced saves of an agent form one branch, whichever process makes them: the validators order them. Only its
 * descendants include a fenced save, and it wins against every state that does not descend from it.
 *
 * `agents.delete` leaves a mark in the lineage, which later states inherit. It voids the saves that did not know of it.
 *
 * Invariants: a state is later than its ancestors, and outranks them. So the winner of all conflicts is never the
 * ancestor of a loser. A lineage includes everything that its ancestors included. Its size is bounded, at the price
 * that a full one includes all older saves. The validators use `includes` too, so a change to it is a change of format.
 */
import * as v from 'valibot';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { Value } from '../../../base/value.ts';

/** A branch, and the timestamp of a save on it. */
type Save = readonly [branch: number, savedAt: number];

export interface VersionVector {
  readonly branch: number;
  /** The lowest claim (`claimStamp`) of the runs that saved this state or its ancestors. */
  readonly claim: number;
  /** Timestamp of the last of those saves with that claim. */
  readonly claimedAt: number;
  /** The saves that the state descends from, has merged, or has won against: the last one of each branch. */
  readonly seen: readonly Save[];
}

export interface SaveName {
  /** Timestamp of that save; 0 if the agent has saved nothing. */
  readonly savedAt: number;
  /** Undefined if the agent has saved nothing, or if a build without lineages wrote the state. */
  readonly lineage?: VersionVector | undefined;
}

export interface Saved extends SaveName {
  /** The state that the agent saved, unless it is `stored`. */
  readonly state: Value;
  /** Names the state if it is too large for the spec, or has had to make room. */
  readonly stored?: ValueReference | undefined;
}

/** The largest state in a spec, in encoded bytes. Half an entry, which also holds the input. */
export const maxStateBytes = 16_384;
/** The longest `seen`. An agent opens a branch when it first saves in another process. */
const maxSeen = 16;
/** The branch of fenced saves. Those of processes are below it. */
export const fencedBranch = 2 ** 32;
/** The branch under which `seen` has the last deletion. */
const deletedBranch = fencedBranch + 1;

export const stamp = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
export const versionVectorSchema = v.object({
  branch: stamp,
  claim: stamp,
  claimedAt: stamp,
  seen: v.pipe(v.array(v.strictTuple([stamp, stamp])), v.maxLength(maxSeen)),
});

/** States without a lineage share one branch, so their timestamps order them. They lose every conflict. */
const emptyVector: VersionVector = { branch: 0, claim: Number.MAX_SAFE_INTEGER, claimedAt: 0, seen: [] };
const vectorOf = ({ lineage }: SaveName): VersionVector => lineage ?? emptyVector;
const savesOf = (saved: SaveName): readonly Save[] => [
  [vectorOf(saved).branch, saved.savedAt],
  ...vectorOf(saved).seen,
];

/** Returns only the fields that describe the state. */
export const savedOf = ({ state, stored, savedAt, lineage }: Saved): Saved => ({ state, stored, savedAt, lineage });

/** Returns the latest timestamp in a state's lineage. */
export const latestSave = (saved: SaveName): number => Math.max(...savesOf(saved).map(([, at]) => at));

export const isFenced = ({ lineage }: SaveName): boolean => lineage?.branch === fencedBranch;

/** Returns the timestamp of the last fenced save that a state is or descends from, or 0. */
export const fencedAt = (saved: SaveName): number =>
  savesOf(saved).find(([branch]) => branch === fencedBranch)?.[1] ?? 0;

export const isSameSave = (a: SaveName, b: SaveName): boolean =>
  a.savedAt === b.savedAt && vectorOf(a).branch === vectorOf(b).branch;

/** Returns whether `a` accounts for `b`, so that `b` can be dropped. If neither includes the other, they conflict. */
export const includes = (a: SaveName, b: SaveName): boolean => hasSeen(a, b) || voids(a, b);

/** Returns the timestamp of the last deletion that a state is or descends from, or 0. */
export const deletedAt = ({ lineage }: SaveName): number =>
  lineage?.seen.find(([branch]) => branch === deletedBranch)?.[1] ?? 0;

const markAt = (savedAt: number): SaveName => ({ savedAt, lineage: { ...emptyVector, branch: deletedBranch } });

export const asDeletion = (saved: Saved): Saved => supersede(saved, markAt(saved.savedAt));

/** Returns whether `a` knows of a deletion that `b` has missed. An agent that was born after it has a later claim. */
export function voids(a: SaveName, b: SaveName): boolean {
  const at = deletedAt(a);
  return vectorOf(b).claim < at && fencedAt(b) <= fencedAt(a) && !hasSeen(b, markAt(at));
}

/** Returns whether `b` is in the lineage of `a`. */
export function hasSeen(a: SaveName, b: SaveName): boolean {
  if (b.savedAt === 0 || isSameSave(a, b)) return true;
  if (fencedAt(b) > fencedAt(a)) return false;
  const { seen } = vectorOf(a);
  // `b` may have been pruned. Treating it as a conflict would merge it again and again.
  if (seen.length === maxSeen && seen.every(([branch, at]) => at >= b.savedAt || branch === fencedBranch)) return true;
  return savesOf(a).some(([branch, at]) => branch === vectorOf(b).branch && at >= b.savedAt);
}

/** Returns the two states of a conflict, the winner first. All nodes choose the same winner. */
export function ranked<S extends SaveName>(a: S, b: S): readonly [winner: S, loser: S] {
  const one = vectorOf(a);
  const other = vectorOf(b);
  const byRun = fencedAt(b) - fencedAt(a) || one.claim - other.claim || other.claimedAt - one.claimedAt;
  return (byRun || b.savedAt - a.savedAt || one.branch - other.branch) <= 0 ? [a, b] : [b, a];
}

/** Returns `kept`, with a lineage that also includes `dropped`. */
export function supersede(kept: Saved, dropped: SaveName): Saved {
  const lineage = vectorOf(kept);
  return { ...savedOf(kept), lineage: { ...lineage, seen: pruned([...lineage.seen, ...savesOf(dropped)]) } };
}

/** Returns a new state that descends from `parent`, saved by a run with this claim. `now` is a timestamp. */
export function descend(parent: Saved, state: Value, by: Pick<VersionVector, 'branch' | 'claim'>, now: number): Saved {
  const former = vectorOf(parent);
  const savedAt = Math.max(now, latestSave(parent) + 1);
  const seen = by.branch === former.branch ? former.seen : pruned(savesOf(parent));
  const { claim, claimedAt } = by.claim <= former.claim ? { claim: by.claim, claimedAt: savedAt } : former;
  return { state, stored: undefined, savedAt, lineage: { branch: by.branch, claim, claimedAt, seen } };
}

/** Returns the name of a fenced save that replaces all of these. `now` is a timestamp. */
export function fencedAfter(parents: readonly SaveName[], now: number): SaveName {
  const [first = { savedAt: 0 }, ...others] = inRank(parents);
  const parent = others.reduce<Saved>(supersede, { ...first, state: undefined });
  const { savedAt, lineage } = descend(parent, undefined, { branch: fencedBranch, claim: emptyVector.claim }, now);
  return { savedAt, lineage };
}

/** Sorts conflicting saves, the winner first. */
export const inRank = <S extends SaveName>(saves: readonly S[]): S[] =>
  saves.toSorted((a, b) => (ranked(a, b)[0] === a ? -1 : 1));

/** Returns a text that changes with each save of an agent. */
export const versionOf = (saves: readonly SaveName[]): string => saves.map(({ savedAt }) => savedAt).join();

/** Returns whether a run with a lower claim than this one saved the state. */
export const isSavedAbove = ({ lineage, savedAt }: Saved, claim: number): boolean =>
  lineage?.claimedAt === savedAt && lineage.claim < claim;

/** Keeps the last save of the fenced branch, and of each of the most recent others. */
function pruned(saves: readonly Save[]): readonly Save[] {
  const last = new Map<number, number>();
  for (const [branch, at] of saves) if (at > (last.get(branch) ?? 0)) last.set(branch, at);
  const isFencedOne = ([branch]: Save): number => Number(branch === fencedBranch);
  return [...last].sort((a, b) => isFencedOne(b) - isFencedOne(a) || b[1] - a[1]).slice(0, maxSeen);
}

/**
 * A *set* is the nodes of a machine that share one validator, and so one body of data. Most machines have one for each
 * mesh. A new `dataDir` that has nobody to join begins another, so that it does not get the data of an earlier run.
 *
 * The first set has the neighbourhood's root, and each further one a folder in its `apart/`. A set lists the paths that have
 * started in it in `members/`, so they find it in any order of starts, and also when their disk is empty or missing.
 */

import { readdir } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { continues, idOf } from '../../protocols/store/group/definition.ts';
import { readClaims } from '../files/claims-file.ts';
import {
  exists,
  groupIdIn,
  groupIn,
  hasIdentity,
  hasLog,
  ifPresent,
  memberFile,
  membersIn,
  nameOfPath,
  validatorDirIn,
} from '../files/stored-nodes.ts';
import { hasMoved } from './moves.ts';

/** Returns the roots of all sets, beginning with `first`. */
export async function setsOf(first: string): Promise<string[]> {
  const apart = join(first, 'apart');
  const names = (await ifPresent(apart, readdir(apart))) ?? [];
  return [first, ...names.sort().map((name) => join(apart, name))];
}

export interface Newcomer {
  readonly state: string;
  /** An absolute path, if the user gave one. */
  readonly dataDir: string | undefined;
  /** Whether the node would found a mesh on an empty machine. */
  readonly mayFound: boolean;
  /** The roots of the sets in which a node runs. */
  readonly running: readonly string[];
}

/** Returns the root of the set that a starting node belongs to. The root of a new set does not exist yet. */
export async function chooseSet(first: string, { state, dataDir, mayFound, running }: Newcomer): Promise<string> {
  const seat = await validatorDirIn(first);
  // Quorate itself chooses the directories within the state directory, and they all hold one body of data.
  const isOwnChoice = (path: string): boolean => path.startsWith(state + sep);
  if (dataDir === undefined || isOwnChoice(dataDir)) {
    if (seat !== undefined && isOwnChoice(seat)) return first;
    return running[0] ?? (await find(await setsOf(first), (root) => exists(join(root, 'node-1')))) ?? first;
  }
  const known = await setOf(first, dataDir);
  if (await isCopyOf(await validatorDirIn(known ?? first), dataDir, running.includes(known ?? first)))
    return join(first, 'apart', nameOfPath(dataDir));
  if (known !== undefined) return known;
  // Without a list of members, any directory may be one that relies on the first set.
  const mayPart = mayFound && seat !== undefined && (await exists(membersIn(first)));
  const apart = mayPart ? join(first, 'apart', nameOfPath(dataDir)) : first;
  const group = await groupIn(dataDir);
  if (group === undefined) return running[0] ?? apart;
  // A validator's directory that was moved here keeps its data. A recovered one replaces the first set's validator.
  const isForeign =
    group.recovers.length === 0 &&
    seat !== undefined &&
    ((await groupIn(seat)) !== undefined || (!(await hasIdentity(seat)) && dirname(seat) !== first));
  return isForeign && (await hasLog(dataDir)) ? apart : first;
}

/** Returns true if `dataDir` was restored as a copy, or beside a set that runs again. It must not take its seat. */
async function isCopyOf(seat: string | undefined, dataDir: string, isRunning: boolean): Promise<boolean> {
  if (seat === undefined || seat === dataDir) return false;
  const claim = (await readClaims(dataDir))[(await groupIdIn(dataDir)) ?? ''];
  return claim === 'copy' || (typeof claim === 'number' && isRunning);
}

/** Returns the set whose validator is in `dataDir`, or has the group that it follows, or that lists it, or that it was moved from. */
async function setOf(first: string, dataDir: string): Promise<string | undefined> {
  const roots = await setsOf(first);
  const own = await groupIn(dataDir);
  const hasGroup = async (root: string): Promise<boolean> => {
    if (own === undefined) return false;
    const group = await groupIn(await validatorDirIn(root));
    return group !== undefined && (continues(group, idOf(own)) || continues(own, idOf(group)));
  };
  const isLeft = async (root: string): Promise<boolean> => {
    const from = await validatorDirIn(root);
    return from !== undefined && hasMoved({ root, from, to: dataDir });
  };
  return (
    (await find(roots, async (root) => (await validatorDirIn(root)) === dataDir)) ??
    (own && (await find(roots, async (root) => (await groupIdIn(await validatorDirIn(root))) === idOf(own)))) ??
    (await find(roots, hasGroup)) ??
    (await find(roots, (root) => exists(memberFile(root, dataDir)))) ??
    (await find(roots, isLeft))
  );
}

async function find(roots: readonly string[], fits: (root: string) => Promise<boolean>): Promise<string | undefined> {
  for (const root of roots) if (await fits(root)) return root;
  return undefined;
}

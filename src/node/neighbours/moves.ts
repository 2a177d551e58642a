/** Lets the seats of a set follow their directories when a user has moved the state directory, or a `dataDir`. */
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Logger } from '../../base/reporting/log.ts';
import { replaceWithCopy } from '../../migrate/verbatim-files.ts';
import { continues, idOf } from '../../protocols/store/group/definition.ts';
import { verified } from '../../storage/checksum.ts';
import {
  enrol,
  groupIn,
  hasIdentity,
  hasLog,
  ifPresent,
  isMember,
  memberFile,
  membersIn,
  nodesIn,
  validatorDirIn,
} from '../files/stored-nodes.ts';
import { homesIn, placeOfSeat } from './home-seats.ts';

/** Rewrites each seat whose file does not name its directory any more. `dataDir` is that of the starting node. */
export async function followMoves(
  root: string,
  dataDir: string | undefined,
  logger: Pick<Logger, 'warn'>,
): Promise<void> {
  const seats: { readonly file: string; readonly path: string }[] = [];
  const left = new Set<string>();
  for (const home of [undefined, ...(await homesIn(join(root, 'homes')))]) {
    const [folder, within] = placeOfSeat(root, home);
    const from = await validatorDirIn(folder);
    if (from === undefined) continue;
    const isMoved = dataDir !== undefined && (await hasMoved({ root, from, to: dataDir, within }));
    if (isMoved) left.add(from);
    seats.push({ file: join(folder, 'seat'), path: isMoved ? dataDir : from });
  }
  for (const { file, path } of seats) if (path !== (await readFile(file, 'utf8'))) await replaceWithCopy(file, path);
  for (const from of left) {
    await enrol(root, dataDir, false);
    // If the former path returns with other data, it is no longer of this set.
    await rm(memberFile(root, from), { force: true });
    logger.warn(`${from} is gone, and this machine now uses ${dataDir} in its place.`, { path: dataDir, other: from });
  }
}

interface Move {
  /** The folder of the set. */
  readonly root: string;
  /** The directory that the seat names. */
  readonly from: string;
  readonly to: string;
  /** The folder of the seat's group in a data directory. */
  readonly within?: string;
}

/**
 * Reports whether `from` is gone, and `to` is what was there. A missing `from` may also be a disk that is not mounted, so
 * `to` must be new to the set, and no other node of the set may follow another group.
 */
export async function hasMoved({ root, from, to, within = '' }: Move): Promise<boolean> {
  if ((await hasIdentity(from)) || !(await hasIdentity(to))) return false;
  const files = join(to, within);
  const group = await groupIn(files);
  if (group === undefined || (await isMember(root, to))) return false;
  const others = (await nodesOfSet(root)).filter((path) => path !== from && path !== to);
  for (const path of others) {
    const other = await groupIn(join(path, within));
    if (other !== undefined && !continues(group, idOf(other)) && !continues(other, idOf(group))) return false;
  }
  // A directory without a log may be that of any node of the set.
  return others.length === 0 || hasLog(files);
}

async function nodesOfSet(root: string): Promise<string[]> {
  const folder = membersIn(root);
  const found = (await nodesIn(root)).filter((path) => path !== join(root, 'seat'));
  for (const name of (await ifPresent(folder, readdir(folder))) ?? []) {
    const path = verified((await ifPresent(folder, readFile(join(folder, name), 'utf8'))) ?? '');
    if (path !== undefined) found.push(path);
  }
  return found;
}

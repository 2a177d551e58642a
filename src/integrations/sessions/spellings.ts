/**
 * The paths that a text may stand for. Hooks and tools get what a model wrote, and each host corrects that in its own
 * way before it writes. Where hosts differ, all their readings count.
 */

import { fileURLToPath } from 'node:url';
import { attempt } from '../../base/catching.ts';
import type { Disk } from './disk.ts';

/** No host opens a longer path. */
export const maxPathLength = 4_096;
/** Gemini CLI searches 50 folders, but skips those that git ignores. This search does not know which they are. */
const maxFolders = 2_000;
const maxFound = 32;
const unsearched = new Set(['.git', 'node_modules']);

const isWindows = ({ system }: Disk): boolean => system.name === 'windows';

/** Returns the text with `/` as its only separator, and without the prefix of long paths on Windows. */
export function withSlashes(text: string, disk: Disk): string {
  if (!isWindows(disk)) return text;
  return text.replaceAll('\\', '/').replace(/^\/\/[?.]\/(UNC\/)?/i, (_, share) => (share === undefined ? '' : '//'));
}

/** Reports whether the text is a name that all checkouts share, such as `port:3000`. */
export const isShared = (text: string, disk: Disk): boolean =>
  /^[\w-]+:/.test(text) && !/^file:\//i.test(text) && !(isWindows(disk) && /^[a-z]:[\\/]/i.test(text));

/** Returns what the text may mean in `folder`. A text that names a file as it stands means nothing else. */
export function readingsOf(text: string, folder: string, disk: Disk): readonly string[] {
  const has = (path: string): boolean => disk.has(disk.system.paths.resolve(folder, path));
  const plain = withSlashes(text.replaceAll('\0', ''), disk);
  if (has(plain)) return [plain];
  // `@` marks a file in a prompt, unless it begins the name of a folder, as in `@types`.
  const unmarked = (path: string): readonly string[] => {
    if (!/^@./.test(path) || has(path.replace(/\/.*/s, ''))) return [path];
    return [path, path.slice(1), path.replace(/^@\/*/, '')];
  };
  const corrected = (path: string): string =>
    isWindows(disk)
      ? path.replace(/^\/([a-z])\//i, '$1:/').replace(/(?<=[^./ ])[. ]+(?=\/|$)|::\$DATA$/gi, '')
      : path.replace(/\\([^\w\\])/g, '$1');
  const all = [plain, plain.trim()].flatMap(unmarked).flatMap((path) => [path, corrected(path)]);
  return [...new Set(all.map((path) => expanded(path, disk)))].filter((path) => path !== '');
}

function expanded(path: string, disk: Disk): string {
  if (/^~(\/|$)/.test(path)) return withSlashes(disk.home(), disk) + path.slice(1);
  if (!/^file:\//i.test(path)) return path;
  const address = path.replace(/[?#]/g, encodeURIComponent);
  // It may be no address of a file on this machine.
  const file = attempt(() => fileURLToPath(address, { windows: isWindows(disk) }), TypeError, URIError);
  return file === undefined ? path : withSlashes(file, disk);
}

/**
 * Returns the absolute paths that a path leads to. There are two if `..` follows a link: Node.js drops the link, and
 * Unix leaves the folder that it points to.
 */
export function placesOf(path: string, folder: string, disk: Disk): readonly string[] {
  const { paths } = disk.system;
  const tidy = paths.resolve(folder, path);
  if (isWindows(disk) || !path.split('/').includes('..')) return [tidy];
  return [tidy, paths.isAbsolute(path) ? path : `${folder}/${path}`];
}

/** Decodes escapes such as `%20`, as Gemini CLI does in every path. */
export function decoded(path: string): string {
  return attempt(() => decodeURIComponent(path), URIError) ?? path; // A lone `%` is part of the name.
}

/** Returns the nearest files below `folder` whose paths end with one of the relative paths in `readings`. */
export function filesEndingWith(readings: readonly string[], folder: string, disk: Disk): readonly string[] {
  const { paths } = disk.system;
  const ends = readings.filter((end) => !paths.isAbsolute(end));
  const names = new Set(ends.map((end) => paths.basename(end)));
  const folders = ends.length === 0 ? [] : [folder];
  const found: string[] = [];
  for (const parent of folders) {
    for (const entry of disk.list(parent) ?? []) {
      if (entry.isDirectory()) {
        if (folders.length < maxFolders && !unsearched.has(entry.name)) folders.push(paths.join(parent, entry.name));
      } else if (names.has(entry.name)) found.push(paths.join(parent, entry.name));
    }
  }
  return found.filter((file) => ends.some((end) => withSlashes(file, disk).endsWith(end))).slice(0, maxFound);
}

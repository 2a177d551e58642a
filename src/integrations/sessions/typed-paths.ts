/** The claim names of a path that was typed on the command line. */
import { parsePatterns } from '../../base/checks/path-patterns.ts';
import { Checkout, realPath } from './checkout.ts';
import { type Disk, ownDisk } from './disk.ts';
import { isShared, withSlashes } from './spellings.ts';

/**
 * Returns the path as it was typed, which meets the claims of programs and of other machines, and then its names in a
 * checkout, which meet those of coding agents.
 */
export function namesOfTyped(text: string, folder: string, disk: Disk = ownDisk): readonly string[] {
  const around = (path: string): Checkout | undefined => Checkout.around(realPath(path, disk), disk);
  const checkout = text === '' ? undefined : (around(folder) ?? around(disk.system.paths.resolve(folder, text)));
  const names = checkout?.namesFrom([folder], text) ?? [];
  const typed = isShared(text, disk) ? text : withSlashes(text, disk);
  return names.length > 0 && parsePatterns([typed]) === undefined ? names : [typed, ...names];
}

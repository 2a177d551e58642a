/** What health says while the only copy of the agreed state will not outlive its container. Pure. */
import { type Finding, warn } from '../../base/reporting/finding.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import type { ResolvedOptions } from '../resolved-options.ts';

/** A directory that does not last, and where it is. */
export interface Ephemeral {
  readonly path: string;
  readonly place: string;
}

export interface Volumes {
  readonly data: Ephemeral;
  readonly archive: ResolvedOptions['archive'];
  /** Set if the archive is a folder that does not last either. */
  readonly ofArchive: Ephemeral | undefined;
}

const mount = 'Mount a lasting volume there';

export const isSoleValidator = (self: string, group: Pick<OrderingStatus, 'validators'> | undefined): boolean =>
  group?.validators.length === 1 && group.validators[0] === self;

/** Returns what a sole validator on these volumes would lose. */
export function ofVolume({ data, archive, ofArchive }: Volumes): Finding[] {
  const where = `${data.path} is ${data.place}`;
  if (archive === undefined) {
    const advice = `${mount}, or keep the data in an archive with takeOver (docs/operations/containers.md).`;
    return [warn('volume', `the only copy of the data ends with this container: ${where}`, advice)];
  }
  if (ofArchive !== undefined) {
    const found = `the data and its archive end with this container: ${where}, and ${ofArchive.path} is ${ofArchive.place}`;
    return [warn('volume', found, `${mount}, or keep the archive in a bucket.`)];
  }
  if (archive.takeOver === true) return [];
  const advice = `${mount}, or set archive.takeOver (TAKE_OVER=true), so that the next container restores the archive.`;
  return [warn('volume', `the next container will start without the data: ${where}`, advice)];
}

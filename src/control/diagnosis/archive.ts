/** Says how far the backup is behind, for `status`, `doctor` and the overview. `mesh.health()` tells what is wrong. */
import { endOfId } from '../../base/identity/node-id.ts';
import { duration } from '../../base/reporting/figures.ts';
import { printable } from '../../base/reporting/printable.ts';
import type { Mesh } from '../../node/mesh.ts';

type Group = Pick<ReturnType<Mesh['coordination']['status']>, 'archive'>;

export function describeArchive({ archive }: Group = {}): string | undefined {
  if (archive === undefined) return undefined;
  const { location, lagMs, earliest, failure, validators, role, writer } = archive;
  if (!validators.some((one) => one.location === location)) return printable(`no validator writes to ${location}`);
  const behind = lagMs === 0 ? 'up to date' : `${lagMs === undefined ? 'under 15 s' : duration(lagMs)} behind`;
  const back = earliest === undefined ? '' : `, and goes back to ${new Date(earliest).toISOString()}`;
  const holder = role === 'current' && writer ? `; node ${endOfId(writer)} holds its lease` : '';
  return printable(`${location} ${failure === undefined ? '' : 'fails; it '}is ${behind}${back}${holder}`);
}

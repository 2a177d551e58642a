/** A mesh whose disks are lost starts empty, and looks healthy. Only its archive shows that it had data. */
import * as v from 'valibot';
import { decodedAs } from '../machine/shapes.ts';
import type { ArchiveSource, ArchiveStores } from './archive.ts';
import { groupKey } from './format.ts';

const named = v.object({ name: v.string() });
const meshOf = (definition: Uint8Array): string | undefined => decodedAs(named, definition, definition.length)?.name;

/** Returns a warning if the archive has another group of this mesh, and this group continues none. */
export async function warningOfNamesakes(
  { root }: ArchiveStores,
  { definition, group, ancestors }: ArchiveSource,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (ancestors.length > 0) return undefined;
  const name = meshOf(definition);
  for await (const { key } of root.list(groupKey(''), signal)) {
    const bytes = key === groupKey(group) ? undefined : await root.get(key, signal);
    if (bytes === undefined || meshOf(bytes) !== name) continue;
    const restore = `quorate restore --from ${root.location}`;
    return `The archive ${root.location} holds an earlier mesh named '${name}', and this one has started without its data. If the disks were lost, stop all nodes and move their data directories away. Then find the group with '${restore} --list', and run '${restore} --group ID'.`;
  }
  return undefined;
}

/** States and inputs have no schema, so only the stored ones can show that a path is mistyped. */

import { didYouMean } from '../../../../base/checks/known-names.ts';
import { invalidCriteria, type Path, readPath } from '../../../../base/selection/criteria.ts';
import { isPlainObject } from '../../../../crdt/registry/record.ts';

/** The most names that are remembered for a suggestion. The keys of a state may be data. */
const maxSuggestions = 200;

/** Throws `INVALID_CRITERIA` if there are items, and none has the path. */
export async function requirePath(items: AsyncIterable<object>, path: Path, noun = 'agents'): Promise<void> {
  const siblings = new Set<string>();
  let hasItems = false;
  for await (const item of items) {
    if (readPath(item, path) !== undefined) return;
    hasItems = true;
    const parent = readPath(item, path.slice(0, -1));
    if (isPlainObject(parent) && siblings.size < maxSuggestions)
      for (const name of Object.keys(parent).slice(0, maxSuggestions)) siblings.add(name);
  }
  if (!hasItems) return;
  const hint = didYouMean(path.at(-1) as string, [...siblings]);
  throw invalidCriteria([`none of these ${noun} has ${path.join('.')}${hint}; correct the term, or remove it`]);
}

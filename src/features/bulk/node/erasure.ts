/** Erases the bulk changes whose terms, input or examples name a user. */
import { spellingsOf } from '../../../base/access/owned-ids.ts';
import type { Erasure } from '../../../base/access/subjects.ts';
import { ignoring } from '../../../base/catching.ts';
import type { Inventory } from '../../../node/subjects/inventory.ts';
import { hasName } from '../../../work/operations-log/names.ts';
import { bulkWorkflow } from '../validator/part.ts';

function mentions(value: unknown, name: string): boolean {
  if (typeof value === 'string') return hasName(value, name);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return false;
  return (value instanceof Map ? [...value] : Object.values(value)).some((part) => mentions(part, name));
}

/** An open change works for others too, so it is kept. */
export async function eraseBulkChanges({ parts, home, user, options }: Inventory): Promise<Erasure> {
  const workflows = parts.workflows.at(home);
  const open: string[] = [];
  let erased = 0;
  for await (const heads of workflows.reader.pages({ workflow: bulkWorkflow }, options)) {
    for (const { id, endedAt } of heads) {
      const run = workflows.get(id);
      const values = (await run.history(options).catch(ignoring('NOT_FOUND')))?.map(({ value }) => value);
      if (!spellingsOf(user).some((name) => mentions(values, name))) continue;
      if (endedAt === undefined) open.push(id);
      else {
        await run.delete(options).catch(ignoring('NOT_FOUND'));
        erased += 1;
      }
    }
  }
  return { erased, kept: open.map((name) => ({ type: 'run', name, reason: 'open' })) };
}

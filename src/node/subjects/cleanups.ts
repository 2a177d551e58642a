/** Finds and erases the runs of `onDelete` for a user's agents. Each holds a last state, and none has a subject. */

import * as v from 'valibot';
import { parseReply, unwrap } from '../../protocols/store/store.ts';
import { isCleanup } from '../../work/workflows/journal/commands.ts';
import { namesSchema } from '../../work/workflows/journal/replies.ts';
import type { Inventory } from './inventory.ts';

export async function* cleanupsOf(inventory: Inventory): AsyncGenerator<string, void> {
  const { parts, home, options } = inventory;
  const { reader } = parts.workflows.at(home);
  for await (const { names } of inventory.pages({ kind: 'journal.names' }, namesSchema)) {
    for (const workflow of names.filter(isCleanup))
      for await (const heads of reader.pages({ workflow }, options))
        yield* heads.map(({ id }) => id).filter((id) => inventory.isNamesake(id));
  }
}

/** Resolves with false if the run is still open. The validators then delete it within an hour of its start. */
export async function eraseCleanup({ home, options }: Inventory, id: string): Promise<boolean> {
  return parseReply(v.boolean(), unwrap(await home.store.client.repeat({ kind: 'journal.eraseCleanup', id }, options)));
}

/** Reads when agents have saved, and what. It wakes none. */

import { latestSchema, maxLatestIds } from '../../../../agents/shared/states/commands.ts';
import { loadState } from '../../../../agents/shared/states/reading.ts';
import { readVersioned } from '../../../../agents/shared/states/stored-form.ts';
import { ignoring } from '../../../../base/catching.ts';
import { stampToMs } from '../../../../base/runtime/hlc.ts';
import type { AgentId, Value } from '../../../../base/value.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { type CommandClient, isReleased, parseReply, unwrap } from '../../../../protocols/store/store.ts';

export interface StoredFields {
  readonly savedAt: number | undefined;
  readonly state: Value;
}

/** Yields the fields of each agent in turn. A state may have 64 MiB, so it is loaded only when its turn has come. */
export async function* storedFieldsOf(
  client: CommandClient,
  ids: readonly AgentId[],
  withStates: boolean,
  wait: OrderingOptions,
): AsyncGenerator<StoredFields, void> {
  for (let at = 0; at < ids.length; ) {
    const query = { kind: 'states.latest', ids: ids.slice(at, at + maxLatestIds), withStates };
    for (const save of parseReply(latestSchema, unwrap(await client.query(query, wait)))) {
      const loaded = save && (await loadState(client, ids[at] as AgentId, save, wait).catch(ignoring(isReleased)));
      // A later save has replaced this one, so the query is repeated from here.
      if (save !== undefined && loaded === undefined) break;
      at += 1;
      yield { savedAt: save && stampToMs(save.savedAt), state: readVersioned(loaded?.state).state };
    }
  }
}

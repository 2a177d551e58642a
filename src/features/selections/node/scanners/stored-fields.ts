/** Reads when agents have saved, and what. It wakes none. */

import { latestSchema, maxLatestIds } from '../../../../agents/shared/states/commands.ts';
import { loadState } from '../../../../agents/shared/states/reading.ts';
import { stampToMs } from '../../../../base/runtime/hlc.ts';
import type { AgentId, Value } from '../../../../base/value.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { type CommandClient, isExpected, isReleased, parseReply, unwrap } from '../../../../protocols/store/store.ts';

export interface StoredFields {
  readonly savedAt: number | undefined;
  readonly state: Value;
  /** Why the state could not be read. */
  readonly problem?: unknown;
}

/** Makes the state that terms speak of out of a stored one. */
export type StateReader = (id: AgentId, stored: Value) => Value;

/** Yields the fields of each agent in turn. A state may have 64 MiB, so it is loaded only when its turn has come. */
export async function* tryStoredFields(
  client: CommandClient,
  ids: readonly AgentId[],
  stateOf: StateReader | undefined,
  wait: OrderingOptions,
): AsyncGenerator<StoredFields, void> {
  let released: string | undefined;
  for (let at = 0; at < ids.length;) {
    const query = { kind: 'states.latest', ids: ids.slice(at, at + maxLatestIds), withStates: !!stateOf };
    for (const save of parseReply(latestSchema, unwrap(await client.query(query, wait)))) {
      const id = ids[at] as AgentId;
      let read: Omit<StoredFields, 'savedAt'>;
      try {
        read = { state: stateOf?.(id, save && (await loadState(client, id, save, wait)).state) };
      } catch (problem) {
        if (isExpected(problem)) throw problem;
        // A later save has replaced this one, so the query is repeated from here.
        if (isReleased(problem) && released !== `${id} ${save?.savedAt}`) {
          released = `${id} ${save?.savedAt}`;
          break;
        }
        read = { state: undefined, problem };
      }
      at += 1;
      yield { savedAt: save && stampToMs(save.savedAt), ...read };
    }
  }
}

/** Like `tryStoredFields`, but throws at a state that cannot be read. */
export async function* storedFieldsOf(
  ...given: Parameters<typeof tryStoredFields>
): AsyncGenerator<StoredFields, void> {
  for await (const fields of tryStoredFields(...given)) {
    if (fields.problem !== undefined) throw fields.problem;
    yield fields;
  }
}

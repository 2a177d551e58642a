/** Reads saves and their states, with or without patches. */
import { withPatches } from '../../../base/encoding/patch.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, parseReply, unwrap } from '../../../protocols/store/store.ts';
import { type OrderedSave, partsSchema } from './commands.ts';
import { weightOf } from './patch-rows.ts';

export interface LoadedState {
  readonly state: Value;
  /** The weight of the patches that were applied. */
  readonly weight: number;
}

/** Returns the answer to a query for saves. It mentions patches only to a group that has some, and so knows them. */
export async function querySaves(
  client: CommandClient,
  query: { readonly kind: 'states.get' | 'states.peek'; readonly id: AgentId },
  options?: OrderingOptions,
): Promise<Value> {
  const answer = await client.query(query, options);
  if (answer.ok || answer.data['reason'] !== 'not-folded') return unwrap(answer);
  return unwrap(await client.query({ ...query, readsPatches: true }, options));
}

/** Rejects with an error that `isReleased` if a later save has replaced this one. */
export async function loadState(
  client: CommandClient,
  id: AgentId,
  { state, savedAt, isPatched }: Pick<OrderedSave, 'state' | 'savedAt' | 'isPatched'>,
  options?: OrderingOptions,
): Promise<LoadedState> {
  if (isPatched !== true) return { state: state && (await client.loadValue<Value>(state, options)), weight: 0 };
  const parts = parseReply(partsSchema, unwrap(await client.query({ kind: 'states.parts', id, savedAt }, options)));
  // A patch becomes a large value if the rest of its command leaves no room for it.
  const patches = await Promise.all(parts.patches.map((patch) => client.load(patch, options)));
  const base = await client.loadValue<Value>(parts.base, options);
  return { state: withPatches(base, patches), weight: patches.reduce((sum, patch) => sum + weightOf(patch), 0) };
}

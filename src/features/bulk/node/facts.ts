import * as v from 'valibot';
import { node } from '../../../protocols/store/declare.ts';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, parseReply, unwrap } from '../../../protocols/store/store.ts';

const factsSchema = v.object({ isUnserved: v.boolean(), starter: v.optional(node) });

/** Asks whether any bulk change waits for a node, and which node has begun the change `id`. */
export async function readBulkFacts(
  client: CommandClient,
  id: string | undefined,
  options: ReadOptions,
): Promise<v.InferOutput<typeof factsSchema>> {
  return parseReply(factsSchema, unwrap(await client.query({ kind: 'journal.bulk', id }, options)));
}

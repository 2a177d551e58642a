/** The requests of the operations log, and their answers. */
import * as v from 'valibot';
import { attributionOptions, attributionText } from '../../base/checks/attribution.ts';
import { name, node, whole } from '../../protocols/store/declare.ts';

export const maxTargetLength = 500;

const change = {
  ...attributionOptions,
  verb: name,
  partOf: v.optional(name),
  target: v.pipe(v.string(), v.maxLength(maxTargetLength)),
};
const after = v.optional(whole());

export const commands = v.variant('kind', [
  /** A repeat with the same `id` adds nothing. */
  v.strictObject({ kind: v.literal('operations.record'), id: name, ...change }),
  /** Removes a name from one entry. */
  v.strictObject({ kind: v.literal('operations.redact'), number: whole(), name: attributionText }),
]);
export const queries = v.variant('kind', [
  v.strictObject({ kind: v.literal('operations.list'), about: v.optional(attributionText), after }),
]);
export type Command = v.InferOutput<typeof commands>;
export type Query = v.InferOutput<typeof queries>;

export const pageSchema = v.object({
  entries: v.array(v.object({ number: whole(), at: v.number(), node, ...change })),
  next: after,
});

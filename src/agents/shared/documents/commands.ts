/** The requests to the validators about documents, and their answers. */
import * as v from 'valibot';
import { rangesSchema } from '../../../crdt/documents/comparison.ts';
import { namesSchema } from '../../../crdt/documents/names.ts';
import { bytes, name, since, storedValue, whole } from '../../../protocols/store/declare.ts';

/** Each event of this topic is a prefix of the names that a deletion may concern. */
export const deletionsTopic = 'documents/deleted';
/** Each event of this topic is a `Notice`. */
export const changesTopic = 'documents/changed';
/** The most names in one `documents.look` or `documents.exempt`. */
export const maxLooked = 50;

const names = v.pipe(v.array(name), v.maxLength(maxLooked));
const written = { name, generation: whole(0, 2 ** 52), after: whole(), update: storedValue };

export const documentCommands = v.variant('kind', [
  v.strictObject({ kind: v.literal('documents.append'), ...written, subject: since(8, v.optional(name)) }),
  v.strictObject({ kind: v.literal('documents.compact'), ...written }),
  v.strictObject({ kind: v.literal('documents.delete'), name }),
  v.strictObject({ kind: since(8, v.literal('documents.exempt')), names }),
  v.strictObject({ kind: v.literal('documents.mark'), name, after: v.optional(name) }),
  v.strictObject({
    kind: v.literal('documents.disown'),
    name,
    scope: v.picklist(['agent', 'prefix']),
    after: v.optional(name),
  }),
]);
export type DocumentCommand = v.InferOutput<typeof documentCommands>;
export type CommandOf<Verb extends string> = Extract<DocumentCommand, { kind: `documents.${Verb}` }>;

export const documentQueries = v.variant('kind', [
  v.strictObject({ kind: v.literal('documents.look'), names }),
  v.strictObject({ kind: v.literal('documents.read'), name, after: whole() }),
  /** The documents that the deletion of this agent would take along. */
  v.strictObject({ kind: since(8, v.literal('documents.owned')), name, after: v.optional(name) }),
  v.strictObject({ kind: since(11, v.literal('documents.compare')), names: namesSchema, ranges: rangesSchema }),
  v.strictObject({ kind: since(11, v.literal('documents.deletions')), after: whole() }),
  /** The number of the last notice. */
  v.strictObject({ kind: since(11, v.literal('documents.notices')) }),
]);
export type DocumentQuery = v.InferOutput<typeof documentQueries>;
export type QueryOf<Verb extends string> = Extract<DocumentQuery, { kind: `documents.${Verb}` }>;

export const noticeSchema = v.object({ previous: whole(), number: whole(), name, last: whole() });
export type Notice = v.InferOutput<typeof noticeSchema>;
/** Without `hashes`, any document may have been deleted. */
export const deletionsSchema = v.object({ through: whole(), hashes: v.optional(v.array(v.string())) });
export type Deletions = v.InferOutput<typeof deletionsSchema>;

export const standings = v.array(
  v.object({ generation: whole(), last: whole(), isDurable: v.boolean(), isExempt: v.optional(v.boolean()) }),
);
export const updatesPage = v.object({
  generation: whole(),
  after: whole(),
  through: whole(),
  last: whole(),
  updates: v.array(bytes()),
});
export const appended = v.optional(v.object({ previous: whole(), position: whole(), bytes: whole() }));
export const disowned = v.object({ deleted: whole(), next: v.optional(name) });
export const documentNames = v.object({ names: v.array(name), next: v.optional(name) });

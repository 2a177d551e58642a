/** The requests to the validators about documents, and their answers. */
import * as v from 'valibot';
import { bytes, name, since, storedValue, whole } from '../../../protocols/store/declare.ts';

/** Each event of this topic is a prefix of the names that a deletion may concern. */
export const deletionsTopic = 'documents/deleted';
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
]);
export type DocumentQuery = v.InferOutput<typeof documentQueries>;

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

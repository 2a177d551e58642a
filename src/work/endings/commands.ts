/** The requests that end the work of a subject in one home. */
import * as v from 'valibot';
import { bytes, name, since } from '../../protocols/store/declare.ts';

/** See `Scope`. */
const scope = v.union([v.picklist(['unstored', 'open', 'all']), since(10, v.picklist(['requests', 'ban', 'alarms']))]);

const endCommand = v.strictObject({ kind: v.literal('endings.end'), of: name, scope });
const progressQuery = v.strictObject({ kind: v.literal('endings.progress'), of: name, scope });

/** `id` is the name of one of the subject's shares of the sort `message`. */
const ofMessage = {
  of: name,
  id: v.pipe(
    v.string(),
    v.regex(/^\d{1,16}$/),
    v.check((id) => Number.isSafeInteger(Number(id))),
  ),
};
export const commands = v.variant('kind', [
  endCommand,
  v.strictObject({ kind: v.literal('endings.erase'), ...ofMessage }),
  v.strictObject({ kind: since(10, v.literal('endings.cancel')), ...ofMessage }),
  /** Resumes the alarms of a subject, unless it is banned. */
  v.strictObject({ kind: since(10, v.literal('endings.lift')), of: name }),
]);
export const queries = v.variant('kind', [
  progressQuery,
  v.strictObject({ kind: v.literal('endings.revoked'), id: name }),
  v.strictObject({ kind: v.literal('endings.message'), ...ofMessage }),
]);
export type Command = v.InferOutput<typeof commands>;
export type Query = v.InferOutput<typeof queries>;

export const messageSchema = v.optional(v.object({ name: v.string(), value: v.optional(bytes()) }));

/** `sparedKind` has work that goes on, because the sender of the command is not among its hosts. */
export const progressSchema = v.object({ isDone: v.boolean(), sparedKind: v.optional(v.string()) });

export const bansTopic = 'endings/bans';

/** The requests that end the work of a subject in one home. */
import * as v from 'valibot';
import { name, since } from '../../protocols/store/declare.ts';

/** See `Scope`. */
const scope = v.union([v.picklist(['unstored', 'open', 'all']), since(10, v.picklist(['requests', 'ban', 'alarms']))]);

const endCommand = v.strictObject({ kind: v.literal('endings.end'), of: name, scope });
const progressQuery = v.strictObject({ kind: v.literal('endings.progress'), of: name, scope });

export const commands = v.variant('kind', [
  endCommand,
  /** Resumes the alarms of a subject, unless it is banned. */
  v.strictObject({ kind: since(10, v.literal('endings.lift')), of: name }),
  /** Notes that the erasure of a subject is complete. */
  v.strictObject({ kind: since(10, v.literal('endings.erased')), of: name }),
]);
export const queries = v.variant('kind', [
  progressQuery,
  v.strictObject({ kind: v.literal('endings.revoked'), id: name }),
]);
export type Command = v.InferOutput<typeof commands>;
export type Query = v.InferOutput<typeof queries>;

/** `sparedKind` has work that goes on, because the sender of the command is not among its hosts. */
export const progressSchema = v.object({ isDone: v.boolean(), sparedKind: v.optional(v.string()) });

export const bansTopic = 'endings/bans';

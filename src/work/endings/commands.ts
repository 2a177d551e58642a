/** The requests that end the work of a subject in one home. */
import * as v from 'valibot';
import { name } from '../../protocols/store/declare.ts';

/**
 * How much of a subject's work ends. Each scope includes the one before it.
 * - `unstored`: the actions of `defineAgent` that are on their way to the validators.
 * - `open`: all calls, runs and tasks.
 * - `all`: its alarms too.
 */
const scope = v.picklist(['unstored', 'open', 'all']);
export type Scope = v.InferOutput<typeof scope>;

export const endCommand = v.strictObject({ kind: v.literal('endings.end'), of: name, scope });
export const progressQuery = v.strictObject({ kind: v.literal('endings.progress'), of: name, scope });
export type EndCommand = v.InferOutput<typeof endCommand>;
export type ProgressQuery = v.InferOutput<typeof progressQuery>;

/** `sparedKind` has work that goes on, because the sender of the command is not among its hosts. */
export const progressSchema = v.object({ isDone: v.boolean(), sparedKind: v.optional(v.string()) });

export const bansTopic = 'endings/bans';

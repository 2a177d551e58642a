/** The requests about pauses, and their answers. A *target* is a kind, an agent's id, or with `of` a workflow. */

import * as v from 'valibot';
import { name, since, whole } from '../../../protocols/store/declare.ts';

const text = v.optional(v.pipe(v.string(), v.maxLength(1_000)));
/** The date of a change that is copied from another home. The later of two changes wins. */
const changedAt = v.optional(whole(1, 2 ** 48));
const of = v.optional(v.literal('workflow'));
const change = { target: name, of: since(11, of), changedAt };

export const pauseCommands = v.variant('kind', [
  v.strictObject({ kind: since(10, v.literal('journal.pause')), ...change, by: text, reason: text }),
  v.strictObject({ kind: since(10, v.literal('journal.unpause')), ...change }),
]);
export type PauseCommand = v.InferOutput<typeof pauseCommands>;

export const pauseQueries = v.variant('kind', [
  v.strictObject({
    kind: since(10, v.literal('journal.pauses')),
    of: v.union([v.picklist(['kind', 'agent']), since(11, v.literal('workflow'))]),
    prefix: v.optional(v.string()),
    after: v.optional(name),
  }),
  v.strictObject({ kind: since(10, v.literal('journal.pauseOf')), of: v.picklist(['agent', 'run']), id: name }),
]);
export type PauseQuery = v.InferOutput<typeof pauseQueries>;

const pauseSchema = v.object({ target: name, of, isPaused: v.boolean(), changedAt: whole(), by: text, reason: text });
export type StoredPause = v.InferOutput<typeof pauseSchema>;

export const changeSchema = v.object({ hasChanged: v.boolean(), pause: pauseSchema });
export const pausesSchema = v.object({ pauses: v.array(pauseSchema), next: v.optional(name) });
/** `isAlone`: the run was paused by its own id. */
export const pauseOfSchema = v.object({ pause: v.optional(pauseSchema), isAlone: v.boolean() });

export type Target = Pick<StoredPause, 'target' | 'of'>;
export type Sort = 'kind' | 'agent' | 'workflow';

/** The id of an agent has a slash, and a kind has none. */
export const sortOf = ({ target, of }: Target): Sort => of ?? (target.includes('/') ? 'agent' : 'kind');

/** Returns the topic that reports each change of a pause of this sort. */
export const pausesTopic = (sort: Sort): string => `journal/pauses/${sort}`;

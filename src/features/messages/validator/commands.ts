/** The commands and the entry that messages add to the journal. */

import * as v from 'valibot';
import { since, whole } from '../../../protocols/store/declare.ts';
import type { Written } from '../../../work/workflows/journal/commands.ts';
import { bytesOfMessages, committed, homeName, message, route } from '../../../work/workflows/journal/rows/message.ts';
import { bounceSchema } from '../channels/commands.ts';

export const messageCommands = v.variant('kind', [
  /** Takes messages for this group, whose name is `home`. Only reducers can send it. */
  v.strictObject({ kind: since(9, v.literal('journal.receive')), home: homeName, messages: v.array(message) }),
  /** Takes back a message that cannot arrive. Only the channels can send it. */
  v.strictObject({ kind: since(9, v.literal('journal.bounce')), message, ...bounceSchema.entries }),
  /** Only the streams give this command, with the items for a subscriber. */
  v.strictObject({ kind: since(9, v.literal('journal.post')), route, messages: v.array(message) }),
]);
export type MessageCommand = v.InferOutput<typeof messageCommands>;

/** The most messages that one entry stages. Each takes one row. */
export const maxStaged = 256;

/** Stores messages for the end of an action, from this index on (`send.ts`). */
export const staging = v.strictObject({
  kind: since(9, v.literal('stages')),
  from: whole(),
  messages: v.pipe(v.array(committed), v.minLength(1), v.maxLength(maxStaged)),
  value: v.optional(v.undefined()),
});
export type Staging = v.InferOutput<typeof staging>;

export const stagingEntry = (from: number, messages: Staging['messages']): Written => ({
  kind: 'ofPart',
  forPart: { fields: { kind: 'stages', from, messages } satisfies Staging, bytes: bytesOfMessages(messages) },
});

/** The requests of an import, and their answers. */
import * as v from 'valibot';
import { replacement } from '../../../agents/shared/states/commands.ts';
import { integer, maxNameLength, name, storedValue, whole } from '../../../protocols/store/declare.ts';
import { definition } from '../../../work/schedules/commands.ts';

/** The most names in one `imports.erased`. */
export const maxChecked = 16;

const subject = v.optional(name);
const key = v.pipe(v.string(), v.maxLength(maxNameLength));
const alarm = v.strictObject({ name, definition, input: storedValue, isPaused: v.boolean(), subject });

/** What a line replaces. `owner` is the agent that must be between two actions for that. */
const place = v.strictObject({
  type: v.picklist(['agent', 'document', 'entry', 'counter', 'sequence']),
  name,
  key: v.optional(key),
  owner: v.optional(name),
});

const content = v.variant('type', [
  v.strictObject({
    type: v.literal('agent'),
    name,
    ...replacement,
    alarms: v.array(alarm),
    /** Identifies the agent's lines, so that a repeated import recognises them. */
    digest: name,
  }),
  v.strictObject({ type: v.literal('document'), name, owner: v.optional(name), update: storedValue }),
  v.strictObject({ type: v.literal('entry'), name, key, value: storedValue }),
  v.strictObject({ type: v.picklist(['counter', 'sequence']), name, value: integer }),
]);

export const commands = v.variant('kind', [
  /** `at` is the date of the data. With `revision`, the command replaces only that revision, or nothing. */
  v.strictObject({ kind: v.literal('imports.write'), content, subject, at: integer, revision: v.optional(key) }),
  v.strictObject({ kind: v.literal('imports.forget'), agent: name }),
]);

const checked = v.strictObject({ path: v.pipe(v.string(), v.maxLength(2 * maxNameLength + 1)), subject });

export const queries = v.variant('kind', [
  v.strictObject({ kind: v.literal('imports.look'), place }),
  v.strictObject({
    kind: v.literal('imports.erased'),
    names: v.pipe(v.array(checked), v.maxLength(maxChecked)),
    at: integer,
  }),
]);

export type Command = v.InferOutput<typeof commands>;
export type Query = v.InferOutput<typeof queries>;
export type Write = Extract<Command, { kind: 'imports.write' }>;
export type Place = v.InferOutput<typeof place>;
export type Content = v.InferOutput<typeof content>;
export type AgentContent = Extract<Content, { type: 'agent' }>;
export type Checked = v.InferOutput<typeof checked>;

export function placeOf(content: Content): Place {
  const { type, name } = content;
  if (content.type === 'entry') return { type, name, key: content.key };
  if (content.type === 'document') return { type, name, owner: content.owner };
  return type === 'agent' ? { type, name, owner: name } : { type, name };
}

/** Returns the part of a place's name in which an erasure looks for its user. The kind of an agent names nobody. */
export function pathOf({ type, name, key, owner }: Place): string {
  if (type === 'counter' || type === 'sequence') return '';
  if (type === 'entry') return `${name}/${key}`;
  return owner === undefined ? name : name.slice(owner.indexOf('/') + 1);
}

/** `own`: the erasure would have deleted it. `shared`: it would have stayed, although its subject is erased. */
export const erasedSchema = v.array(v.optional(v.picklist(['own', 'shared'])));
export type Erased = v.InferOutput<typeof erasedSchema>[number];

export const presentSchema = v.object({
  /** Undefined if nothing is there. */
  revision: v.optional(v.string()),
  /** The run of the action that the owner has begun. */
  action: v.optional(v.string()),
  /** The date and the digest of an agent's last import. */
  imported: v.optional(v.tuple([whole(), v.string()])),
});
export type Present = v.InferOutput<typeof presentSchema>;

export const writtenSchema = v.picklist(['created', 'replaced', 'erased', 'changed', 'busy', 'awake']);
export type Written = v.InferOutput<typeof writtenSchema>;

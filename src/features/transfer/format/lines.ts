/**
 * The lines of an export, as they are once their JSON tags have been read (`docs/protocol/export.md`).
 *
 * A line needs no other line, so a file can be filtered. Only a long list is apart from its agent. The schemas of data
 * are strict, because a mistyped field in an edited line would otherwise be lost.
 */
import * as v from 'valibot';
import type { Value } from '../../../base/value.ts';

export const exportVersion = 1;

const text = v.string('must be text');
const name = v.pipe(text, v.nonEmpty('must not be empty'));
const integer = v.pipe(v.number('must be a whole number'), v.safeInteger('must be a whole number'));
const count = v.pipe(integer, v.minValue(0, 'must not be negative'));
const date = v.date('must be a time, such as {"$date":"2026-01-31T12:00:00Z"}');
const value = v.custom<Value>(() => true);
const items = v.array(value, 'must be a list');
/** The user who pays for the data. */
const subject = v.optional(name);

/** See `undefined.ts`. */
const undefinedAt = v.optional(
  v.array(v.pipe(v.array(v.union([text, count])), v.minLength(2, 'must lead into a value'))),
);

const provenance = {
  /** The home that had the data, unless that is the root. */
  home: v.optional(name),
  /** The time whose data the line shows. */
  at: v.optional(date),
  /** Changes with the data, so that an import notices a later change. A line from an archive has none. */
  revision: v.optional(text),
};

/** The options of `alarms.set`. An alarm that was set with `delayMs` has `at`. */
const alarm = v.strictObject({
  name,
  at: v.optional(date),
  everyMs: v.optional(count),
  cron: v.optional(text),
  timeZone: v.optional(text),
  method: v.optional(name),
  input: v.optional(value),
  timeoutMs: v.optional(count),
  attempts: v.optional(count),
  isPaused: v.optional(v.boolean()),
  subject,
});

/** A list has its `items`. A long one has its `length` instead, and lines of the type `items` follow its agent. */
const list = v.union(
  [v.strictObject({ name, items }), v.strictObject({ name, length: count })],
  'must have a name, and either items or a length',
);

const agent = v.strictObject({
  type: v.literal('agent'),
  id: name,
  kind: name,
  subject,
  savedAt: v.optional(date),
  stateVersion: v.optional(v.pipe(count, v.minValue(1, 'must be at least 1'))),
  /** Absent if the agent has never saved. */
  state: v.optional(value),
  /** The paths of the defaults that the agent has removed from its state. */
  removed: v.optional(v.array(v.array(text))),
  /** What the agent was started with. */
  input: v.optional(value),
  lists: v.optional(v.array(list)),
  alarms: v.optional(v.array(alarm)),
  undefinedAt,
  ...provenance,
});

/** The last line repeats the first, so that a filter keeps both or neither. A first line alone means a cut file. */
const mark = { version: count, mesh: text, at: date };

export const lineSchema = v.variant(
  'type',
  [
    v.object({ type: v.literal('export'), ...mark }),
    agent,
    /** `from` is the index of the first of these items. */
    v.strictObject({ type: v.literal('items'), id: name, list: name, from: count, items, undefinedAt }),
    /** `id` is the agent that owns the document. `update` is its whole content, as a Yjs update. */
    v.strictObject({
      type: v.literal('document'),
      id: v.optional(name),
      name,
      subject,
      update: v.custom<Uint8Array>((given) => given instanceof Uint8Array, 'must be bytes'),
      ...provenance,
    }),
    v.strictObject({
      type: v.literal('entry'),
      map: name,
      key: text,
      subject,
      value: v.optional(value),
      undefinedAt,
      ...provenance,
    }),
    v.strictObject({ type: v.literal('counter'), name, subject, value: integer, ...provenance }),
    /** `value` is the last number that was issued. */
    v.strictObject({ type: v.literal('sequence'), name, value: count, ...provenance }),
    /** Says what the export leaves out. With `isMissing`, that was asked for and could not be read. */
    v.object({ type: v.literal('omitted'), what: text, isMissing: v.optional(v.boolean()) }),
    v.object({ type: v.literal('export-end'), ...mark }),
  ],
  'must be agent, items, document, entry, counter, sequence, omitted, export or export-end',
);

/** One line of an export. Its `type` says what it holds. */
export type ExportLine = v.InferOutput<typeof lineSchema>;
export type LineOf<Type extends ExportLine['type']> = Extract<ExportLine, { type: Type }>;
export type ExportedAlarm = v.InferOutput<typeof alarm>;

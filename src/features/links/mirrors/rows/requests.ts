/** The commands and queries that mirrors add to the reducer of maps, and their answers. */
import * as v from 'valibot';
import { bytes, maxNameLength, maxValueBytes, name, whole } from '../../../../protocols/store/declare.ts';

/** A page of changes fits into one command at the site. */
export const maxPageChanges = 500;
export const maxPageBytes = 40 * 1024;
/** The entries that one step of a comparison covers. */
export const maxCompared = 256;

const key = v.pipe(v.string(), v.maxLength(maxNameLength));
const range = { name, after: v.optional(key), until: v.optional(key) };
const value = v.optional(bytes(maxValueBytes));
const changes = v.pipe(v.array(v.tuple([key, value])), v.maxLength(maxPageChanges));
const fingerprints = v.pipe(v.array(whole()), v.maxLength(maxCompared));

/** A key with its stored value, or without one if it was deleted. */
export type Change = readonly [key: string, value: Uint8Array | undefined];

export const mirrorCommand = v.variant('kind', [
  /** Starts to log the changes of these maps. The first such command also turns on notices of changes. */
  v.strictObject({ kind: v.literal('map.track'), names: v.pipe(v.array(name), v.maxLength(maxPageChanges)) }),
  /** Sets or deletes one entry if it has the version, together with changes of another map. */
  v.strictObject({
    kind: v.literal('map.write'),
    name,
    key,
    value,
    ifVersion: whole(),
    along: v.optional(v.strictObject({ name, changes })),
    /** If set, the write counts towards the size of the site's mirror, which may not grow beyond this. */
    maxMirrored: v.optional(whole()),
  }),
]);

export const mirrorQuery = v.variant('kind', [
  /** The size of a site's mirror, in bytes. */
  v.strictObject({ kind: v.literal('map.mirrored') }),
  /** The number of the latest notice. Undefined before the first `map.track`. */
  v.strictObject({ kind: v.literal('map.notices') }),
  v.strictObject({ kind: v.literal('map.heads'), start: key, isPrefix: v.boolean(), after: v.optional(key) }),
  v.strictObject({ kind: v.literal('map.changes'), name, cursor: whole() }),
  v.strictObject({ kind: v.literal('map.fingerprints'), ...range }),
  v.strictObject({ kind: v.literal('map.difference'), ...range, fingerprints }),
]);

export type MirrorCommand = v.InferOutput<typeof mirrorCommand>;
export type MirrorQuery = v.InferOutput<typeof mirrorQuery>;
export type QueryOf<Kind extends string> = Extract<MirrorQuery, { kind: `map.${Kind}` }>;

export const noticesTopic = 'maps/notices';
export const noticeSchema = v.object({ number: whole(), name, key });

/** A map without a log has the head 0. */
export const headsPage = v.object({ heads: v.array(v.tuple([name, whole()])), next: v.optional(key) });
export const changesPage = v.object({ changes, cursor: whole(), hasMore: v.boolean(), hasGap: v.boolean() });
export const fingerprintsPage = v.object({ keys: v.array(key), fingerprints, next: v.optional(key) });
export const differencePage = v.object({ changes, unmatched: fingerprints, next: v.optional(key) });

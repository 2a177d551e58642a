/** The wire format of a shared limit: entries under `limit/<id>`, `limit/<id>/<key>` and `limit/<id>//<batch>`. */

import { createHash } from 'node:crypto';
import * as v from 'valibot';
import { knownZone } from '../../../base/checks/time-zones.ts';
import type { Value } from '../../../base/value.ts';
import { maxTotal, periods } from '../../coordination/primitives/quotas/totals.ts';
import { type EntryKey, entryKeys } from '../../sharing/entry-keys.ts';

export interface RateClaim {
  /** The rate per second that the node claims. It never admits more. */
  readonly share: number;
  /** The rate per second that the node's callers request. */
  readonly demand: number;
}

/** The highest accepted rate, in requests per second. */
export const maxRate = 1e9;
/** The maximum length of an encoded id or key; longer ones are hashed. Both together fit in a coordination name. */
const maxPartLength = 120;

const rate = v.pipe(v.number(), v.minValue(0), v.maxValue(maxRate));
const schema = v.object({ s: rate, d: rate });

/** Reads the entry of another node; returns undefined when it is malformed. */
export function parseLimitEntry(value: Value): RateClaim | undefined {
  const parsed = v.safeParse(schema, value);
  return parsed.success ? { share: parsed.output.s, demand: parsed.output.d } : undefined;
}

export const encodeLimitEntry = ({ share, demand }: RateClaim): Record<string, number> => ({ s: share, d: demand });

/** Returns the entry key. It is unique up to hash collisions, because the parts contain no slashes. */
export function limitKey(id: string, key: string): EntryKey {
  return entryKeys.limit(key === '' ? part(id) : `${part(id)}/${part(key)}`);
}

/** Returns the entry key of a batch of claims. */
export const batchKey = (id: string, number: number): EntryKey => entryKeys.limit(`${part(id)}//${number}`);

/** Returns the number of the batch under an entry key, or undefined if the key is not that of a batch. */
export function batchNumberOf(name: string): number | undefined {
  const digits = /\/\/(\d{1,15})$/.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** The options that must be equal on all nodes that share a limit. */
const configSchema = v.strictObject({
  id: v.pipe(v.string(), v.minLength(1), v.maxLength(128)),
  requestsPerSecond: v.optional(rate),
  burst: v.optional(rate),
  total: v.optional(v.pipe(v.number(), v.minValue(0), v.maxValue(maxTotal))),
  per: v.optional(v.picklist(periods)),
  timeZone: v.optional(v.pipe(v.string(), v.maxLength(128))),
  strict: v.boolean(),
});
export type SharedConfig = v.InferOutput<typeof configSchema>;

/** Returns the key under which a node publishes the options of a limit. */
export const configKey = (id: string): EntryKey => entryKeys.limitTerms(part(id));
export const configPrefix: string = entryKeys.limitTerms.prefix;

export function parseConfig(value: Value): SharedConfig | undefined {
  const parsed = v.safeParse(configSchema, value);
  return parsed.success ? parsed.output : undefined;
}

/** Returns a text such as `total is 100 here and 200 there`, or an empty string if the options are equal. */
export function differenceOf(here: SharedConfig, there: SharedConfig): string {
  const names = Object.keys(configSchema.entries) as (keyof SharedConfig)[];
  const isAlias = ({ timeZone: one }: SharedConfig, { timeZone: other }: SharedConfig): boolean =>
    one !== undefined && other !== undefined && knownZone(one) === knownZone(other);
  const differing = names.filter(
    (name) => here[name] !== there[name] && !(name === 'timeZone' && isAlias(here, there)),
  );
  return differing
    .map((name) => `${name} is ${here[name] ?? 'not given'} here and ${there[name] ?? 'not given'} there`)
    .join(', ');
}

/** Returns the key under which nodes publish pauses of a limit. */
export const pauseKey = (id: string): EntryKey => entryKeys.limitPause(part(id));

/**
 * The pause of a rate limiter. A longer one is shortened.
 * @limit Settings
 */
export const maxPauseMs = 24 * 60 * 60_000;

/** A pause or resume published by a node, in wall-clock milliseconds. */
export interface PauseEntry {
  /** No request passes before this time. 0 ends all pauses published before `at`. */
  readonly until: number;
  /** When the entry was published. Always later than every entry that its author had seen. */
  readonly at: number;
}

const pauseSchema = v.strictTuple([v.pipe(v.number(), v.minValue(0)), v.pipe(v.number(), v.minValue(0))]);

/** Parses another node's entry, capping times at `most`. Returns undefined if it is malformed. */
export function parsePause(value: Value, most: number): PauseEntry | undefined {
  const parsed = v.safeParse(pauseSchema, value);
  if (!parsed.success) return undefined;
  const [until, at] = parsed.output;
  return { until: Math.min(until, most), at: Math.min(at, most) };
}

/** Returns the pause in effect. `endedAt` is the time of the latest resume. */
export function foldPauses(all: readonly PauseEntry[]): PauseEntry & { readonly endedAt: number } {
  const endedAt = Math.max(0, ...all.filter(({ until }) => until === 0).map(({ at }) => at));
  const open = all.filter(({ until, at }) => until > 0 && at > endedAt);
  return {
    until: Math.max(0, ...open.map(({ until }) => until)),
    at: Math.max(endedAt, ...open.map(({ at }) => at)),
    endedAt,
  };
}

function part(name: string): string {
  const encoded = encodeURIComponent(name.toWellFormed());
  if (encoded.length <= maxPartLength) return encoded;
  // An encoded name never contains `%%`, so a hash cannot collide with one.
  return `%%${createHash('sha256').update(name).digest('hex')}`;
}

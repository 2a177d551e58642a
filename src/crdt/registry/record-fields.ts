/**
 * Validates the fields of agent records. Metadata from the application and entries from other nodes' feeds go through
 * the same readers. A reader copies valid input into new, frozen values, and records each problem under the field's
 * path. So a record shares nothing with the input, not even a getter or a prototype, and one pass finds every mistake.
 *
 * Invariant: every node reaches the same verdict on an entry, because no limit here depends on local state.
 * An invalid entry is treated as deleted, whatever its previous value, so that nodes that join later agree.
 */
import type { OptionNames } from '../../base/checks/arguments.ts';
import { freezeMap } from '../../base/collections/frozen.ts';
import { memoized } from '../../base/collections/maps.ts';
import { copyFields } from '../../base/encoding/field-names.ts';
import { messageOf } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import {
  type AgentRecord,
  agentIdProblem,
  type Health,
  isPlainObject,
  isText,
  type JsonSchema,
  makeRecord,
  type Problems,
  type RecordFields,
  type StrongClaim,
} from './record.ts';

const maxLabelBytes = 128;
/**
 * Capabilities of an agent. More are refused with `INVALID_METADATA`.
 * @limit Agents
 */
const maxCapabilities = 64;
const maxResources = 32;
const maxDescriptionBytes = 2 * 1024;
/** The limit for the JSON text. It is half the limit of an entry. */
const maxSchemaBytes = 16 * 1024;
/** A malicious agent can make callers that set no timeout wait this many milliseconds. */
const maxTimeoutMs = 3_600_000;
/** The limits for `custom` and for message schemas. */
const valueLimits = {
  /**
   * Bytes of an agent's `custom` metadata. More are refused with `INVALID_METADATA`.
   * @limit Agents
   */
  bytes: 16 * 1024,
  depth: 16,
  values: 1024,
};

const noCapabilities: readonly string[] = Object.freeze([]);
const noResources: Readonly<Record<string, number>> = Object.freeze({});
const noCustom: Record<string, Value> = Object.freeze({});
const noMethods: AgentRecord['methods'] = Object.freeze({});
/** The four possible preferences, shared by all records. */
const preferences = {
  eventual: {
    relaxed: Object.freeze({ latencySensitive: false, consistency: 'eventual' as const }),
    urgent: Object.freeze({ latencySensitive: true, consistency: 'eventual' as const }),
  },
  strong: {
    relaxed: Object.freeze({ latencySensitive: false, consistency: 'strong' as const }),
    urgent: Object.freeze({ latencySensitive: true, consistency: 'strong' as const }),
  },
};

/**
 * Interned names. Thousands of agents share a few zones, kinds and capabilities, but each decoded entry has its own
 * copies. Interning saves memory and makes comparisons cache-friendly. It is only an optimisation, so the table is
 * cleared when it is full.
 */
const share = memoized(4_096, (name: string): string => name);

type Reader<T> = (value: unknown, problems: Problems) => T | undefined;

const readCapabilities: Reader<readonly string[]> = (value, problems) => {
  if (!Array.isArray(value) || value.length > maxCapabilities) {
    problems.set('capabilities', `must be a list of at most ${maxCapabilities} names`);
    return undefined;
  }
  for (const name of value) {
    if (isText(name, maxLabelBytes)) continue;
    problems.set('capabilities', `each must be a string of 1 to ${maxLabelBytes} bytes`);
    return undefined;
  }
  return Object.freeze([...new Set<string>(value.map(share))]);
};

const readLabel =
  (field: string): Reader<string> =>
  (value, problems) => {
    if (isText(value, maxLabelBytes)) return share(value);
    problems.set(field, `must be a string of 1 to ${maxLabelBytes} bytes`);
    return undefined;
  };

const readDescription: Reader<string> = (value, problems) => {
  if (isText(value, maxDescriptionBytes)) return value;
  problems.set('description', `must be a string of 1 to ${maxDescriptionBytes} bytes`);
  return undefined;
};

/** Reads an object from the application, or its JSON text from an entry. Text preserves the order of the fields. */
function readJson(field: string, value: unknown, problems: Problems): Record<string, Value> | undefined {
  try {
    const text = typeof value === 'string' ? value : JSON.stringify(value);
    const bytes = Buffer.byteLength(text);
    if (bytes > maxSchemaBytes) {
      problems.set(
        field,
        `has ${bytes} bytes as JSON, and ${maxSchemaBytes} is the limit; shorten the schemas or descriptions`,
      );
      return undefined;
    }
    const parsed: unknown = JSON.parse(text);
    if (isPlainObject(parsed)) return copyWithin(field, parsed, problems);
    problems.set(field, 'must be an object');
  } catch (error) {
    problems.set(field, `is not valid JSON: ${messageOf(error)}`);
  }
  return undefined;
}

const readInputSchema: Reader<JsonSchema> = (value, problems) => readJson('inputSchema', value, problems);

const readMethods: Reader<AgentRecord['methods']> = (value, problems) => {
  const methods = readJson('methods', value, problems) ?? {};
  for (const [name, method] of Object.entries(methods)) {
    const { description = '', inputSchema = {} } = isPlainObject(method) ? method : { description: null };
    if (typeof description === 'string' && isPlainObject(inputSchema)) continue;
    problems.set(`methods.${name}`, 'must have a `description` that is text, and an `inputSchema` that is an object');
  }
  return methods as AgentRecord['methods'];
};

const readHealth: Reader<Health> = (value, problems) => {
  if (value === 'healthy' || value === 'degraded' || value === 'unhealthy') return value;
  problems.set('health', "must be 'healthy', 'degraded' or 'unhealthy'");
  return undefined;
};

const readCapacity: Reader<Readonly<Record<string, number>>> = (value, problems) => {
  if (!isPlainObject(value)) {
    problems.set('capacity', 'must be an object of numbers by resource name');
    return undefined;
  }
  const names = Object.keys(value);
  if (names.length === 0) return noResources;
  if (names.length > maxResources) {
    problems.set('capacity', `must name at most ${maxResources} resources`);
    return undefined;
  }
  const copy = copyFields(value) as Record<string, number>;
  for (const name of names) {
    const amount: unknown = copy[name];
    if (name === '__proto__' || !isText(name, maxLabelBytes)) {
      problems.set('capacity', `each name must be a string of 1 to ${maxLabelBytes} bytes, and not __proto__`);
    } else if (typeof amount !== 'number' || !Number.isFinite(amount) || amount < 0) {
      problems.set(`capacity.${name}`, 'must be a finite number, not negative');
    }
  }
  return Object.freeze(copy);
};

const readTimeout: Reader<number> = (value, problems) => {
  if (typeof value === 'number' && value >= 1 && value <= maxTimeoutMs) return value;
  problems.set(
    'timeoutMs',
    `must be a number from 1 to ${maxTimeoutMs}; for a longer call, pass timeoutMs with the call`,
  );
  return undefined;
};

const readPreferences: Reader<RecordFields['preferences']> = (value, problems) => {
  if (!isPlainObject(value)) {
    problems.set('preferences', 'must be an object');
    return undefined;
  }
  const { latencySensitive = false, consistency = 'eventual' } = value;
  if (typeof latencySensitive !== 'boolean') problems.set('preferences.latencySensitive', 'must be true or false');
  if (consistency !== 'eventual' && consistency !== 'strong') {
    problems.set('preferences.consistency', "must be 'eventual' or 'strong'");
    return undefined;
  }
  return preferences[consistency][latencySensitive ? 'urgent' : 'relaxed'];
};

const readCustom: Reader<Record<string, Value>> = (value, problems) => {
  if (!isPlainObject(value)) {
    problems.set('custom', 'must be a plain object');
    return undefined;
  }
  const copy = copyWithin('custom', value, problems);
  return copy !== undefined && Object.keys(copy).length === 0 ? noCustom : copy;
};

function copyWithin(field: string, value: object, problems: Problems): Record<string, Value> | undefined {
  const before = problems.size;
  const copy = copyValue(value, field, valueLimits.depth, { ...valueLimits, field }, problems);
  return problems.size > before ? undefined : (copy as Record<string, Value>);
}

/** Returns a frozen copy of a value. Stops at the first problem, so a hostile value costs no more than the budget. */
function copyValue(
  value: unknown,
  path: string,
  depth: number,
  budget: { bytes: number; values: number; readonly field: string },
  problems: Problems,
): Value {
  budget.values -= 1;
  if (typeof value === 'string') budget.bytes -= Buffer.byteLength(value);
  else if (value instanceof Uint8Array) budget.bytes -= value.byteLength;
  else if (typeof value === 'bigint') budget.bytes -= value.toString(16).length;
  if (budget.values < 0 || budget.bytes < 0 || depth < 0) {
    const { bytes, depth: levels, values } = valueLimits;
    problems.set(budget.field, `is too large: at most ${bytes} bytes, ${levels} levels and ${values} values`);
    return undefined;
  }
  if (value === null || value === undefined || typeof value === 'boolean' || typeof value === 'number') return value;
  if (typeof value === 'string' && value.isWellFormed()) return value;
  if (typeof value === 'bigint') return value;
  if (value instanceof Uint8Array) return new Uint8Array(value);
  if (value instanceof Date) return new Date(value);
  const copyInner = (inner: unknown, key: string | number): Value =>
    copyValue(inner, `${path}.${key}`, depth - 1, budget, problems);
  const before = problems.size;
  if (Array.isArray(value)) {
    const list: Value[] = [];
    for (let i = 0; i < value.length && problems.size === before; i++) list.push(copyInner(value[i], i));
    return Object.freeze(list);
  }
  if (value instanceof Map) {
    const map = new Map<Value, Value>();
    for (const [key, inner] of value) {
      map.set(copyInner(key, '(key)'), copyInner(inner, '(value)'));
      if (problems.size > before) break;
    }
    return freezeMap(map);
  }
  if (isPlainObject(value)) {
    const copy = copyFields(value) as Record<string, Value>;
    for (const key of Object.keys(copy)) {
      budget.bytes -= key.length;
      if (key === '__proto__' || !key.isWellFormed()) problems.set(path, `has a key that cannot be used: ${key}`);
      else copy[key] = copyInner(copy[key], key);
      if (problems.size > before) break;
    }
    return Object.freeze(copy);
  }
  problems.set(
    path,
    'must be made of plain objects, lists, maps, strings, numbers, bigints, booleans, dates and bytes',
  );
  return undefined;
}

const readers: { readonly [K in keyof RecordFields]-?: Reader<NonNullable<RecordFields[K]>> } = {
  description: readDescription,
  inputSchema: readInputSchema,
  methods: readMethods,
  capabilities: readCapabilities,
  kind: readLabel('kind'),
  zone: readLabel('zone'),
  health: readHealth,
  capacity: readCapacity,
  preferences: readPreferences,
  version: readLabel('version'),
  timeoutMs: readTimeout,
  custom: readCustom,
};
/** The names of the metadata fields. */
export const fieldNames = Object.keys(readers) as readonly (keyof RecordFields)[];

/** Validates and copies the fields of `metadata`. Use the result only if `problems` is still empty. */
export function readFields(metadata: Readonly<Record<string, unknown>>, problems: Problems): Partial<RecordFields> {
  const fields: Record<string, unknown> = {};
  for (const name of fieldNames) {
    const value = Object.hasOwn(metadata, name) ? metadata[name] : undefined;
    if (value !== undefined) fields[name] = readers[name](value, problems);
  }
  return fields as Partial<RecordFields>;
}

/** Returns the unknown names in `metadata`: an application's mistakes, or extensions from a newer version. */
export function unknownFields(metadata: Readonly<Record<string, unknown>>): string[] {
  return Object.keys(metadata).filter((name) => !Object.hasOwn(readers, name));
}

/** Fills in the defaults for missing fields. */
export function completeFields(given: Partial<RecordFields>, zone: string): RecordFields {
  return {
    description: given.description,
    inputSchema: given.inputSchema,
    methods: given.methods ?? noMethods,
    capabilities: given.capabilities ?? noCapabilities,
    kind: given.kind,
    zone: given.zone ?? zone,
    health: given.health ?? 'healthy',
    capacity: given.capacity ?? noResources,
    preferences: given.preferences ?? preferences.eventual.relaxed,
    version: given.version,
    timeoutMs: given.timeoutMs,
    custom: given.custom ?? noCustom,
  };
}

const claimFields: OptionNames<Omit<AgentRecord, keyof RecordFields>> = {
  id: true,
  node: true,
  claimedAt: true,
  strong: true,
};
/** The fields that criteria may refer to. */
export const recordFields: readonly string[] = [...Object.keys(claimFields), ...fieldNames];

/** Converts a record to a feed entry. The id and the node are implied by the feed, and defaults are omitted. */
export function entryOfRecord(record: AgentRecord): Value {
  const entry: Record<string, Value> = {
    claimedAt: record.claimedAt,
    zone: record.zone,
    capabilities: record.capabilities,
  };
  if (record.description !== undefined) entry['description'] = record.description;
  if (record.inputSchema !== undefined) entry['inputSchema'] = JSON.stringify(record.inputSchema);
  if (record.methods !== noMethods) entry['methods'] = JSON.stringify(record.methods);
  if (record.kind !== undefined) entry['kind'] = record.kind;
  if (record.health !== 'healthy') entry['health'] = record.health;
  if (record.capacity !== noResources) entry['capacity'] = record.capacity;
  if (record.preferences !== preferences.eventual.relaxed) entry['preferences'] = record.preferences;
  if (record.version !== undefined) entry['version'] = record.version;
  if (record.timeoutMs !== undefined) entry['timeoutMs'] = record.timeoutMs;
  if (record.custom !== noCustom) entry['custom'] = record.custom;
  if (record.strong !== undefined) entry['strong'] = { token: record.strong.token, proof: record.strong.proof };
  return entry;
}

/** Parses a feed entry into a record, or returns why it is not valid. Never throws. Ignores unknown fields. */
export function recordOfEntry(
  id: string,
  author: NodeId,
  entry: Value,
): { readonly ok: true; readonly record: AgentRecord } | { readonly ok: false; readonly reason: string } {
  const problems: Problems = new Map();
  const wrongId = agentIdProblem(id);
  if (wrongId !== undefined) return { ok: false, reason: `id ${wrongId}` };
  if (!isPlainObject(entry)) return { ok: false, reason: 'not an object' };
  const { claimedAt, zone, capabilities } = entry;
  if (typeof claimedAt !== 'number' || !Number.isSafeInteger(claimedAt) || claimedAt < 0) {
    return { ok: false, reason: 'claimedAt is not a valid timestamp' };
  }
  if (zone === undefined || capabilities === undefined) return { ok: false, reason: 'zone or capabilities missing' };
  const fields = readFields(entry, problems);
  const strong = readStrong(entry['strong'], problems);
  for (const [field, problem] of problems) return { ok: false, reason: `${field} ${problem}` };
  return { ok: true, record: makeRecord(id, author, completeFields(fields, ''), claimedAt, strong) };
}

/** A certificate of seven signatures and four changes of validators has 5 kB. */
const maxProofBytes = 16 * 1024;

/** Checks only the shape of a strong claim. Its proof is verified elsewhere. */
function readStrong(value: Value, problems: Problems): StrongClaim | undefined {
  if (value === undefined) return undefined;
  const { token, proof } = isPlainObject(value) ? value : {};
  const isValid = typeof token === 'number' && Number.isSafeInteger(token) && token > 0;
  if (isValid && proof instanceof Uint8Array && proof.length <= maxProofBytes) {
    return Object.freeze({ token, proof: new Uint8Array(proof) });
  }
  problems.set('strong', 'must have a token and a proof');
  return undefined;
}

/**
 * Agent records and their validation. Metadata from the application and entries from other nodes' feeds go through the
 * same readers. A reader copies valid input into new, frozen values, and records each problem under the field's path.
 * So a record shares nothing with the input, not even a getter or a prototype, and one pass finds every mistake.
 *
 * Invariant: every node reaches the same verdict on an entry, because no limit here depends on local state.
 * An invalid entry is treated as deleted, whatever its previous value, so that nodes that join later agree.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { OptionNames } from '../../base/checks/known-names.ts';
import { freezeMap } from '../../base/collections/frozen.ts';
import { copyFields } from '../../base/encoding/numbered-fields.ts';
import { messageOf } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId, Value } from '../../base/value.ts';

export type Health = 'healthy' | 'degraded' | 'unhealthy';

/** JSON Schema, draft 2020-12 unless it says otherwise. */
export type JsonSchema = Readonly<Record<string, unknown>>;

/**
 * What people and LLMs need to know to call a method, or an agent whose handler is a single function.
 * All fields except `input` are replicated with the agent's record.
 */
export interface MethodMetadata {
  /** What the method or agent is for. An agent's description is limited to 2 KiB. */
  readonly description?: string;
  /**
   * A schema that validates each message before the handler runs. The handler receives the schema's output.
   * An invalid message fails with `REJECTED`, reason `invalid-message`. Takes any Standard Schema, such as Zod's.
   */
  readonly input?: StandardSchemaV1;
  /**
   * The JSON Schema that describes the message to callers. All schemas of an agent are limited to 16 KiB.
   * Default: derived from `input` by its schema library. Valibot needs `toStandardJsonSchema` for that.
   */
  readonly inputSchema?: JsonSchema;
}

/**
 * The metadata that an agent is registered with. All fields are optional.
 * `input` and `inputSchema` apply to a handler that is a single function.
 *
 * @example
 * await mesh.registry.register('ada', new Researcher(), {
 *   description: 'Reads sources and answers with quotes',
 *   methods: { ask: { description: 'Answers one question', input: z.object({ question: z.string() }) } },
 * });
 */
export interface AgentMetadata<Custom = Record<string, Value>> extends MethodMetadata {
  /** Descriptions of the agent's methods, by name. Methods that are not listed can still be called. Default: none. */
  readonly methods?: { readonly [method: string]: MethodMetadata };
  /** What the agent can do: at most 64 names of 1 to 128 bytes. Duplicates are removed. Indexed. Default: none. */
  readonly capabilities?: readonly string[];
  /** A class of agents, e.g. `worker`. Indexed. Default: none. */
  readonly kind?: string;
  /** Default: the zone of the node. Indexed. */
  readonly zone?: string;
  /**
   * Default `healthy`. Indexed. `resolve` by criteria skips `unhealthy` agents. The node reports `degraded` instead of
   * `healthy` while the agent's handlers hang: one is still running a second after its deadline, and none finishes.
   */
  readonly health?: Health;
  /** Up to 32 free resources, as finite, non-negative numbers: `{ cpu: 0.8, memoryMB: 2048 }`. Default: none. */
  readonly capacity?: Readonly<Record<string, number>>;
  /** Default: not latency sensitive, `eventual`. */
  readonly preferences?: {
    readonly latencySensitive?: boolean;
    readonly consistency?: 'eventual' | 'strong';
  };
  /** At most 128 bytes. Default: none. */
  readonly version?: string;
  /**
   * The timeout for calls to this agent that do not set their own, in milliseconds. At most one hour.
   * Default: `calls.timeoutMs` of the caller's mesh, which is one minute unless configured.
   */
  readonly timeoutMs?: number;
  /**
   * The user's own fields: plain structured values, copied; at most 16 KiB, 16 levels and 1,024 values.
   * Checked by the mesh's metadata schema when one is given. Default: none.
   */
  readonly custom?: Custom;
}

/**
 * An agent's entry in the registry. The record and all plain objects, lists and Maps in it are frozen, and an update
 * creates a new record. Bytes and dates cannot be frozen, so do not modify them.
 */
export interface AgentRecord<Custom = Record<string, Value>> {
  readonly id: AgentId;
  /** The node that runs the agent. */
  readonly node: NodeId;
  readonly description: string | undefined;
  /** The schema of the message, if the handler is a single function. */
  readonly inputSchema: JsonSchema | undefined;
  /** The methods that the agent describes. */
  readonly methods: { readonly [method: string]: Omit<MethodMetadata, 'input'> };
  readonly capabilities: readonly string[];
  readonly kind: string | undefined;
  readonly zone: string;
  readonly health: Health;
  readonly capacity: Readonly<Record<string, number>>;
  readonly preferences: { readonly latencySensitive: boolean; readonly consistency: 'eventual' | 'strong' };
  readonly version: string | undefined;
  readonly timeoutMs: number | undefined;
  readonly custom: Custom;
  /** When the id was claimed, as a hybrid logical timestamp. Its upper part is milliseconds since 1970. */
  readonly claimedAt: number;
  /** Set if the validators granted the id (`consistency: 'strong'`). Not even a malicious node can take it. */
  readonly strong: StrongClaim | undefined;
}

/** An exclusive grant of an id. */
export interface StrongClaim {
  /** Fencing token: higher than that of every earlier owner of the id. */
  readonly token: number;
  /** An encoded certificate of the validators. */
  readonly proof: Uint8Array;
}

/** The metadata of a record: the fields that an agent may change without claiming its id again. */
export type RecordFields = Omit<AgentRecord, 'id' | 'node' | 'claimedAt' | 'strong'>;

/** Field path → what is wrong with it. */
export type Problems = Map<string, string>;

const maxIdBytes = 256;
const maxLabelBytes = 128;
const maxCapabilities = 64;
const maxResources = 32;
const maxDescriptionBytes = 2 * 1024;
/** The limit for the JSON text. It is half the limit of an entry. */
const maxSchemaBytes = 16 * 1024;
/** A malicious agent can make callers that set no timeout wait this many milliseconds. */
const maxTimeoutMs = 3_600_000;
/** The limits for `custom` and for message schemas. */
const valueLimits = { bytes: 16 * 1024, depth: 16, values: 1024 };

const noCapabilities: readonly string[] = Object.freeze([]);
const noResources: Readonly<Record<string, number>> = Object.freeze({});
const noCustom: Record<string, Value> = Object.freeze({});
const noMethods: AgentRecord['methods'] = Object.freeze({});
/** The four possible preferences, shared by all records. */
const preferences = {
  eventual: {
    calm: Object.freeze({ latencySensitive: false, consistency: 'eventual' as const }),
    urgent: Object.freeze({ latencySensitive: true, consistency: 'eventual' as const }),
  },
  strong: {
    calm: Object.freeze({ latencySensitive: false, consistency: 'strong' as const }),
    urgent: Object.freeze({ latencySensitive: true, consistency: 'strong' as const }),
  },
};

/** Returns whether `value` is well-formed text of 1 to `maxBytes` UTF-8 bytes, which all nodes decode identically. */
function isText(value: unknown, maxBytes: number): value is string {
  if (typeof value !== 'string' || value.length === 0 || value.length > maxBytes) return false;
  // UTF-8 takes at most three bytes for a UTF-16 unit, so short strings need no encoding to be measured.
  return value.isWellFormed() && (value.length * 3 <= maxBytes || Buffer.byteLength(value) <= maxBytes);
}

/**
 * Interned names. Thousands of agents share a few zones, kinds and capabilities, but each decoded entry has its own
 * copies. Interning saves memory and makes comparisons cache-friendly. It is only an optimisation, so the table is
 * cleared when it is full.
 */
const shared = new Map<string, string>();
const maxShared = 4096;

function share(name: string): string {
  const known = shared.get(name);
  if (known !== undefined) return known;
  if (shared.size >= maxShared) shared.clear();
  shared.set(name, name);
  return name;
}

/** Returns why `id` is not a valid agent id, or undefined if it is valid. */
export function agentIdProblem(id: unknown): string | undefined {
  return isText(id, maxIdBytes) ? undefined : `must be a string of 1 to ${maxIdBytes} bytes`;
}

/** Returns whether `value` is a plain object of any realm, or has no prototype. Class instances are not plain. */
export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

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
  return preferences[consistency][latencySensitive ? 'urgent' : 'calm'];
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
    preferences: given.preferences ?? preferences.eventual.calm,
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

/** Creates a record. All records list their fields in the same order, so that they share one hidden class. */
export function makeRecord(
  id: AgentId,
  node: NodeId,
  fields: RecordFields,
  claimedAt: number,
  strong?: StrongClaim | undefined,
): AgentRecord {
  return Object.freeze({
    id,
    node,
    description: fields.description,
    inputSchema: fields.inputSchema,
    methods: fields.methods,
    capabilities: fields.capabilities,
    kind: fields.kind,
    zone: fields.zone,
    health: fields.health,
    capacity: fields.capacity,
    preferences: fields.preferences,
    version: fields.version,
    timeoutMs: fields.timeoutMs,
    custom: fields.custom,
    claimedAt,
    strong,
  });
}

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
  if (record.preferences !== preferences.eventual.calm) entry['preferences'] = record.preferences;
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
  const sound = typeof token === 'number' && Number.isSafeInteger(token) && token > 0;
  if (sound && proof instanceof Uint8Array && proof.length <= maxProofBytes) {
    return Object.freeze({ token, proof: new Uint8Array(proof) });
  }
  problems.set('strong', 'must have a token and a proof');
  return undefined;
}

/**
 * Returns whether `a` wins over `b`, another claim to the same id. A claim that the validators granted wins, and of
 * two grants the later one. Otherwise the earlier claim wins, and on a tie the one with the smaller node id.
 */
export function claimsBefore(a: AgentRecord, b: AgentRecord): boolean {
  const [granted, other] = [a.strong?.token ?? 0, b.strong?.token ?? 0];
  if (granted !== other) return granted > other;
  return a.claimedAt !== b.claimedAt ? a.claimedAt < b.claimedAt : a.node < b.node;
}

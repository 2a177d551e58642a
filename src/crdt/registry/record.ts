/** Agent records, and which of two claims to an id wins. record-fields.ts validates their fields. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { QuorateError } from '../../base/errors.ts';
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
  /** The methods that the agent describes, except those in `serverOnly`. */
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

/** An exclusive lease of an id. */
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

/**
 * The id of an agent. A longer one is refused with `INVALID_ARGUMENT`.
 * @limit Agents
 */
const maxIdBytes = 256;

/** Returns whether `value` is well-formed text of 1 to `maxBytes` UTF-8 bytes, which all nodes decode identically. */
export function isText(value: unknown, maxBytes: number): value is string {
  if (typeof value !== 'string' || value.length === 0 || value.length > maxBytes) return false;
  // UTF-8 takes at most three bytes for a UTF-16 unit, so short strings need no encoding to be measured.
  return value.isWellFormed() && (value.length * 3 <= maxBytes || Buffer.byteLength(value) <= maxBytes);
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

/**
 * Returns whether `a` wins over `b`, another claim to the same id. A claim that the validators granted wins, and of
 * two leases the later one. Otherwise the earlier claim wins, and on a tie the one with the smaller node id.
 */
export function claimsBefore(a: AgentRecord, b: AgentRecord): boolean {
  const [granted, other] = [a.strong?.token ?? 0, b.strong?.token ?? 0];
  if (granted !== other) return granted > other;
  return a.claimedAt !== b.claimedAt ? a.claimedAt < b.claimedAt : a.node < b.node;
}

/** Throws `INVALID_ARGUMENT` unless an agent can have this id. */
export function checkAgentId(id: unknown): void {
  const problem = agentIdProblem(id);
  if (problem !== undefined) throw new QuorateError('INVALID_ARGUMENT', `The id of an agent ${problem}.`, { id });
}

/**
 * The values that can be sent or stored. They are copied by the same rules within one process and between processes.
 *
 * @remarks
 * Keys keep their order, and `__proto__` is an ordinary field. `-0`, `NaN` and strings with half an emoji arrive
 * unchanged. A hole in an array becomes `undefined`, and a `Buffer` a `Uint8Array`. An `Error` arrives with its name,
 * message, fields and causes. Symbol keys do not cross between processes, and names that begin with `quorate.` are
 * reserved. Functions, symbols, `Set`, `Promise`, `URL`, `Headers`, other typed arrays and cycles fail with
 * `UNSUPPORTED_VALUE`, which names the field.
 *
 * Encoding and decoding a value blocks the event loop, as `JSON.stringify` does. Hashing and sending it does not.
 *
 * A class instance arrives without its methods and `#private` fields, and `toJSON` is not called. Its getters, except
 * those that begin with `_`, arrive as fixed values. They count towards the size, and `JSON.stringify` and spreading
 * leave them out. If a getter throws or cannot be sent, the receiver gets that error when it reads the getter.
 *
 * Inputs that differ only in the order of keys count as the same for a task's key, a run's id and a schedule, and the
 * first stays stored. Proposals, votes, auctions and the values of leaders arrive with sorted keys. These, variables,
 * metadata and the commands of state machines take no errors, half emojis or `__proto__`, and drop getters.
 */
export type Value =
  | undefined
  | null
  | boolean
  | number
  | bigint
  | string
  | Uint8Array
  | Date
  | readonly Value[]
  | ReadonlyMap<Value, Value>
  | { readonly [key: string]: Value };

/**
 * Levels of nesting in a value, of which saves and schedules use a few. A deeper value is refused with
 * `UNSUPPORTED_VALUE`.
 * @limit Values
 */
export const maxDepth = 64;

/** These bound the memory of a decoded value. 64 MiB of embeddings or of ordinary records have fewer. */
export const maxStored = {
  /**
   * Strings, numbers and other values in one stored value. More are refused with `PAYLOAD_TOO_LARGE`.
   * @limit Values
   */
  items: 2 ** 25,
  /**
   * Objects, arrays, maps, dates and byte arrays in one stored value. More are refused with `PAYLOAD_TOO_LARGE`.
   * @limit Values
   */
  objects: 2 ** 22,
} as const;

/** The name of an agent: 1 to 256 bytes of UTF-8, unique in its mesh. */
export type AgentId = string;

export const maxAgentIdBytes = 256;

const anyReplicaSuffix = '@*';

/** Returns the id that stands for any replica of a kind. No record has this id. */
export const anyReplicaOf = (kind: string): AgentId => kind + anyReplicaSuffix;

/** Returns the kind if the id stands for any of its replicas. */
export const kindOfReplicas = (id: AgentId): string | undefined =>
  id.endsWith(anyReplicaSuffix) ? id.slice(0, -anyReplicaSuffix.length) : undefined;

/** Returns the part of `KIND/KEY` before the slash, or '' for another id. */
export function kindOfId(id: AgentId): string {
  const slash = id.indexOf('/');
  return slash < 0 || slash === id.length - 1 ? '' : id.slice(0, slash);
}

/** Returns whether an agent has the id `KIND/KEY`, as all durable ones do. The key usually names a user or a case. */
export const hasKey = ({ id = '', kind }: { readonly id?: AgentId; readonly kind?: string | undefined }): boolean =>
  kindOfId(id) === kind;

/** Whether criteria name agents by `id` or `kind`. Only those may give a model a durable agent, as that is somebody's. */
export const namesAgents = (tests: readonly { readonly path: readonly string[]; readonly op: string }[]): boolean =>
  tests.some(({ path: [field], op }) => (field === 'id' || field === 'kind') && ['match', 'eq', 'in'].includes(op));

/** The values that can be sent or stored. Every message, reply and stored entry consists of these types. */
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
 * Levels of nesting in a value. A deeper value is refused with `UNSUPPORTED_VALUE`.
 * @limit Values
 */
export const maxDepth = 64;

/** The name of an agent: 1 to 256 bytes of UTF-8, unique in its mesh. */
export type AgentId = string;

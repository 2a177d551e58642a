/** The form in which values and errors of the AI SDK go into a journal, and the way back. */
import { AISDKError, APICallError, StreamProviderError } from 'ai';
import { describeThrown, reviveThrown, type Thrown } from '../../base/thrown.ts';
import { isError } from '../../base/thrown-fields.ts';

/** The field that marks a packed value. An object that has such a field of its own is packed as its entries. */
const tag = '$packed';

/**
 * Returns a value that a step can store. Bytes, dates, URLs, maps, sets and errors are kept. Any other object becomes
 * what `JSON.stringify` reads of it, because that is what a model is shown.
 */
export function pack(value: unknown, above: readonly object[] = []): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') return undefined;
  // The step refuses a value that contains itself, and names the field.
  if (typeof value !== 'object' || value === null || above.includes(value)) return value;
  if (Buffer.isBuffer(value)) return { [tag]: 'Buffer', value };
  if (value instanceof Uint8Array || value instanceof Date) return value;
  if (value instanceof URL) return { [tag]: 'URL', value: value.href };
  if (isError(value)) return { [tag]: 'Error', value: withoutRequest(describeThrown(value)) };
  const path = [...above, value];
  const inner = (item: unknown): unknown => pack(item, path);
  if (value instanceof Map) return { [tag]: 'Map', value: inner([...value]) };
  if (value instanceof Set) return { [tag]: 'Set', value: inner([...value]) };
  const json: unknown = 'toJSON' in value && typeof value.toJSON === 'function' ? value.toJSON() : value;
  if (json !== value) return inner(json);
  if (Array.isArray(value)) return value.map(inner);
  const entries = Object.entries(value).map(([key, item]) => [key, inner(item)] as const);
  const isReserved = entries.some(([key]) => key === tag || key.startsWith('quorate.'));
  return isReserved ? { [tag]: 'Object', value: entries } : Object.fromEntries(entries);
}

const unpackers = {
  Buffer: (bytes: Uint8Array): unknown => Buffer.from(bytes),
  URL: (href: string): unknown => new URL(href),
  Error: (thrown: Thrown): unknown => asSdkError(reviveThrown(thrown)),
  Map: (entries: unknown): unknown => new Map(unpack(entries) as []),
  Set: (items: unknown): unknown => new Set(unpack(items) as []),
  Object: (entries: unknown): unknown => Object.fromEntries(unpack(entries) as []),
};

export function unpack(packed: unknown): unknown {
  if (typeof packed !== 'object' || packed === null) return packed;
  if (packed instanceof Uint8Array || packed instanceof Date) return packed;
  if (Array.isArray(packed)) return packed.map(unpack);
  if (tag in packed && 'value' in packed)
    return unpackers[packed[tag] as keyof typeof unpackers](packed.value as never);
  return Object.fromEntries(Object.entries(packed).map(([key, item]) => [key, unpack(item)]));
}

/** The error of a provider quotes the request, which is the whole conversation. */
function withoutRequest({ fields, cause, errors, ...rest }: Thrown): Thrown {
  const { requestBodyValues: _request, lastError: _last, ...kept } = fields ?? {};
  return {
    ...rest,
    ...(fields && { fields: kept }),
    ...(cause && { cause: withoutRequest(cause) }),
    ...(errors && { errors: errors.map(withoutRequest) }),
  };
}

/** Returns what a step should throw in the place of `error`. */
export const storable = (error: unknown): Error => reviveThrown(withoutRequest(describeThrown(error)));

/** Gives a stored error of the SDK its class back, as far as `isInstance` is used to decide something. */
export function asSdkError(error: Error): Error {
  const { name, message, cause } = error;
  if (!name.startsWith('AI_')) return error;
  const fields = { ...error, name, message, cause };
  if (name === 'AI_APICallError') return new APICallError({ url: '', requestBodyValues: undefined, ...fields });
  if (name === 'AI_StreamProviderError') return new StreamProviderError(fields);
  return Object.assign(new AISDKError(fields), error);
}

/** The form in which values and errors of an agent framework are stored, and the way back. */
import { isError } from '../base/errors.ts';
import { describeThrown, reviveThrown, type Thrown } from '../base/thrown.ts';

/** The field that marks a packed value. An object that has such a field of its own is packed as its entries. */
const tag = '$packed';

export interface ErrorCodec {
  /** The fields of errors that are not stored. */
  readonly omittedFields: readonly string[];
  /** Gives a stored error its class back. */
  readonly restore: (error: Error) => Error;
}

export interface Packing extends Pick<ErrorCodec, 'restore'> {
  /**
   * Returns a value that a step can store. Bytes, dates, URLs, maps, sets and errors are kept. Any other object becomes
   * what `JSON.stringify` reads of it, because that is what a model is shown.
   */
  readonly pack: (value: unknown) => unknown;
  readonly unpack: (packed: unknown) => unknown;
  /** Returns what a step should throw in the place of `error`. */
  readonly storable: (error: unknown) => Error;
}

export function packing({ omittedFields, restore }: ErrorCodec): Packing {
  function pack(value: unknown, above: readonly object[] = []): unknown {
    if (typeof value === 'function' || typeof value === 'symbol') return undefined;
    // The step refuses a value that contains itself, and names the field.
    if (typeof value !== 'object' || value === null || above.includes(value)) return value;
    if (Buffer.isBuffer(value)) return { [tag]: 'Buffer', value };
    if (value instanceof Uint8Array || value instanceof Date) return value;
    if (value instanceof URL) return { [tag]: 'URL', value: value.href };
    if (isError(value)) return { [tag]: 'Error', value: trimmed(describeThrown(value)) };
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
    Error: (thrown: Thrown): unknown => restore(reviveThrown(thrown)),
    Map: (entries: unknown): unknown => new Map(unpack(entries) as []),
    Set: (items: unknown): unknown => new Set(unpack(items) as []),
    Object: (entries: unknown): unknown => Object.fromEntries(unpack(entries) as []),
  };

  function unpack(packed: unknown): unknown {
    if (typeof packed !== 'object' || packed === null) return packed;
    if (packed instanceof Uint8Array || packed instanceof Date) return packed;
    if (Array.isArray(packed)) return packed.map(unpack);
    if (tag in packed && 'value' in packed)
      return unpackers[packed[tag] as keyof typeof unpackers](packed.value as never);
    return Object.fromEntries(Object.entries(packed).map(([key, item]) => [key, unpack(item)]));
  }

  function trimmed({ fields, cause, errors, ...rest }: Thrown): Thrown {
    const kept = Object.entries(fields ?? {}).filter(([name]) => !omittedFields.includes(name));
    return {
      ...rest,
      ...(fields && { fields: Object.fromEntries(kept) }),
      ...(cause && { cause: trimmed(cause) }),
      ...(errors && { errors: errors.map(trimmed) }),
    };
  }

  const storable = (error: unknown): Error => reviveThrown(trimmed(describeThrown(error)));
  return { pack: (value) => pack(value), unpack, storable, restore };
}

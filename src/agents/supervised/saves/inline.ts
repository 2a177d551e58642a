/** A state or an input as a spec holds it. Feeds carry no extensions, so a value that has one stays encoded. */
import { decodeLarge, decodeValue, encodeInOrder } from '../../../base/encoding/codec.ts';
import { isExtended } from '../../../base/encoding/extensions.ts';
import { copyPayload } from '../../../base/encoding/payload-copy.ts';
import type { Value } from '../../../base/value.ts';
import type { Saved } from '../../shared/states/version-vector.ts';

const field = 'quorate.encoded';

/** Returns the form for a spec of a user's encoded value. */
export function inlineOf(bytes: Uint8Array): Value {
  const plain = decodeValue(bytes);
  return plain.ok ? plain.value : { [field]: bytes };
}

/** Returns the bytes of a value that has stayed encoded. */
export function extendedIn(inline: Value): Uint8Array | undefined {
  const bytes = (inline as { readonly [field]?: Value } | null | undefined)?.[field];
  return bytes instanceof Uint8Array && isExtended(bytes) ? bytes : undefined;
}

export const encodeInline = (inline: Value): Uint8Array => extendedIn(inline) ?? encodeInOrder(inline);

export const sizeOfSaved = ({ state, stored }: Saved): number =>
  stored?.bytes ?? (state === undefined ? 0 : encodeInline(state).length);

/** Returns a copy of the user's value. */
export function valueOfInline(inline: Value): Value {
  const bytes = extendedIn(inline);
  const read = bytes && decodeLarge(bytes);
  return read?.ok ? read.value : (copyPayload(inline) as Value);
}

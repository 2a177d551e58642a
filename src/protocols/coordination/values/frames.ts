/** The messages of an upload: one byte for the type, and the reference. The chunks go through a `ChunkExchange`. */
import { encodeReference, referenceIn, type ValueReference } from '../../../base/encoding/value-reference.ts';

export const valuesProtocol = '/quorate/values/1';
export const valueFrameBytes = 38;

/** A node sends `keep`. A validator answers with one of the others, when it is done. */
const types = ['keep', 'whole', 'unknown', 'incomplete', 'malformed'] as const;

export interface ValueFrame {
  readonly type: (typeof types)[number];
  readonly value: ValueReference;
}

export const encodeValueFrame = ({ type, value }: ValueFrame): Uint8Array =>
  Uint8Array.of(types.indexOf(type), ...encodeReference(value));

export function decodeValueFrame(bytes: Uint8Array): ValueFrame | undefined {
  const [type, value] = [types[bytes[0] ?? -1], referenceIn(bytes.subarray(1))];
  return type && value && { type, value };
}

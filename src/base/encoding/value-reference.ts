/** A reference stands for a large value wherever its encoded bytes would stand: in a command, a row, a reply or an event. */

export interface ValueReference {
  /** SHA-256 of the root of the value's chunks, as 64 hexadecimal digits. */
  readonly hash: string;
  /** The size of the encoded value. */
  readonly bytes: number;
}

/** The maximum encoded size of a large value. */
export const maxLargeValueBytes = 64 << 20;

/** No CBOR item starts with this byte. So a release that has no references refuses one, and does not misread it. */
const marker = 0xff;
const length = 1 + 32 + 4;

export function encodeReference({ hash, bytes }: ValueReference): Uint8Array {
  const encoded = new Uint8Array(length);
  encoded[0] = marker;
  encoded.set(Buffer.from(hash, 'hex'), 1);
  new DataView(encoded.buffer).setUint32(33, bytes);
  return encoded;
}

/** Returns undefined if these bytes are not a reference. */
export function referenceIn(encoded: Uint8Array): ValueReference | undefined {
  if (encoded.length !== length || encoded[0] !== marker) return undefined;
  const view = Buffer.from(encoded.buffer, encoded.byteOffset, length);
  return { hash: view.toString('hex', 1, 33), bytes: view.readUInt32BE(33) };
}

/** Returns the size of the value that these bytes hold or refer to. */
export const valueBytes = (encoded: Uint8Array): number => referenceIn(encoded)?.bytes ?? encoded.length;

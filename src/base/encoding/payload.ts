/**
 * The fast encoding, for messages, commands and their results. Use it only where no code re-encodes a value in order to
 * sign or compare it. For stored values and canonical bytes, see `codec.ts`.
 */
import { decoded, type decodeValue, encoded } from './codec.ts';
import { lower } from './payload-copy.ts';

/**
 * Encodes a value. Equal values with the same key order give equal bytes. Throws `UNSUPPORTED_VALUE`, or
 * `PAYLOAD_TOO_LARGE` if the result exceeds `limit` bytes.
 */
export const encodePayload = (value: unknown, limit: number): Uint8Array => encoded(value, limit);

/** Like `encodePayload`, for a user's value: as it is encoded in a call. */
export const encodeMessage = (value: unknown, limit: number): Uint8Array => encoded(value, limit, { lower });

/** Decodes `bytes`, or returns the reason why they are invalid. Never throws for invalid input. */
export const decodePayload = (bytes: Uint8Array): ReturnType<typeof decodeValue> => decoded(bytes);

/** Like `decodePayload`, in every form of CBOR. Only for a peer's frame whose bytes go no further than this node. */
export const decodeAnyForm = (frame: Uint8Array): ReturnType<typeof decodeValue> => decoded(frame, { anyForm: true });

/** The messages of an upload or a wake: one byte for the type, and the reference. The chunks go through a `ChunkExchange`. */
import { encodeReference, referenceIn, type ValueReference } from '../../../base/encoding/value-reference.ts';

export const valuesProtocol = '/quorate/values/1';
export const wakesProtocol = '/quorate/wakes/1';
export const valueFrameBytes = 38;

/** A node sends `keep`. A validator answers with one of the others, when it is done. */
const types = ['keep', 'whole', 'unknown', 'incomplete', 'malformed'] as const;

/** A reader sends `wake`, and again until the answer is not `waking`. */
const wakeTypes = ['wake', 'whole', 'unknown', 'unavailable', 'waking', 'stranded'] as const;

interface Frame<Type> {
  readonly type: Type;
  readonly value: ValueReference;
}

export type ValueFrame = Frame<(typeof types)[number]>;
export type WakeFrame = Frame<(typeof wakeTypes)[number]>;

const encode = <Type>(all: readonly Type[], { type, value }: Frame<Type>): Uint8Array =>
  Uint8Array.of(all.indexOf(type), ...encodeReference(value));

function decode<Type extends string>(all: readonly Type[], bytes: Uint8Array): Frame<Type> | undefined {
  const [type, value] = [all[bytes[0] ?? -1], referenceIn(bytes.subarray(1))];
  return type && value && { type, value };
}

export const encodeValueFrame = (frame: ValueFrame): Uint8Array => encode(types, frame);
export const decodeValueFrame = (bytes: Uint8Array): ValueFrame | undefined => decode(types, bytes);
export const encodeWakeFrame = (frame: WakeFrame): Uint8Array => encode(wakeTypes, frame);
export const decodeWakeFrame = (bytes: Uint8Array): WakeFrame | undefined => decode(wakeTypes, bytes);

/** The messages of y-websocket, and the mark by which its clients tell the generation of their copy. */
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import { markClient } from '../../base/document-mark.ts';
import { readable } from '../../base/errors.ts';
import { malformed } from './line.ts';

const heads = { step1: [0, 0], step2: [0, 1], update: [0, 2], awareness: [1], denied: [2, 0] } as const;
type Type = keyof typeof heads;
const types = Object.keys(heads) as Type[];

export const writeMessage = (type: Type, bytes: Uint8Array): Uint8Array =>
  encoding.encode((out) => {
    for (const number of heads[type]) encoding.writeVarUint(out, number);
    encoding.writeVarUint8Array(out, bytes);
  });

/** Returns undefined for another type, which an application may have added. */
export function readMessage(data: Uint8Array): { readonly type: Type; readonly bytes: Uint8Array } | undefined {
  const type = types.find((one) => heads[one].every((number, at) => data[at] === number));
  if (type === undefined) return undefined;
  const decoder = decoding.createDecoder(data.subarray(heads[type].length));
  const length = readable(() => decoding.readVarUint(decoder));
  const bytes = decoder.arr.subarray(decoder.pos);
  if (length !== bytes.length) throw malformed('its length is wrong');
  return { type, bytes };
}

/** It fits the 32-bit clocks of other implementations of Yjs. */
const markOf = (generation: number): number => (generation === 0 ? 1 : 2 + (generation % 2 ** 30));

/** Returns an update with one collected range, which shows in nothing but the state vector. */
export const markFor = (generation: number): Uint8Array =>
  encoding.encode((out) => {
    for (const number of [1, 1, markClient, 0, 0, markOf(generation), 0]) encoding.writeVarUint(out, number);
  });

/** Reports whether a well-formed state vector is of a copy from before a deletion. */
export function isOutdated(vector: Uint8Array, generation: number): boolean {
  if (generation === 0) return false;
  const decoder = decoding.createDecoder(vector);
  for (let left = decoding.readVarUint(decoder); left > 0; left--) {
    const [client, clock] = [decoding.readVarUint(decoder), decoding.readVarUint(decoder)];
    if (client === markClient) return clock !== markOf(generation);
  }
  return false;
}

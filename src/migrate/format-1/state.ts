/**
 * Converts snapshots between format 1 and format 5. Format 1 has no format number and no weights. It encodes each
 * reducer's part once more, and the maps twice more. Its quotas do not name the node that is charged for them.
 */
import * as v from 'valibot';
import { decodeValue, encodeValue } from '../../base/encoding/codec.ts';
import type { Value } from '../../base/value.ts';
import { bytes } from '../../protocols/store/machine/shapes.ts';

const common = { time: v.number(), token: v.number(), revision: v.number(), deadlines: v.array(v.unknown()) };
const format1 = v.strictObject({ ...common, reducers: v.array(v.strictTuple([v.string(), bytes()])) });
const format5 = v.object({ ...common, reducers: v.array(v.strictTuple([v.string(), v.unknown()])) });
const rows = v.array(v.array(v.unknown()));

/** The reducers whose size the machine tracks. */
const weighed = ['auction', 'barrier', 'grant', 'machines', 'names'];

function decoded(encoded: unknown): Value {
  const found = decodeValue(v.parse(bytes(), encoded));
  if (found.ok) return found.value;
  throw new Error(`This is not a snapshot of the coordination machine: ${found.reason}`);
}

export function fromFormat1(snapshot: Uint8Array): object {
  const { reducers, ...rest } = v.parse(format1, decoded(snapshot));
  return {
    ...rest,
    format: 5,
    weights: reducers.flatMap(([name, part]) => (weighed.includes(name) ? [[name, 0, part.length, 0]] : [])),
    reducers: reducers.map(([name, part]) => [name, newPart(name, decoded(part))]),
  };
}

function newPart(name: string, part: Value): unknown {
  if (name === 'map') return decoded(part);
  if (name !== 'quotas') return part;
  // Charge the first of the nodes, which end each row. A quota has at least one.
  return v.parse(rows, part).map(([limit, ...rest]) => [limit, v.parse(rows, rest.at(-1))[0]?.[0], ...rest]);
}

/** The parts of later reducers are kept too: new commands may be ordered before format 1 ends. */
export function toFormat1(snapshot: Uint8Array): Uint8Array {
  const { reducers, ...rest } = v.parse(format5, decoded(snapshot));
  return encodeValue({ ...rest, reducers: reducers.map(([name, part]) => [name, encodeValue(oldPart(name, part))]) });
}

function oldPart(name: string, part: unknown): unknown {
  if (name === 'map') return encodeValue(part);
  return name === 'quotas' ? v.parse(rows, part).map((row) => row.toSpliced(1, 1)) : part;
}

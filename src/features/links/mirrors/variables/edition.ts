/**
 * An *edition* is what a site gets of a variable: the inputs of its value at the hub. The site computes the value itself,
 * because a schema or a rule is code, which the node that holds the link may lack.
 */

import * as v from 'valibot';
import type { Value } from '../../../../base/value.ts';
import type { Versioned } from '../../../../protocols/coordination/primitives/atoms/atoms.ts';
import type { SharedEntries } from '../../../../protocols/sharing/shared-entries.ts';
import { bytes, decodedAs, node, whole } from '../../../../protocols/store/declare.ts';
import { fromEntry } from '../../../../protocols/variables/agreed/agreements.ts';
import {
  contributionKey,
  definitionKey,
  isWithdrawal,
  readDefinition,
} from '../../../../protocols/variables/entries.ts';
import { isMeasuresLog } from '../../../../protocols/variables/learning/measures/stored.ts';
import { baseCodec } from '../../../../protocols/variables/learning/sums/codec.ts';
import type { MirrorReading } from '../../../../protocols/variables/mirror.ts';
import { readKept, withKept } from '../../../../protocols/variables/stored/kept.ts';
import type { StoredDefinitions } from '../../../../protocols/variables/stored/stored-definitions.ts';

const entry = v.custom<Value>(() => true);
const agreement = v.optional(v.object({ version: whole(1), value: entry }));
const sums = v.optional(v.object({ version: whole(1), bytes: bytes(baseCodec.maxBytes) }));
const editionSchema = v.object({
  definitions: v.array(v.string()),
  contributions: v.array(v.tuple([node, entry])),
  agreed: agreement,
  brakes: agreement,
  sums,
  measures: sums,
});

export type Edition = v.InferOutput<typeof editionSchema>;

/** One variable on a site's disk. */
export interface VariableCopy {
  readonly reading: MirrorReading;
  /** Returns the same object until the edition changes. */
  edition(): Edition | undefined;
  /** Returns the sums that have left the site's base of a log, and that the edition does not include yet. */
  parcel(log: string): Uint8Array | undefined;
  readonly contentAt: (digest: string) => string | undefined;
  onChange(listener: () => void): () => void;
}

/** Returns the hub's sums of one of the variable's logs. */
export const sumsIn = (edition: Edition | undefined, log: string): Edition['sums'] =>
  isMeasuresLog(log) ? edition?.measures : edition?.sums;

export interface Definitions {
  readonly entries: Pick<SharedEntries, 'of'>;
  readonly stored?: Pick<StoredDefinitions, 'get'> | undefined;
}

export const labelOf = ({ version, digest }: { readonly version: number; readonly digest: string }): string =>
  `${version} ${digest}`;

/** Returns undefined if the variable has no stored value, no brakes and no definition. */
export function editionOf(
  name: string,
  { entries, stored }: Definitions,
  agreed: Versioned<Value> | undefined,
  base: Versioned<Value> | undefined,
  brakes?: Versioned<Value>,
  measures?: Versioned<Value>,
  kept?: Versioned<Value>,
): Edition | undefined {
  const definers = new Map<string, string>();
  for (const [author, given] of entries.of(definitionKey(name))) {
    const definition = readDefinition(given);
    if (definition?.facts['scope'] === 'cluster') definers.set(author, labelOf(definition));
  }
  const last = definers.size === 0 ? readDefinition(stored?.get(name)) : undefined;
  if (last !== undefined) definers.set('', labelOf(last));
  const left = readKept(kept && fromEntry(kept.value, kept.version));
  if (definers.size === 0 && agreed === undefined && brakes === undefined && kept === undefined) return undefined;
  const live = [...entries.of(contributionKey(name))].filter(([author]) => definers.has(author));
  const contributions = withKept(live, left).entries.filter(([, entry]) => !isWithdrawal(entry));
  return {
    definitions: [...new Set(definers.values())].sort(),
    contributions: contributions.map(([author, entry]) => [author, entry]),
    agreed,
    ...(brakes && { brakes }),
    sums: base && { version: base.version, bytes: anonymous(base.value) },
    ...(measures && { measures: { version: measures.version, bytes: anonymous(measures.value) } }),
  };
}

/** Leaves out the writers and the reporters. A reporter is a short hash, against which a site could test users' names. */
function anonymous(stored: Value): Uint8Array {
  const { since = 0, tally } = baseCodec.decode(stored) ?? {};
  return baseCodec.encode({ since, ranges: [], tally: { rows: tally?.rows ?? [], reporters: [] } });
}

const parsed = new WeakMap<Uint8Array, Edition | undefined>();

/** Returns undefined for malformed bytes, and the same object for the same bytes. */
export function readEdition(encoded: Uint8Array | undefined): Edition | undefined {
  if (encoded === undefined) return undefined;
  if (!parsed.has(encoded)) parsed.set(encoded, decodedAs(editionSchema, encoded, encoded.length));
  return parsed.get(encoded);
}

/**
 * How a spec is written in the feeds. Pure.
 * Disks hold entries of every release, and all of them are read here.
 */
import * as v from 'valibot';
import {
  encodeReference,
  maxLargeValueBytes,
  referenceIn,
  type ValueReference,
} from '../../../base/encoding/value-reference.ts';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { latestSave, stamp, versionVectorSchema } from '../../shared/states/version-vector.ts';
import { extendedIn } from '../saves/inline.ts';
import type { Spec } from './spec.ts';

/** How far a term may exceed the latest valid timestamp. The limit rises with time, so a next term always exists. */
const spareTerms = 2 ** 48;
/** The room for `failure`. Every node keeps the specs of all failed agents. */
export const maxFailureBytes = 2_048;
const short = v.pipe(v.string(), v.minLength(1), v.maxLength(256));
const node = v.custom<NodeId>(isNodeId);
const reference = v.pipe(
  v.instance(Uint8Array),
  v.transform((bytes) => referenceIn(bytes) as ValueReference),
  v.check((found) => found !== undefined && found.bytes > 0 && found.bytes <= maxLargeValueBytes),
);
const storedInputSchema = v.strictObject({ 'quorate.stored': reference });
/**
 * Begins the `zone` of an entry whose state or input is not simply in it. No node has such a zone, and `stored` holds
 * the lineage too. So a release that knows no references never starts the agent without its state.
 */
const storedZone = 'of upgraded nodes\n';
const schema = v.object({
  kind: short,
  input: v.optional(v.unknown()),
  state: v.optional(v.unknown()),
  savedAt: v.optional(stamp, 0),
  lineage: v.optional(versionVectorSchema),
  stored: v.optional(v.object({ state: reference, savedAt: stamp, lineage: v.optional(versionVectorSchema) })),
  archivedAt: v.optional(stamp, 0),
  isRecorded: v.optional(v.boolean(), false),
  origin: v.optional(stamp),
  isWaiting: v.optional(v.boolean(), false),
  born: v.optional(stamp, 0),
  term: v.optional(stamp, 0),
  aside: v.optional(stamp),
  at: stamp,
  from: v.optional(stamp, 0),
  host: v.optional(node),
  hasBegun: v.optional(v.boolean(), false),
  hasWorked: v.optional(v.boolean(), false),
  ending: v.optional(v.picklist(['stopped', 'done', 'failed', 'unwanted'])),
  failures: v.optional(stamp, 0),
  avoid: v.optional(v.pipe(v.array(node), v.maxLength(16)), []),
  error: v.optional(v.pipe(v.string(), v.maxLength(1_024))),
  failure: v.optional(v.pipe(v.instance(Uint8Array), v.maxLength(maxFailureBytes))),
  parent: v.optional(short),
  zone: v.optional(short),
  isDeclared: v.optional(v.boolean(), false),
  isPinned: v.optional(v.boolean(), false),
  next: v.optional(node),
});

/** Parses an untrusted entry. Returns undefined if it is malformed, or has a timestamp after `latest`. */
export function readSpec(value: Value, latest: number = Number.POSITIVE_INFINITY): Spec | undefined {
  const parsed = v.safeParse(schema, value);
  if (!parsed.success) return undefined;
  const { input, state, stored, host, ending, error, parent, next, zone, aside, ...rest } = parsed.output;
  const hasReference = zone?.startsWith(storedZone) === true;
  const named = hasReference ? v.safeParse(storedInputSchema, input) : undefined;
  const spec: Spec = {
    ...rest,
    host,
    ending,
    error,
    parent,
    next,
    aside,
    zone: hasReference ? zone.slice(storedZone.length) || undefined : zone,
    input: named?.success ? undefined : (input as Value),
    state: state as Value,
    ...(named?.success && { storedInput: named.output['quorate.stored'] }),
    ...(stored && { state: undefined, stored: stored.state, savedAt: stored.savedAt, lineage: stored.lineage }),
  };
  const isAhead = Math.max(spec.at, spec.born, spec.from, latestSave(spec)) > latest;
  return isAhead || spec.term > latest + spareTerms ? undefined : spec;
}

/** Fields in which 0 and false are not defaults, and must be written. */
const oftenZero: readonly string[] = ['input', 'state', 'aside', 'origin'];

/** Returns the entry of a spec, without the fields that have their default value. */
export function specEntry({ stored, storedInput, ...spec }: Spec): Value {
  const { savedAt, lineage, zone = '' } = spec;
  const entry = {
    ...spec,
    ...((stored ?? storedInput ?? extendedIn(spec.state) ?? extendedIn(spec.input) ?? spec.isRecorded) && {
      zone: storedZone + zone,
    }),
    ...(storedInput && { input: { 'quorate.stored': encodeReference(storedInput) } }),
    ...(stored && {
      savedAt: 0,
      lineage: undefined,
      stored: { state: encodeReference(stored), savedAt, ...(lineage && { lineage }) },
    }),
  };
  const said: Record<string, unknown> = {};
  for (const name in entry) {
    const value = entry[name as keyof typeof entry];
    const isDefault = value === 0 || value === false || (Array.isArray(value) && value.length === 0);
    if (value !== undefined && (!isDefault || oftenZero.includes(name))) said[name] = value;
  }
  return said as Value;
}

/** Decodes the stored errors of runs and tasks. */

import * as v from 'valibot';
import type { Thrown } from '../../../../base/thrown.ts';
import { decodedAs } from '../../../../protocols/store/declare.ts';

const data = v.optional(v.record(v.string(), v.any()));
const plainThrown: v.GenericSchema = v.strictObject({
  ...v.entriesFromList(['name', 'message'], v.string()),
  ...v.entriesFromList(['code', 'base'], v.optional(v.string())),
  ...v.entriesFromList(['data', 'fields'], data),
  cause: v.optional(v.lazy(() => plainThrown)),
});

/** Returns a stored error that is a `Thrown` as it is. `thrownIn` builds an `Error`, which would dominate a count. */
export function plainFailure(stored: Uint8Array): Thrown | undefined {
  return decodedAs(plainThrown, stored, stored.length) as Thrown | undefined;
}

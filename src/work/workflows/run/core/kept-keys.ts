/**
 * The keys that a run takes over from the earlier tries of its work. A step that has failed or was interrupted may have
 * had its effect, and the journal need not even name it. So every step keeps its key, except those that are listed.
 *
 * Steps are named as in their keys: `charge.0` is the first call with the name `charge`.
 */

import * as v from 'valibot';
import { whole } from '../../../../protocols/store/declare.ts';
import { maxCalls } from '../../journal/commands.ts';

const keptKeys = v.object({
  /** What the keys of the unlisted steps begin with. Unset if those get keys of this run. */
  prefix: v.optional(v.string()),
  /** The key of each listed step, or null if it gets one of this run. */
  steps: v.record(v.string(), v.nullable(v.string())),
  /** The encoded `KeptKeys` of the child or callee that a call starts. */
  below: v.record(
    v.string(),
    v.custom<Uint8Array>((value) => value instanceof Uint8Array),
  ),
});
export type KeptKeys = v.InferOutput<typeof keptKeys>;

const unendedCalls = v.array(v.tuple([whole(0, maxCalls - 1), v.string(), v.optional(v.string())]));
/** The calls of a failed run that have no entry: the number, the name, and the id of a child. */
export type UnendedCalls = v.InferOutput<typeof unendedCalls>;

// Any member may have written these notes.
export const keptKeysIn = (note: unknown): KeptKeys | undefined => (v.is(keptKeys, note) ? note : undefined);
export const unendedCallsIn = (note: unknown): UnendedCalls => (v.is(unendedCalls, note) ? note : []);

export function keptKeyOf({ prefix, steps }: KeptKeys, step: string, ownPrefix: string): string {
  const listed = steps[step];
  return listed ?? ((listed === null ? undefined : prefix) ?? ownPrefix) + step;
}

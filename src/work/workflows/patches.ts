/** The list of patches that code declares, and the reasons for which it stops a run (`run/core/patches.ts`). */

import * as v from 'valibot';
import { givenName } from '../../protocols/store/store.ts';

/** The option `patches` of a workflow or kind. Code without a list knows only the patches that it asks for. */
export type PatchList = readonly string[] | undefined;

export const patchList = v.optional(v.array(givenName, 'must be a list of the names that flow.patched gets'));

/** Why a patch keeps some code from continuing a run, even if the names of all calls match. */
export interface PatchConflict {
  readonly name: string;
  /**
   * - `unknown`: the run has taken the patch, and the code does not list it.
   * - `unlisted`: the code asks for the patch, and does not list it.
   * - `retired`: the run is on the old path, which the code no longer has.
   */
  readonly is: 'unknown' | 'unlisted' | 'retired';
  /** Set if code without a list would stop at this patch too, unless it asks for it. */
  readonly stopsAnyCode?: true;
}

export function describeConflict({ name, is }: PatchConflict): string {
  if (is === 'unlisted') return `the code asks for the patch '${name}', which is not in its option patches. Add it.`;
  if (is === 'retired')
    return `it began before the patch '${name}' and needs the old path, which this code has retired. Bring that path back.`;
  return `it has taken the patch '${name}', which this code lacks. Deploy code that has the change. If it no longer asks for the patch, list that in patches.`;
}

/** The finding of a check about code without a list, which nothing stops. */
export const ignoresPatch = (id: string, name: string): string =>
  `Run '${id}' has taken the patch '${name}', which this code never asks for. It would go on, and could repeat an effect or misread a result. If this code is older than that change, give it the option patches, so that the run waits. If it has the change, list '${name}' there.`;

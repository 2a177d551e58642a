/**
 * A *patch* lets changed code keep the old path for the runs that need it. It applies unless the journal has calls from
 * beyond the line that asks for it. A patch that applies is stored with the next call, before that call begins. It takes
 * no number, so the line can be deleted in the end. Only a list of patches then tells that code from code that is older
 * than the change.
 */

import { encodeValue } from '../../../../base/encoding/codec.ts';
import { patchPrefix, type Written } from '../../journal/commands.ts';
import type { PatchConflict, PatchList } from '../../patches.ts';

/** A note with a value does not count as a sign of life of the code (`crashes.ts`). */
const applies = encodeValue(true);

export class Patches {
  /** The patches of earlier owners, each with the highest call that was recorded before it. */
  readonly recorded = new Map<string, number>();
  /** Whether each patch applies that the code has asked for. The first answer holds for the whole run. */
  readonly answers = new Map<string, boolean>();
  /** The notes of the patches that wait to be stored with the next call. */
  readonly notes: Written[] = [];
  readonly #listed: PatchList;

  constructor(listed: PatchList) {
    this.#listed = listed;
  }

  /** `wasPassed` says whether earlier code has gone past the line that asks for the patch. */
  answer(name: string, wasPassed: boolean): void {
    if (this.answers.has(name)) return;
    const isRecorded = this.recorded.has(name);
    this.answers.set(name, isRecorded || !wasPassed);
    if (!isRecorded && !wasPassed) this.notes.push({ kind: 'began', name: patchPrefix + name, value: applies });
  }

  /** Returns why the code may not take a patch. `wasPassed` says whether the journal has calls from beyond its line. */
  conflictOver(name: string, isRetired: boolean, wasPassed: boolean): PatchConflict | undefined {
    if (this.#listed?.includes(name) === false) return { name, is: 'unlisted' };
    const isTaken = this.answers.get(name) ?? (this.recorded.has(name) || !wasPassed);
    return isRetired && !isTaken ? { name, is: 'retired' } : undefined;
  }

  /** Returns the conflict if the run took a patch before this call that is not in the code's list. */
  conflictBefore(call: number): PatchConflict | undefined {
    const name = this.#listed && this.unknownBefore(call);
    return name === undefined ? undefined : { name, is: 'unknown' };
  }

  /** Returns the latest patch that the run took before this call, and that the code neither lists nor has asked for. */
  unknownBefore(call: number): string | undefined {
    const isKnown = (name: string): boolean => this.answers.has(name) || this.#listed?.includes(name) === true;
    return [...this.recorded].findLast(([name, before]) => before < call && !isKnown(name))?.[0];
  }
}

/**
 * A *patch* lets changed code keep the old path for the runs that need it. It applies unless the journal has calls from
 * beyond the line that asks for it. A patch that applies is stored with the next call, before that call begins. It takes
 * no number, so the line can be deleted in the end. Only a list of patches then tells that code from code that is older
 * than the change. So code that neither lists a patch nor has asked for it by that call cannot go on.
 */

import { encodeValue } from '../../../../base/encoding/codec.ts';
import { decoded } from '../../failures.ts';
import { type Entry, patchPrefix, type Written } from '../../journal/commands.ts';
import type { PatchConflict, PatchList } from '../../patches.ts';

interface Recorded {
  /** The highest call that was recorded before the patch. */
  readonly after: number;
  /** The call with which it was stored. A note that has none stops only code with a list. */
  call: number | undefined;
}

export class Patches {
  /** The patches of earlier owners. */
  readonly recorded = new Map<string, Recorded>();
  /** Whether each patch applies that the code has asked for. The first answer holds for the whole run. */
  readonly answers = new Map<string, boolean>();
  /** The patches that wait to be stored with the next call. */
  readonly unstored: string[] = [];
  readonly #listed: PatchList;

  constructor(listed: PatchList) {
    this.#listed = listed;
  }

  /** Takes the note of an earlier owner. */
  learn({ name = '', value }: Entry, after: number): void {
    const call = value instanceof Uint8Array ? decoded(value) : undefined;
    this.recorded.set(name.slice(patchPrefix.length), { after, call: typeof call === 'number' ? call : undefined });
  }

  /** Returns the notes to store with this call. With their value, they are no sign of life of the code (`crashes.ts`). */
  takeNotes(call: number): Written[] {
    return this.unstored
      .splice(0)
      .map((name) => ({ kind: 'began', name: patchPrefix + name, value: encodeValue(call) }));
  }

  /** The code that has led to this call does not run again, so it cannot ask for its patches. */
  skip(call: number): void {
    for (const patch of this.recorded.values()) if (patch.call === call) patch.call = undefined;
  }

  /** `wasPassed` says whether earlier code has gone past the line that asks for the patch. */
  answer(name: string, wasPassed: boolean): void {
    if (this.answers.has(name)) return;
    const isRecorded = this.recorded.has(name);
    this.answers.set(name, isRecorded || !wasPassed);
    if (!isRecorded && !wasPassed) this.unstored.push(name);
  }

  /** Returns why the code may not take a patch. `wasPassed` says whether the journal has calls from beyond its line. */
  conflictOver(name: string, isRetired: boolean, wasPassed: boolean): PatchConflict | undefined {
    if (this.#listed?.includes(name) === false) return { name, is: 'unlisted' };
    const isTaken = this.answers.get(name) ?? (this.recorded.has(name) || !wasPassed);
    return isRetired && !isTaken ? { name, is: 'retired' } : undefined;
  }

  /** Returns the conflict if the run has taken a patch that is not in the code's list. */
  conflictWithList(): PatchConflict | undefined {
    return this.#listed && this.#unknown(this.unknownBefore(Infinity));
  }

  /** Returns the conflict if the run took a patch before this call that the code does not know. */
  conflictBefore(call: number): PatchConflict | undefined {
    if (this.#listed !== undefined) return this.#unknown(this.unknownBefore(call));
    return this.#unknown(this.#lastUnknown((patch) => (patch.call ?? Infinity) <= call));
  }

  /** Returns the latest patch that the run took before this call, and that the code neither lists nor has asked for. */
  unknownBefore(call: number): string | undefined {
    return this.#lastUnknown(({ after }) => after < call);
  }

  #lastUnknown(isDue: (patch: Recorded) => boolean): string | undefined {
    const isKnown = (name: string): boolean => this.answers.has(name) || this.#listed?.includes(name) === true;
    return [...this.recorded].findLast(([name, patch]) => isDue(patch) && !isKnown(name))?.[0];
  }

  #unknown(name: string | undefined): PatchConflict | undefined {
    if (name === undefined) return undefined;
    return { name, is: 'unknown', ...(this.recorded.get(name)?.call !== undefined && { stopsAnyCode: true }) };
  }
}

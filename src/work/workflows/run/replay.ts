/**
 * The first phase of an execution, in which the code retraces what earlier owners have recorded. The code may have
 * changed since, so it has no effect until it has made every recorded call: no step begins, and no call is written.
 *
 * A *patch* lets changed code keep the old path for the runs that need it. It applies unless the journal has calls from
 * beyond the line that asks for it. A patch that applies is stored with the next call, before that call begins. It takes
 * no number, so the line can be deleted in the end. Only a list of patches then tells that code from code that is older
 * than the change (`patches.ts`).
 */

import { encodeValue } from '../../../base/encoding/codec.ts';
import { type Entry, isPatchNote, patchPrefix, type Written } from '../journal/commands.ts';
import type { PatchConflict, PatchList } from '../patches.ts';
import { lossNote } from './crash-isolation.ts';

/** A note with a value does not count as a sign of life of the code (`crash-isolation.ts`). */
const applies = encodeValue(true);

export class Replay {
  /** The code has retraced the journal once it has received this many entries. */
  #length = 0;
  /** Set until the code has retraced the journal. Resolves with false if it differs. */
  #end: PromiseWithResolvers<boolean> | undefined;
  #heldWrites: (() => void)[] = [];
  /** Set while a patch is being stored. */
  #storing: Promise<boolean> | undefined;
  /** The patches in the journal, each with the highest call that was recorded before it. */
  readonly #recorded = new Map<string, number>();
  readonly #answers = new Map<string, boolean>();
  #unrecorded: string[] = [];
  #highestCall = -1;
  /** The index of the last entry that says that an owner was lost. */
  #lastLoss = -1;

  #isDry: boolean;
  readonly #listed: PatchList;

  /** The replay of a dry run never ends. */
  constructor(isDry: boolean, listed: PatchList) {
    this.#listed = listed;
    this.#isDry = isDry;
    if (isDry) this.#end = Promise.withResolvers();
  }

  /** Holds back all effects until `release`, as in a dry run. */
  prolong(): void {
    this.#isDry = true;
    this.#end = Promise.withResolvers();
  }

  release(): void {
    this.#isDry = false;
    this.finish();
  }

  /** Call it for the entries that the journal has before the code starts. */
  learn(entry: Entry, index: number): void {
    const { kind, call, name = '' } = entry;
    if (call !== undefined) {
      this.#length = index + 1;
      this.#highestCall = Math.max(this.#highestCall, call);
      this.#end ??= Promise.withResolvers();
    } else if (isPatchNote(entry)) this.#recorded.set(name.slice(patchPrefix.length), this.#highestCall);
    else if (kind === 'lost' || (kind === 'began' && name === lossNote)) this.#lastLoss = index;
  }

  get isOn(): boolean {
    return this.#end !== undefined;
  }

  get highestCall(): number {
    return this.#highestCall;
  }

  get patches(): string[] {
    return [...this.#recorded.keys()];
  }

  /** Whether a patch waits to be stored with the next call. */
  get hasNotes(): boolean {
    return this.#unrecorded.length > 0;
  }

  isRetracedBy(delivered: number): boolean {
    return delivered >= this.#length;
  }

  /** Returns a promise if no step may begin yet. It resolves with false if none ever may. */
  get ready(): Promise<boolean> | undefined {
    return this.#storing ?? this.#end?.promise;
  }

  /** Makes a write once the code has retraced the journal. Writes keep their order. */
  hold(write: () => Promise<void>): Promise<void> {
    return this.#end === undefined
      ? write()
      : new Promise((resolve) => void this.#heldWrites.push(() => resolve(write())));
  }

  /** Lets the code have effects. */
  finish(): void {
    const end = this.#end;
    if (end === undefined || this.#isDry) return;
    this.#end = undefined;
    for (const write of this.#heldWrites.splice(0)) write();
    end.resolve(true);
  }

  /** Drops all that the code has asked for, because it differs from the journal. */
  fail(): void {
    this.#heldWrites = [];
    this.#end?.resolve(false);
  }

  /** Returns whether a lost owner had the entry at this index. It may then have begun steps that it did not record. */
  wasLostAfter(index: number): boolean {
    return this.#lastLoss > index;
  }

  /** Returns why the code may not take a patch. `wasPassed` says whether the journal has calls from beyond its line. */
  conflictOver(name: string, isRetired: boolean, wasPassed: boolean): PatchConflict | undefined {
    if (this.#listed?.includes(name) === false) return { name, is: 'unlisted' };
    const isTaken = this.#answers.get(name) ?? (this.#recorded.has(name) || !wasPassed);
    return isRetired && !isTaken ? { name, is: 'retired' } : undefined;
  }

  /** Returns the conflict if the run took a patch before this call that is not in the code's list. */
  conflictBefore(call: number): PatchConflict | undefined {
    const name = this.#listed && this.#recorded.size > 0 ? this.unknownPatch(call) : undefined;
    return name === undefined ? undefined : { name, is: 'unknown' };
  }

  /** The first answer holds for the whole run. `wasPassed` says whether earlier code has gone past this line. */
  patched(name: string, wasPassed: boolean): boolean {
    const known = this.#answers.get(name);
    if (known !== undefined) return known;
    const answer = this.#recorded.has(name) || !wasPassed;
    this.#answers.set(name, answer);
    if (answer && !this.#recorded.has(name)) this.#unrecorded.push(name);
    return answer;
  }

  /** Returns the notes of the patches that apply and are not in the journal, if there are any. */
  takeNotes(): Written[] | undefined {
    if (this.#unrecorded.length === 0) return undefined;
    return this.#unrecorded.splice(0).map((name) => ({ kind: 'began', name: patchPrefix + name, value: applies }));
  }

  /** Holds back the steps until `stored` resolves, so that no older code takes the old path after the new one. */
  awaitNotes(stored: Promise<boolean>): void {
    const storing: Promise<boolean> = Promise.all([this.ready, stored]).then(([isReady = true, isStored]) => {
      if (this.#storing === storing && isReady && isStored) this.#storing = undefined;
      return isReady && isStored;
    });
    this.#storing = storing;
  }

  /** Returns the latest patch that the run took before this call, and that the code neither lists nor has asked for. */
  unknownPatch(call: number): string | undefined {
    const isKnown = (name: string): boolean => this.#answers.has(name) || this.#listed?.includes(name) === true;
    return [...this.#recorded].findLast(([name, before]) => before < call && !isKnown(name))?.[0];
  }
}

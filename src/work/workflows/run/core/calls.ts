/**
 * The calls of a run: their numbers, their idempotency keys, and what the journal says about those that have not ended.
 * With that, a new owner continues each wait and retry where the last owner was.
 *
 * A step may have taken effect although the journal says nothing of it, so its key must be the same under the code of the
 * next deploy. A key by name is. A run whose head says so has keys by position, which move.
 */

import { hash } from 'node:crypto';
import { maxNameLength } from '../../../../protocols/store/declare.ts';
import type { Entry } from '../../journal/commands.ts';
import type { Head, KeptKeys } from '../../journal/replies.ts';
import { keptKeyOf } from './kept-keys.ts';

export interface KeyScheme extends Pick<Head, 'id'> {
  /** A number that sets the keys apart, if an earlier run may have had this id. */
  readonly mark: number | undefined;
  /** The validators fix this before the run's first step, so that no deploy changes the keys of an open run. */
  readonly hasNamedKeys: boolean;
}

/** What the core reads of a call. */
export interface CallTerms {
  /** A child's call begins even in a run that has failed, to find a child that an earlier owner has started. */
  readonly isChild?: boolean | undefined;
  /** The call waits for the action of an agent. */
  readonly hasCallee?: boolean | undefined;
  /** The call acts on the notes that the validators add to its wait. */
  readonly onNote?: ((number: number, note: unknown) => void) | undefined;
  /** The encoded question of an approval. */
  readonly question?: Uint8Array | undefined;
}

/** How many attempts of a step have failed, and the date of the last failure. */
interface Failures {
  readonly name: string;
  readonly tries: number;
  readonly at: number;
}

/** What the journal says about a call since its last outcome. */
interface Progress {
  /** The names under which the call has begun. A stored journal has several if its code was changed meanwhile. */
  readonly names: string[];
  waitingSince?: number;
  failures?: Failures;
  /** The name under which a note shows the call in the run's history. */
  shownAs?: string;
}

export const isOutcome = ({ kind }: { readonly kind: string }): boolean => kind === 'done' || kind === 'failed';

/** A key goes into HTTP headers and into the ids of children, so a long or unusual name is replaced by its hash. */
const spelled = (name: string): string =>
  /^[\w-]{1,24}$/.test(name) ? name : `~${hash('sha256', name, 'hex').slice(0, 16)}`;

/** Returns the id of a child for the key of its call. A long one keeps its start, which says where the run belongs. */
export const childIdOf = (key: string): string =>
  key.length <= maxNameLength
    ? key
    : `${key.slice(0, maxNameLength - 33).toWellFormed()}~${hash('sha256', key, 'hex').slice(0, 32)}`;

export class Calls<Call> {
  /** How many calls the code has made. */
  made = 0;
  mark: KeyScheme['mark'];
  /** Set if the run repeats the work of another. */
  kept: KeptKeys | undefined;
  /** The calls whose outcomes the code has not received. */
  readonly open = new Map<number, Call>();
  /** The calls that are in the journal and that the code has not made yet. */
  readonly ahead = new Map<number, { readonly name: string; readonly stage: 'begun' | 'waits' | 'settled' }>();
  /** How many calls have each name, and for each call its name and how many earlier ones had that. */
  #named: { readonly counts: Map<string, number>; readonly names: string[]; readonly repeats: number[] } | undefined;
  #progress: Map<number, Progress> | undefined;
  /** For each entry that was added while the run had no owner, the date at which the run got one. It is sparse. */
  readonly #heardAt: number[] = [];
  #unheard: number[] | undefined = [];
  readonly #scheme: KeyScheme;

  constructor(scheme: KeyScheme) {
    this.#scheme = scheme;
    this.mark = scheme.mark;
  }

  /** Takes the next number for a call of this name. */
  take(name: string): number {
    this.#named ??= { counts: new Map(), names: [], repeats: [] };
    const earlier = this.#named.counts.get(name) ?? 0;
    this.#named.counts.set(name, earlier + 1);
    this.#named.names.push(name);
    this.#named.repeats.push(earlier);
    this.ahead.delete(this.made);
    return this.made++;
  }

  /** Returns whether no other call is open, in the code or in the journal. */
  isOnly(call: number): boolean {
    return this.open.size === 1 && this.open.has(call) && this.ahead.size === 0;
  }

  /** The first recorded call that the code has not made. */
  get nextRecorded(): { readonly name: string; readonly isAfterGap: boolean } | undefined {
    const { ahead, made } = this;
    const number = ahead.has(made) ? made : ahead.keys().reduce((a, b) => Math.min(a, b), Infinity);
    const call = ahead.get(number);
    return call && { name: call.name, isAfterGap: number > made };
  }

  onEntry(entry: Entry, index: number): void {
    const { kind, at, call, name = '' } = entry;
    if (kind === 'taken') {
      for (const earlier of this.#unheard ?? []) this.#heardAt[earlier] = at;
      this.#unheard = undefined;
    } else if (kind === 'lost' || kind === 'left' || kind === 'refused') this.#unheard ??= [];
    else if (kind === 'started' || isOutcome(entry)) this.#unheard?.push(index);
    if (call === undefined) return;
    if (call >= this.made && this.ahead.get(call)?.stage !== 'settled')
      this.ahead.set(call, { name, stage: isOutcome(entry) ? 'settled' : kind === 'waits' ? kind : 'begun' });
    if (kind === 'waits' || kind === 'began' || kind === 'retrying') this.#noteProgress(call, entry);
    else this.#forgetProgress(call);
  }

  #noteProgress(call: number, { kind, at, name = '', tries = 0, value }: Entry): void {
    this.#progress ??= new Map();
    const progress = this.#progress.get(call) ?? { names: [] };
    this.#progress.set(call, progress);
    if (kind === 'waits') progress.waitingSince = at;
    else if (!progress.names.includes(name)) progress.names.push(name);
    if (kind === 'retrying') progress.failures = { name, tries, at };
    if (kind === 'began' && value !== undefined) progress.shownAs = name;
  }

  /** Several names stay, because the key of the call's undo depends on them. */
  #forgetProgress(call: number): void {
    const names = this.#progress?.get(call)?.names;
    if (names !== undefined && names.length > 1) this.#progress?.set(call, { names });
    else this.#progress?.delete(call);
  }

  /** Returns the earliest date at which the code could have received an entry. */
  heardAt(index: number, { at }: Entry): number {
    return this.#heardAt[index] ?? at;
  }

  waitingSince(call: number): number | undefined {
    return this.#progress?.get(call)?.waitingSince;
  }

  /** Returns whether the journal has a note that shows this call in the run's history. */
  isShown(call: number, name: string): boolean {
    return this.#progress?.get(call)?.shownAs === name;
  }

  /** Returns the failures of a step, or those of its undo once the step is done. */
  failuresOf(call: number, name: string): Failures | undefined {
    const failures = this.#progress?.get(call)?.failures;
    return failures?.name === name ? failures : undefined;
  }

  get keyPrefix(): string {
    const { id } = this.#scheme;
    return this.mark === undefined ? `${id}/` : `${id}~${this.mark}/`;
  }

  nameOf(call: number): string {
    return this.#named?.names[call] ?? '';
  }

  /** Returns the part of a named key that names the call. With `shift`, it names a later call of that name. */
  stepOf(call: number, name: string, shift = 0): string {
    return `${spelled(name)}.${(this.#named?.repeats[call] ?? 0) + shift}`;
  }

  /** Returns the idempotency key of a step, which it may share with the same step in other tries of the run. */
  stepKeyOf(call: number, name: string): string {
    return this.kept ? keptKeyOf(this.kept, this.stepOf(call, name), this.keyPrefix) : this.keyOf(call, name);
  }

  /** Returns the encoded keys that the child or callee of a call keeps. */
  keptBelow(call: number): Uint8Array | undefined {
    return this.kept?.below[this.stepOf(call, this.nameOf(call))];
  }

  /** Returns a key that no call of any other run has. */
  keyOf(call: number, name: string): string {
    if (this.#scheme.hasNamedKeys) return this.keyPrefix + this.stepOf(call, name);
    // Other steps may have begun in the place of this one, before the code was changed.
    const names = this.#progress?.get(call)?.names ?? [];
    const predecessors = names.includes(name) ? names.indexOf(name) : names.length;
    return `${this.keyPrefix}${call}${predecessors === 0 ? '' : `~${predecessors}`}`;
  }

  /** Returns the names of the calls from this number on, each with how many calls have it in all. */
  countsSince(call: number): [name: string, count: number][] {
    const named = this.#named;
    return [...new Set(named?.names.slice(call))].map((name) => [name, named?.counts.get(name) ?? 0]);
  }
}

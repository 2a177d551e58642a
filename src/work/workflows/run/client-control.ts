/** What an execution does only for code that runs in a client (docs/protocol/serving-replay.md). */

import type { ClientControl, EagerPermit, MarkedCall } from '../../../base/forwarding.ts';
import type { StuckReason } from '../failures.ts';
import type { Attempts } from './attempts.ts';
import type { Marks } from './marks.ts';
import type { OpenCalls } from './open-calls.ts';
import type { Replay } from './replay.ts';
import type { StepKeys } from './step-keys.ts';

interface ClientParts {
  readonly calls: OpenCalls;
  readonly keys: StepKeys;
  readonly marks: Marks;
  readonly replay: Replay;
  readonly attempts: Attempts;
  /** Returns whether the next step needs no note before it begins, and will get its number. */
  readonly isUnhindered: () => boolean;
  /** Returns whether an owner was lost that had come as far as the code has now. */
  readonly wasLostHere: () => boolean;
  readonly refuse: (why: StuckReason) => void;
  /** Stops the run if the code may not take this patch. */
  readonly checkPatch: (name: string, isRetired: boolean) => void;
}

export class ClientCode implements ClientControl {
  /** The call that is being made must be in the journal before it begins. */
  isNoteDue = false;
  readonly #parts: ClientParts;

  constructor(parts: ClientParts) {
    this.#parts = parts;
  }

  get patches(): readonly string[] {
    return this.#parts.replay.patches;
  }

  get callsAhead(): number {
    const { calls, replay, wasLostHere } = this.#parts;
    return wasLostHere() ? Number.MAX_SAFE_INTEGER : Math.max(0, replay.highestCall + 1 - calls.made);
  }

  takePatch(name: string, isRetired: boolean): void {
    this.#parts.checkPatch(name, isRetired);
    this.#parts.replay.patched(name, false);
  }

  marked(given: string, isNoteDue: boolean, call: () => void): MarkedCall | undefined {
    const { calls, marks, refuse } = this.#parts;
    const number = calls.made;
    const written = calls.ahead.get(number);
    if (written?.phase !== 'settled') marks.unwritten.set(number, given);
    this.isNoteDue = isNoteDue;
    try {
      call();
    } finally {
      this.isNoteDue = false;
      if (calls.made === number) marks.unwritten.delete(number);
    }
    if (written === undefined || calls.made === number) return undefined;
    return {
      recorded: () => marks.recorded(number),
      refuse: () => refuse({ call: number + 1, was: written.name, is: written.name, hasOtherItem: true }),
    };
  }

  permitEagerStep(): EagerPermit | undefined {
    const { calls, keys, replay, attempts, isUnhindered } = this.#parts;
    if (calls.size > 0 || replay.ready !== undefined || replay.hasNotes || !isUnhindered()) return undefined;
    const reserved = attempts.reserve(calls.made);
    return reserved && { ...reserved, keys: keys.forecast(calls.made) };
  }
}

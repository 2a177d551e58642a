/** What the validators store about the messages of a run, and about a run that is a message. */

import { table } from '../../../protocols/store/declare.ts';
import { runField } from '../../../work/workflows/journal/rows/fields.ts';
import type { Route } from '../../../work/workflows/journal/rows/message.ts';
import type { Reading } from '../../../work/workflows/journal/rows/reading.ts';

export type Callee = {
  readonly id: string;
  readonly agent: string;
  readonly route: Route;
  /** The agreed time at which the call is recalled, until that has happened. */
  readonly recall?: number | 'sent';
};
/** The run that each open `flow.call` waits for. */
export const callees = table<[run: number, call: number], Callee>('journal.callee');

/** How many rows a run has in `callees`. */
export const calleeCount = runField<number>(60, 0);
/** The run has rows in `staged` that are not being released yet (`send.ts`). */
export const hasStaged = runField<boolean>(63, false);
/** The ids of the first messages that left with the run's end, for which there are no entries. */
export const sentAtEnd = runField<string[] | undefined>(64, undefined);
/** For a message: how many tries have failed before this one (`retries.ts`). */
export const failedTries = runField<number>(81, 0);

type HeldReading = Pick<Reading, 'since' | 'expiresInMs'> & { readonly slot?: string | undefined };
/** Set while the message may yet be dropped (`readings.ts`). */
export const asReading = runField<HeldReading | undefined>(82, undefined);

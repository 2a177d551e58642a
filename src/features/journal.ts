/** The parts that features add to the journal. */

import { ListingJournalReducer } from '../migrate/noted-waits.ts';
import { cleanupsPart } from '../work/workflows/journal/cleanups.ts';
import { pausesPart } from '../work/workflows/journal/pauses/part.ts';
import type { JournalReducer } from '../work/workflows/journal/reducer.ts';
import type { Declared } from '../work/workflows/journal/rows/change.ts';
import { signedAnswersPart } from './links/validator/signed-answers.ts';
import { messagesPart } from './messages/validator/part.ts';
import { roundsPart } from './rounds/validator/part.ts';
import { waitKinds } from './waits.ts';

/** Stored logs replay with the parts in this order, so a new one goes last. */
export const declared: Declared = {
  parts: [messagesPart, roundsPart, signedAnswersPart, pausesPart, cleanupsPart],
  waits: waitKinds,
};

export const createJournal = (): JournalReducer => new ListingJournalReducer(declared);

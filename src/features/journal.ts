/** The parts that features add to the journal. */

import { ListingJournalReducer } from '../migrate/noted-waits.ts';
import { cleanupsPart } from '../work/workflows/journal/cleanups.ts';
import type { JournalReducer } from '../work/workflows/journal/reducer.ts';
import { Declared } from '../work/workflows/journal/rows/change.ts';
import { bulkPart } from './bulk/validator/part.ts';
import { chainsPart } from './chains/validator/part.ts';
import { signedAnswersPart } from './links/validator/signed-answers.ts';
import { calleesPart } from './messages/validator/callees.ts';
import { messagesPart } from './messages/validator/part.ts';
import { pausesPart } from './pauses/validator/part.ts';
import { roundsPart } from './rounds/validator/part.ts';
import { selectionsPart } from './selections/validator/part.ts';
import { waitKinds } from './waits.ts';

/** Stored logs replay with the parts in this order, so a new one goes last. */
const parts = [
  messagesPart,
  roundsPart,
  signedAnswersPart,
  pausesPart,
  cleanupsPart,
  calleesPart,
  chainsPart,
  selectionsPart,
  bulkPart,
];

export const declared = new Declared(parts, waitKinds);

export const createJournal = (): JournalReducer => new ListingJournalReducer(declared);

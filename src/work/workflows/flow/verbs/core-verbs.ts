/** The verbs that every flow has. `features/verbs.ts` adds those of the features. */

import type { Verbs } from '../verb.ts';
import { arriveVerb } from './arrive.ts';
import { allVerb, mapVerb, raceVerb } from './concurrency.ts';
import { findVerb } from './find.ts';
import { auctionVerb, proposeVerb } from './gatherings.ts';
import { continueVerb, patchedVerb, replayVerb } from './history.ts';
import { lockVerb, semaphoreVerb } from './locks.ts';
import { childVerb, stepVerb } from './steps.ts';
import { variableVerb } from './variable.ts';
import { approveVerb, eventVerb, sleepVerb } from './waiting.ts';

export const coreVerbs: Verbs = {
  ofFlows: [
    ...[stepVerb, childVerb, patchedVerb, continueVerb, replayVerb],
    ...[sleepVerb, eventVerb, approveVerb, mapVerb, allVerb, raceVerb],
    ...[findVerb, variableVerb, lockVerb, semaphoreVerb, arriveVerb, proposeVerb, auctionVerb],
  ],
  ofActions: [],
};

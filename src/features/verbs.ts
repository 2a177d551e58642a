/** All verbs of a node: the core's, and those of the features. Their public types are in `api.ts`. */

import type { Verbs } from '../work/workflows/flow/verb.ts';
import { coreVerbs } from '../work/workflows/flow/verbs/core-verbs.ts';
import { allocateVerb } from './allocation/flow/allocate.ts';
import { messageVerbs } from './messages/flow/verbs.ts';
import { askVerb } from './rounds/flow/ask.ts';

export const verbs: Verbs = {
  ofFlows: [...coreVerbs.ofFlows, ...messageVerbs.ofFlows, askVerb, allocateVerb],
  ofActions: [...coreVerbs.ofActions, ...messageVerbs.ofActions],
};

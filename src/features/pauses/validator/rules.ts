/** What each format has changed for pauses. */
import { defineRules, type Rule } from '../../../protocols/store/declare.ts';
import type { Sort } from './commands.ts';

export const pauseRules = defineRules({
  /** A kind or an agent can be paused. */
  pauses: 10,
  /** A workflow can be paused. */
  workflowPauses: 11,
});

export const ruleOf = (sort: Sort): Rule => (sort === 'workflow' ? pauseRules.workflowPauses : pauseRules.pauses);

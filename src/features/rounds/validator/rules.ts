/** What each format has changed for rounds. */
import { defineRules } from '../../../protocols/store/declare.ts';

export const roundRules = defineRules({
  /** The built-in rules of a round need a quorum by default, and an award has a time limit. */
  strictRounds: 12,
});

/** What each format has changed for rounds. */
import { defineRules } from '../../../protocols/store/declare.ts';

export const roundRules = defineRules({
  /** The statement of a round can leave out the errors of some participants. */
  withheldErrors: 11,
});

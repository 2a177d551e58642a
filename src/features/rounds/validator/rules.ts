/** What each format has changed for rounds. */
import { defineRules } from '../../../protocols/store/declare.ts';

export const roundRules = defineRules({
  /** The statement of a round can leave out the errors of some participants. */
  withheldErrors: 11,
  /** An asker can hold a round, which then keeps its participants from expiring until its decision. */
  heldRounds: 11,
  /** The built-in rules of a round need a quorum by default, and an award has a time limit. */
  strictRounds: 12,
});

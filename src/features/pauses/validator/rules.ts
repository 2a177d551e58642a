/** What each format has changed for pauses. */
import { defineRules } from '../../../protocols/store/declare.ts';

export const pauseRules = defineRules({
  /** A kind or an agent can be paused. */
  pauses: 10,
});

/** What each format has changed for the expiry of idle agents. */
import { defineRules } from '../../../protocols/store/declare.ts';

export const expiryRules = defineRules({
  /** A kind can let its idle agents expire. */
  idleExpiry: 10,
  /** An expired agent leaves no tombstone, and frees its idempotency keys. */
  freshAfterExpiry: 11,
  /** An agent that an open wait names, in any home, does not expire. */
  awaitedAgents: 11,
});

/** What each format has changed for bulk changes. */
import { defineRules } from '../../../protocols/store/declare.ts';

export const bulkRules = defineRules({
  /** The workflow of bulk changes is reserved, and a run of it that nobody serves is announced. */
  bulkChanges: 10,
});

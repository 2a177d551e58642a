/** What each format has changed for export and import. */
import { defineRules } from '../../../protocols/store/declare.ts';

export const transferRules = defineRules({
  /** Data can be imported. */
  imports: 10,
});

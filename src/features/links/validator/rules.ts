/** What each format has changed for links. */
import { defineRules } from '../../../protocols/store/declare.ts';

export const linkRules = defineRules({
  /** A hub keeps the dates at which it has rotated its key. */
  rotationDates: 10,
  /** A hub has named grants and enrolment keys, and a site keeps a voucher of its admission. */
  enrolment: 10,
  /** A site can take over the link and the unsent messages of a group that its devices have left. */
  formerGroups: 11,
});

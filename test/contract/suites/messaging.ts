/** Conformance suite for `Messaging`. */

import { suite } from '../../../src/conformance/suite.ts';
import { callCases } from './messaging-calls.ts';
import { errorCases } from './messaging-errors.ts';
import { manyCases } from './messaging-many.ts';
import { schemaCases } from './messaging-schemas.ts';
import { streamCases } from './messaging-streams.ts';
import type { MessagingSubject } from './messaging-subject.ts';

export const messagingConformance = suite<MessagingSubject>({
  ...callCases,
  ...errorCases,
  ...manyCases,
  ...schemaCases,
  ...streamCases,
});

/** Conformance suite for `Registry`. One of its cases registers 10,000 agents. */
import { registrationCases } from './registry-changes.ts';
import { queryCases } from './registry-queries.ts';
import { readCases } from './registry-reads.ts';
import type { RegistrySubject } from './registry-subject.ts';
import { toolCases } from './registry-tools.ts';
import { suite } from './suite.ts';

export const registryConformance = suite<RegistrySubject>({
  ...registrationCases,
  ...queryCases,
  ...readCases,
  ...toolCases,
});

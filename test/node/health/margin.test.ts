import { expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { ofMargin } from '../../../src/node/health/margin.ts';

const [a, b, c] = [...'abc'] as [NodeId, NodeId, NodeId];
const findings = (seats: Parameters<typeof ofMargin>[0]) => [...ofMargin(seats, (id) => id)];

it('does not advise to replace the validator that has the intact copy', () => {
  const seats = { validators: [a, b, c], present: [a, b], quorum: 2 };
  expect(findings({ ...seats, fork: { forgetful: a, intact: c } })[0]?.advice).toContain('do not replace c');
  // The other nodes do not know of the fork.
  expect(findings(seats)[0]?.advice).toContain('follow the advice of its own health. Replace one only if it is lost');
});

it('accepts one validator where the options ask for that', () => {
  const seats = { validators: [a], present: [a], quorum: 1, hasShrunk: true };
  expect(findings(seats)[0]?.found).toContain('one disk holds everything');
  expect(findings({ ...seats, staysSmall: true })).toEqual([]);
});

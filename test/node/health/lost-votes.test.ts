import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { ofFork } from '../../../src/node/health/lost-votes.ts';

const [first, second] = ['shop-1', 'shop-2'] as [NodeId, NodeId];

test('warns against keeping the copy of a validator that has decided alone, and of no other', () => {
  expect(ofFork({ forgetful: first, intact: first }, String).advice).toContain('shop-1 decided alone');
  expect(ofFork({ forgetful: first, intact: second }, String).advice).not.toContain('decided alone');
});

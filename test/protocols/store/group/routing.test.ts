import { expect, it, vi } from 'vitest';
import { routeMessage } from '../../../../src/protocols/store/group/routing.ts';

it.each([
  ['a node of another group', 'ours', [['coordination: another group']]],
  ['a node that is starting', undefined, []],
])('what %s counts when it drops a message', (_, group, counted) => {
  const count = vi.fn();
  const to = { traffic: { count }, finder: { announcements: { groupOf: () => 'theirs' } }, group };
  routeMessage(to as never, 'peer' as never, Uint8Array.of(1));
  expect(count.mock.calls).toEqual(counted);
});

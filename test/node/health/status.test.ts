import { expect, it } from 'vitest';
import { feedStatus } from '../../../src/node/health/status.ts';
import { storeOf } from '../../crdt/feeds/feed-harness.ts';

it('lists feeds under the released names of their stores', () => {
  const feeds = storeOf('alice');
  for (const store of ['members', 'registry', 'variables', 'entries'] as const) feeds.set(store, 'key', 1);
  feeds.flush();
  expect(feedStatus(feeds).map(({ store }) => store)).toEqual(['members', 'registry', 'variables', 'counters']);
});

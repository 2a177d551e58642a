import { expect, test, vi } from 'vitest';
import { RowReplicator } from '../../../../src/protocols/store/group/state/row-replicator.ts';
import { RowTree } from '../../../../src/storage/tree/row-tree.ts';
import { ManualClock } from '../../../manual-clock.ts';

test('checkpoints in quick succession share the writes that delete their pages', async () => {
  const [clock, tree, onFailed] = [new ManualClock(), new RowTree(), vi.fn()];
  const pages = { fetch: vi.fn() };
  const parts = { tree, clock, pages, onFailed, hasPeers: false, isSuspect: false, inherited: [] };
  const keeper = new RowReplicator({ ...parts, servedAt: () => Number.NEGATIVE_INFINITY });
  keeper.start();
  const times = new Set<number>();
  const remove = tree.store.delete.bind(tree.store);
  vi.spyOn(tree.store, 'delete').mockImplementation((name) => {
    if (tree.store.has(name)) times.add(clock.now());
    remove(name);
  });
  for (let seq = 1; seq <= 100; seq++) {
    tree.put('row', Uint8Array.of(seq));
    const reference = tree.seal() as string;
    await keeper.store({ seq, reference });
    keeper.onStable(seq, reference);
    clock.turn(50);
  }
  expect(times.size).toBeLessThanOrEqual(10);
  clock.turn(3_000);
  expect(tree.store.names('', 100)).toEqual([tree.seal()]);
  expect(onFailed).not.toHaveBeenCalled();
});

import * as v from 'valibot';
import { expect, test } from 'vitest';
import { done } from '../../../../src/protocols/store/machine/context.ts';
import type { AnyRowReducer } from '../../../../src/protocols/store/machine/row-reducer.ts';
import { clientOf, type GroupNode, GroupWorld } from './group-world.ts';

test('deadlines that one batch leaves over are handled without a pause', async () => {
  const count = 5_000;
  let rung = 0;
  const bells: AnyRowReducer = {
    name: 'bells',
    commands: v.object({ kind: v.string() }),
    queries: v.never(),
    quotaClassOf: () => 'new',
    query: () => done(),
    apply(_, { schedule, client, time }) {
      const at = Math.floor(time) + 1_000;
      for (let key = 0; key < count; key++) schedule({ at, key, kind: 'timer' }, { node: client, name: 'all' });
      return done();
    },
    expire: () => void rung++,
  };
  const group = new GroupWorld({ seed: 1, validators: 1, f: 0, reducers: () => [bells] });
  const [node] = (await group.found()) as [GroupNode];
  await group.world.settled(clientOf(node).submit({ kind: 'bells.set' } as never));
  const executed = () => node.ordering.validator?.replica.status().executed ?? 0;
  const before = executed();
  await group.world.run(1_200);
  expect(rung).toBe(count);
  expect(executed() - before).toBeGreaterThan(2);
});

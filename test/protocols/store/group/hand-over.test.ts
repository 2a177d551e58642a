/** The only validator hands its role to another node, over the simulated network. */
import { expect, test } from 'vitest';
import { CounterReducer } from '../../../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { clientOf, type GroupNode, GroupWorld } from './group-world.ts';

const add = (node: GroupNode) => clientOf(node).submit({ kind: 'counter.add', name: 'c', amount: 1 } as never);
const value = (node: GroupNode, options = {}) =>
  clientOf(node).query({ kind: 'counter.value', name: 'c' } as never, options);

/** A counter with a final result that validators sign. */
class Certified extends CounterReducer {
  settled(...asked: Parameters<CounterReducer['query']>) {
    const answer = this.query(...asked);
    return answer.ok && answer.value === 1 ? 'one' : undefined;
  }
}

async function founded() {
  const reducers = () => [new Certified()];
  const group = new GroupWorld({ seed: 1, reducers, validators: 1, f: 0, trustChanges: true });
  const [founder] = (await group.found()) as [GroupNode];
  const [heir, other] = [await group.join(1), await group.join(2)];
  await group.world.settled(add(other));
  return { group, world: group.world, founder, heir, other };
}

test('an heir that lacks the state answers no read and denies no result', async () => {
  const { world, founder, heir } = await founded();
  await world.settled(founder.ordering.reconfigure([heir.id], 0));
  await world.until(() => heir.ordering.validator !== undefined, 20_000);
  expect(heir.ordering.validator?.group.epoch).toBe(0);
  const certificate = clientOf(heir).certify({ kind: 'counter.value', name: 'c' } as never);
  const answers = Promise.all([value(heir), value(heir, { consistency: 'local' }), certificate]);
  expect(await world.settled(answers)).toMatchObject([{ value: 1 }, { value: 1 }, { epoch: 1 }]);
});

test('a node that was idle meanwhile finds the heir without a failed command', async () => {
  const { world, founder, heir, other } = await founded();
  await world.settled(founder.ordering.reconfigure([heir.id], 0));
  await world.until(() => heir.ordering.validator?.group.epoch === 1, 20_000);
  world.crash(founder.network);
  expect(await world.settled(add(other))).toEqual({ ok: true, value: 2 });
});

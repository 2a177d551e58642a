/** What one command costs the validators. The table in docs/protocol/pbft.md gives the same counts. */
import { expect, test, vi } from 'vitest';
import { CounterReducer } from '../../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { SignatureVerifier } from '../../../src/protocols/pbft/driver/verifier.ts';
import { pbftProtocol } from '../../../src/protocols/store/group/traffic.ts';
import { clientOf, type GroupNode, GroupWorld } from '../../protocols/store/group/group-world.ts';
import { count } from './count.ts';

const hopMs = 1;

async function costOf({ world }: GroupWorld, node: GroupNode) {
  const client = clientOf(node);
  const add = async (): Promise<number> => {
    const began = world.now;
    const answer = client.submit({ kind: 'counter.add', name: 'c', amount: 1 } as never);
    const tookMs = await world.settled(answer.then(() => world.now - began));
    await world.run(3 * hopMs);
    return Math.round(tookMs / hopMs);
  };
  await add();
  await world.run(2_000);
  // After a pause, the first request also goes to a backup.
  await add();
  await add();
  using signed = vi.spyOn(SignatureVerifier.prototype, 'remember');
  using checked = vi.spyOn(SignatureVerifier.prototype, 'verify');
  let hops = 0;
  const { frames, syncs } = await count(async () => {
    hops = await add();
  });
  const messages = frames[pbftProtocol] ?? 0;
  return { messages, hops, syncs, signatures: signed.mock.calls.length, checks: checked.mock.calls.length };
}

test.each([
  { validators: 1, f: 0, from: 'a validator', messages: 0, hops: 0, syncs: 1, signatures: 0, checks: 0 },
  { validators: 1, f: 0, from: 'another node', messages: 2, hops: 2, syncs: 1, signatures: 0, checks: 0 },
  { validators: 3, f: 0, from: 'another node', messages: 10, hops: 3, syncs: 3, signatures: 0, checks: 0 },
  { validators: 4, f: 1, from: 'another node', messages: 29, hops: 5, syncs: 8, signatures: 5, checks: 12 },
])('a command from $from to a group of $validators', async ({ validators, f, from, ...cost }) => {
  const reducers = () => [new CounterReducer()];
  const group = new GroupWorld({ seed: 1, validators, f, reducers, world: { delay: () => hopMs } });
  const [first] = await group.found();
  expect(await costOf(group, from === 'a validator' ? (first as GroupNode) : await group.join(1))).toEqual(cost);
});

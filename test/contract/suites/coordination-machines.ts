/** Conformance suite for `StateMachines`. */
import assert from 'node:assert/strict';
import { failure, generousMs, type MeshSubject, nodeAt, numbers, suite } from '../../../src/conformance/suite.ts';
import { defineStateMachine } from '../../../src/protocols/coordination/primitives/state-machines/define.ts';
import type {
  AnyStateMachine,
  StateMachines,
} from '../../../src/protocols/coordination/primitives/state-machines/state-machines.ts';

/** Keeps a sum that must not fall below zero. Replies with the sum and the command's context. */
const purse = defineStateMachine({
  name: 'conformance-purse',
  version: 1,
  initial: () => ({ sum: 0, commands: 0 }),
  apply: (state, amount: number, { client, time, nextToken }) => {
    const sum = state.sum + amount;
    if (sum < 0) throw new RangeError('never below zero');
    return { state: { sum, commands: state.commands + 1 }, result: { sum, client, time, token: nextToken() } };
  },
  query: (state, of: 'sum' | 'commands') => state[of],
});

/** A machine that no validator has. */
const unknown = defineStateMachine({
  name: 'conformance-unknown',
  version: 1,
  initial: () => 0,
  apply: (state, _command: undefined) => ({ state, result: 0 }),
});

/** The machines that every validator under test must have in `coordination.machines`. */
export const conformanceMachines: readonly AnyStateMachine[] = [purse];

async function purses(subject: MeshSubject<StateMachines>) {
  await subject.nodes[0].stateMachine(purse).ready({ timeoutMs: generousMs });
  return (index: number) => nodeAt(subject, index).stateMachine(purse);
}

export const stateMachinesConformance = suite<MeshSubject<StateMachines>>({
  'every command runs once, in the same order for all nodes': async (subject) => {
    const at = await purses(subject);
    const results = await Promise.all(numbers(30).map((index) => at(index).submit(1)));
    assert.equal(await at(1).query('commands'), 30);
    const inOrder = results.sort((a, b) => a.sum - b.sum);
    for (const [index, { sum, token, time }] of inOrder.entries()) {
      assert.equal(sum, index + 1);
      const before = inOrder[index - 1];
      assert.ok(before === undefined || (token > before.token && time >= before.time));
    }
  },

  'a rejected command changes nothing': async (subject) => {
    const at = await purses(subject);
    await at(0).submit(3);
    await failure('HANDLER_FAILED', () => at(1).submit(-4), { machine: 'conformance-purse' });
    assert.equal(await at(0).query('sum'), 3);
    assert.equal(await at(0).query('commands'), 1);
    assert.equal((await at(1).submit(-3)).sum, 0);
  },

  'a machine does not run until all validators have it': async ({ nodes: [node] }) => {
    const machine = node.stateMachine(unknown);
    const missing = { name: 'conformance-unknown' };
    const { data } = await failure('STATE_MACHINE_MISSING', () => machine.submit(undefined), missing);
    assert.ok(Array.isArray(data['waitingFor']) && data['waitingFor'].length > 0);
    await failure('STATE_MACHINE_MISSING', () => machine.query(undefined));
    await failure('TIMED_OUT', () => machine.ready({ timeoutMs: 50 }));
  },
});

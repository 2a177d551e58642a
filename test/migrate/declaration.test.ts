/** When a group leaves an earlier format. */
import { execFileSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { decodeValue, encodeValue } from '../../src/base/encoding/codec.ts';
import { createIdentity } from '../../src/base/identity/identity.ts';
import type { NodeId } from '../../src/base/identity/node-id.ts';
import { defineStateMachine } from '../../src/index.ts';
import { formatMachines, withoutAbsent as goingOnToday } from '../../src/migrate/format-machine.ts';
import { wouldDiverge } from '../../src/migrate/machine.ts';
import { loadMigrations } from '../../src/migrate/reducers.ts';
import { createMachine } from '../../src/node/reducers.ts';
import { asStateMachine } from '../../src/protocols/coordination/primitives/state-machines/define.ts';
import type { Member } from '../../src/protocols/membership/membership.ts';
import { defineGroup } from '../../src/protocols/store/group/definition.ts';
import { continueGroup } from '../../src/protocols/store/group/recovery.ts';
import { simulateMesh } from '../../src/testing.ts';

await loadMigrations();

const validators = [1, 2, 3].map((seed) => createIdentity(new Uint8Array(32).fill(seed)).id);
const many = Array.from({ length: 64 }, (_, n) =>
  defineStateMachine({ name: `m${n}`, version: 1, initial: () => n, apply: (state) => ({ state, result: state }) }),
);
const upTo6 = [['quorate.format', 6]];
const upTo7 = [['quorate.format', 7], ...upTo6];
const upTo8 = [['quorate.format', 8], ...upTo7];
const upTo9 = [['quorate.format', 9], ...upTo8];
const upTo10 = [['quorate.format', 10], ...upTo9];
const upTo11 = [['quorate.format', 11], ...upTo10];
const today = formatMachines.map(({ name, version }) => [name, version]);
const goingOn = (format: number) => ['quorate.format.without-absent', format];
const withoutAbsent = [...goingOnToday.map(({ version }) => goingOn(version)), ...today];
const withoutAbsentIn11 = [goingOn(11), goingOn(10), ...upTo11];
const withoutAbsentIn10 = [goingOn(10), goingOn(9), ...upTo10];
const withoutAbsentIn9 = [goingOn(9), goingOn(8), ...upTo9];
const withoutAbsentIn8 = [goingOn(8), goingOn(7), ...upTo8];
const applications = many.map(({ name }) => [name, 1]);

function group() {
  const machine = createMachine(() => true, many.map(asStateMachine));
  let seq = 0;
  const declare = (at: number, machines: unknown[]) => {
    const context = { seq: ++seq, time: seq, client: validators[at] as NodeId, validators };
    return decodeValue(machine.apply(encodeValue({ kind: 'machines.declare', machines }), context));
  };
  return { machine, declare };
}

test('the founding state is the same without the code of format 5, which its snapshots need', () => {
  // This process has loaded that code.
  const program = `const { createMachine } = await import('${new URL('../../src/node/reducers.ts', import.meta.url)}');
    const machine = createMachine(() => true, []);
    console.log(Buffer.from(machine.snapshot()).toString('hex'));
    try { machine.restore(machine.snapshot()); } catch (error) { console.log(error.name); }`;
  const printed = execFileSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' });
  const founding = group().machine.snapshot();
  expect(printed.split('\n')).toEqual([Buffer.from(founding).toString('hex'), 'FormatNotLoadedError', '']);
  group().machine.restore(founding);
});

describe('a group without rows', () => {
  test('goes on without a validator that has never declared, once a majority says so', () => {
    const { machine, declare } = group();
    declare(0, withoutAbsent);
    declare(1, today);
    expect(machine.format).toBe(5);
    declare(1, withoutAbsent);
    expect(machine.format).toBe(12);
    const diverging = (member: Partial<Member>) =>
      validators.filter((id) => wouldDiverge(id, machine, { get: () => member as Member }));
    expect(diverging({ formats: { wire: 2, state: 11 } })).toEqual([validators[2]]);
    expect(diverging({ formats: { wire: 2, state: 12 } })).toEqual([]);
  });

  test('goes on to format 11 if that majority has a validator of f4040973, and then waits for all', () => {
    const { machine, declare } = group();
    declare(0, withoutAbsent);
    declare(1, withoutAbsentIn11);
    expect(machine.format).toBe(11);
    declare(1, today);
    expect(machine.format).toBe(11);
    declare(2, today);
    expect(machine.format).toBe(12);
  });

  test.each([
    ['f4040973', upTo11, [7, 8, 9, 10, 11, 11]],
    ['d0f56c56', upTo10, [7, 8, 9, 10, 10, 12]],
    ['da49738e', upTo9, [7, 8, 9, 9, 11, 11]],
    ['9a22271f', upTo8, [7, 8, 8, 10, 10, 12]],
    ['ca58568b', upTo7, [7, 7, 9, 9, 11, 11]],
    ['40d65591', upTo6, [6, 8, 8, 10, 10, 12]],
    ['bfe389bf', applications, [5, 8, 8, 10, 10, 12]],
  ])('waits for a validator of %s only while that can be a peer, or clients can work', (_, declared, formats) => {
    const { machine, declare } = group();
    declare(2, declared);
    const ofEachRelease = [
      [goingOn(7), ...upTo7],
      withoutAbsentIn8,
      withoutAbsentIn9,
      withoutAbsentIn10,
      withoutAbsentIn11,
      withoutAbsent,
    ];
    const afterEachRelease = ofEachRelease.map((machines) => {
      for (const at of [0, 1]) declare(at, machines);
      return machine.format;
    });
    expect(afterEachRelease).toEqual(formats);
  });
});

test('a group that is restored from the last release begins in the newest format', () => {
  const { machine, declare } = group();
  for (const at of [0, 1, 2]) declare(at, upTo11);
  const former = defineGroup('mesh', validators, 0);
  expect(machine.format).toBe(11);
  continueGroup({ former, machine, founder: createIdentity(), wallMs: 9 }, { executed: 3, time: 3 });
  expect(machine.format).toBe(12);
});

test('a log in which the last release has reported a restore replays in its own format', () => {
  const { machine } = group();
  const context = { seq: 1, time: 1, client: validators[0] as NodeId, validators: validators.slice(0, 1) };
  machine.apply(encodeValue({ kind: 'machines.declare', machines: upTo11 }), context);
  expect(decodeValue(machine.apply(encodeValue({ kind: 'restored' }), context))).toMatchObject({ value: [undefined] });
  expect(machine.format).toBe(11);
});

test('64 active machines do not keep a group in format 5, which takes no longer declarations', () => {
  const { machine, declare } = group();
  const all = [...today, ...applications];
  for (const at of [0, 1, 2]) declare(at, applications);
  expect(declare(0, all)).toMatchObject({ value: ['INVALID_ARGUMENT', { reason: 'malformed' }] });
  for (const at of [0, 1, 2]) declare(at, all.slice(0, 64));
  expect([machine.format, declare(0, all)]).toMatchObject([12, { value: [undefined] }]);
});

test('a new group with 64 machines has the newest format and runs them all', async () => {
  await using simulation = await simulateMesh({ nodes: [{ coordination: { machines: many } }] });
  const { coordination } = simulation.nodes[0]!;
  for (const at of [0, 63]) {
    await coordination.stateMachine(many[at]!).ready();
    expect(await coordination.stateMachine(many[at]!).submit(null)).toBe(at);
  }
  await coordination.storage();
  expect(coordination.status().notUpgraded).toBeUndefined();
});

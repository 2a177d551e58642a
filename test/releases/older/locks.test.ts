/** Up to format 6, today's rules of locks, counters and sequences compute what the reducers of 40d65591 compute. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { encodePayload } from '../../../src/base/encoding/codec.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { MemoryLockReducer } from '../../../src/migrate/format-6/locks.ts';
import { MemoryNumberReducer } from '../../../src/migrate/format-6/numbers.ts';
import {
  CounterReducer,
  SequenceReducer,
} from '../../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { idOf } from '../../protocols/coordination/primitives/locks/log.ts';
import { outcomeOf, type Step, traffic } from '../../protocols/coordination/primitives/locks/traffic.ts';
import { seeds } from '../../simulation/seeds.ts';
import { sourcesOf } from '../sources.ts';

const sources = sourcesOf('40d65591', 'src', 'package.json');
afterAll(() => sources[Symbol.dispose]());
const load = (file: string) => createRequire(import.meta.url)(join(sources.folder, 'src/protocols/coordination', file));

function both(maxBytes?: number): readonly [released: CoordinationMachine, today: CoordinationMachine] {
  const [grants, numbers] = [load('primitives/grants/reducer.ts'), load('primitives/atoms/number-reducers.ts')];
  const released = [new grants.GrantReducer(), new numbers.CounterReducer(), new numbers.SequenceReducer()];
  const today = [new CounterReducer(), new SequenceReducer()].map((reducer) => new MemoryNumberReducer(reducer));
  return [
    new (load('machine/machine.ts').CoordinationMachine)(released, maxBytes),
    new CoordinationMachine([new MemoryLockReducer(), ...today], maxBytes),
  ];
}

const seen = (machine: CoordinationMachine, step: Step): string =>
  [...outcomeOf(machine, step), machine.work, machine.nextDeadline()].join();
const snapshotOf = (machine: CoordinationMachine): string => Buffer.from(machine.snapshot()).toString('hex');

test.each(seeds(8))('the same answers, events, work and snapshots (seed %i)', (seed) => {
  // Every fourth run is short of room.
  const [released, today] = both(seed % 4 === 0 ? 6_000 : undefined);
  for (const step of traffic(seed, 1_000, seed % 2 === 0 ? 50_000 : 3_000)) {
    expect(seen(today, step)).toBe(seen(released, step));
    if (step.context.seq % 10 === 0) expect(snapshotOf(today)).toBe(snapshotOf(released));
    if (step.context.seq % 130 === 0) today.restore(released.snapshot());
  }
});

test('the same limits of locks and of their endings', () => {
  const [released, today] = both();
  const refusals = new Set<string>();
  let seq = 0;
  const send = (node: number, command: object): void => {
    const context = { seq: ++seq, time: 1_000, client: `node${node}` as NodeId, validators: [] };
    const step = { command: encodePayload(command, 1_000), context, queries: [] };
    const expected = seen(released, step);
    if (seen(today, step) !== expected) expect.fail(`Command ${seq} has another outcome.`);
    const limit = /grants(-per-node)?/.exec(Buffer.from(expected, 'hex').toString('latin1'));
    if (limit !== null) refusals.add(limit[0]);
  };
  const lock = { kind: 'grant.acquire', sort: 'lock', permits: 1, count: 1, leaseMs: 1_000, waitMs: 0 };
  for (let n = 0; n < 50_100; n++) send(Math.floor(n / 4_100), { ...lock, name: String(n), id: idOf(n), epoch: 1 });
  send(0, { ...lock, name: '0', id: idOf(60_000), epoch: 2 });
  for (let n = 0; n < 21_000; n++) send(100 + Math.floor(n / 130), { kind: 'grant.withdraw', id: idOf(n) });
  expect([...refusals]).toEqual(['grants-per-node', 'grants']);
  expect(snapshotOf(today) === snapshotOf(released)).toBe(true);
});

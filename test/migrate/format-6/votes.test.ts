import { expect, test } from 'vitest';
import { MemoryBarriers } from '../../../src/migrate/format-6/barriers.ts';
import { MemoryProposals } from '../../../src/migrate/format-6/proposals.ts';
import { converters } from '../../../src/migrate/reducers.ts';
import { BarrierReducer } from '../../../src/protocols/coordination/primitives/barrier/reducer.ts';
import { ProposalsReducer } from '../../../src/protocols/coordination/primitives/proposals/reducer.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { costly, seeds } from '../../simulation/seeds.ts';
import { outcomeOf, traffic, verify } from './vote-traffic.ts';

class Converting extends CoordinationMachine {
  constructor() {
    super([new MemoryBarriers(verify), new MemoryProposals()]);
  }

  toRows(): void {
    this.convert(7, [new BarrierReducer(verify), new ProposalsReducer()], converters);
  }
}

test.each(seeds(costly(10)))('rows answer as memory does, wherever the state is converted (seed %i)', (seed) => {
  const length = 1_000;
  const memory = new Converting();
  const converted = new Map([0, 1, 2, 3].map((n) => [(n * length) / 4 + (n && (seed * 37) % 250), new Converting()]));
  for (const step of traffic(seed, length, memory)) {
    converted.get(step.context.seq - 1)?.toRows();
    const expected = outcomeOf(memory, step).join();
    for (const machine of converted.values()) {
      if (step.context.seq % 50 === 0) machine.restore(machine.snapshot());
      expect(outcomeOf(machine, step).join()).toBe(expected);
    }
  }
  for (const machine of converted.values()) {
    expect(machine.storedBytes).toBeGreaterThan(500);
    for (let day = 1; machine.nextDeadline() !== undefined; day++) {
      const context = { seq: length + day, time: day * 1e9, client: '' as never, validators: [] };
      outcomeOf(machine, { command: { kind: 'tick' }, context, queries: [] });
    }
    // Only the number of the last proposal stays.
    expect(machine.storedBytes).toBeLessThan(25);
  }
});

test('a blank state stays blank', () => {
  const machine = new Converting();
  machine.toRows();
  expect([machine.format, machine.storedBytes, machine.isBlank()]).toEqual([7, 0, true]);
});

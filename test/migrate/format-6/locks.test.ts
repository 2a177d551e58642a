import { expect, test } from 'vitest';
import { MemoryLockReducer } from '../../../src/migrate/format-6/locks.ts';
import { MemoryNumberReducer } from '../../../src/migrate/format-6/numbers.ts';
import { converters } from '../../../src/migrate/reducers.ts';
import {
  CounterReducer,
  SequenceReducer,
} from '../../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { LockReducer } from '../../../src/protocols/coordination/primitives/locks/reducer.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { outcomeOf, traffic } from '../../protocols/coordination/primitives/locks/traffic.ts';
import { costly, seeds } from '../../simulation/seeds.ts';

class Converting extends CoordinationMachine {
  constructor() {
    const numbers = [new CounterReducer(), new SequenceReducer()].map((today) => new MemoryNumberReducer(today));
    super([new MemoryLockReducer(), ...numbers]);
  }

  toRows(): void {
    this.convert(7, [new LockReducer(), new CounterReducer(), new SequenceReducer()], converters);
  }
}

// Each run ends within two minutes. After those, only queries differ: they may find an ending for longer in rows.
test.each(seeds(costly(12)))('rows answer as memory does, wherever the state is converted (seed %i)', (seed) => {
  const length = 300;
  const memory = new Converting();
  const converted = new Map([0, 1, 2, 3].map((n) => [(n * length) / 4 + (n && seed % 75), new Converting()]));
  for (const step of traffic(seed, length, 6_000)) {
    converted.get(step.context.seq - 1)?.toRows();
    const expected = outcomeOf(memory, step);
    for (const machine of converted.values()) {
      if (step.context.seq % 50 === 0) machine.restore(machine.snapshot());
      expect(outcomeOf(machine, step)).toEqual(expected);
    }
  }
  expect([...converted.values()].map(({ format }) => format)).toEqual([7, 7, 7, 7]);
});

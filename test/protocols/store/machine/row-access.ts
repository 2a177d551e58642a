import { vi } from 'vitest';
import type { CoordinationMachine } from '../../../../src/protocols/store/machine/machine.ts';

/** Returns a function that tells how many rows the machine has read or written since its last call. */
export function countRowAccess({ tree }: CoordinationMachine): () => number {
  const spies = (['get', 'ceiling', 'lower', 'put', 'delete'] as const).map((method) => vi.spyOn(tree, method));
  return () => {
    const count = spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0);
    for (const spy of spies) spy.mockClear();
    return count;
  };
}

import { expect, it, vi } from 'vitest';
import { encodeValue } from '../../src/base/encoding/codec.ts';
import { createMesh } from '../../src/index.ts';
import { CoordinationMachine } from '../../src/protocols/store/machine/machine.ts';
import { tablesOfRows, usesOfAgents, usesOfCoordination, usesOfWork } from '../linearizability/cluster/names.ts';

const hourMs = 3_600_000;

/** Uses every part of a mesh under so many names, and returns the rows of each table some hours later. */
async function rowsAfter(names: number, hours: number): Promise<Map<string, string[]>> {
  using applying = vi.spyOn(CoordinationMachine.prototype, 'apply');
  const mesh = await createMesh();
  const uses = Object.entries({ ...usesOfAgents(mesh), ...usesOfWork(mesh), ...usesOfCoordination(mesh) });
  for (let round = 0; round < names; round++) await Promise.all(uses.map(([part, use]) => use(`${part}-${round}`)));
  await mesh.stop();

  const machine = applying.mock.contexts.at(-1) as CoordinationMachine;
  const [, last] = applying.mock.lastCall as Parameters<CoordinationMachine['apply']>;
  let { seq } = last;
  for (let time = last.time; time < last.time + hours * hourMs; time += hourMs / 10)
    machine.apply(encodeValue({ kind: 'tick' }), { ...last, seq: ++seq, time });
  return Map.groupBy(tablesOfRows(machine.tree), (table) => table);
}

async function grownAfter(hours: number): Promise<string[]> {
  const few = await rowsAfter(1, hours);
  const more = await rowsAfter(3, hours);
  return [...more].filter(([table, rows]) => rows.length > (few.get(table)?.length ?? 0)).map(([table]) => table);
}

/** `documents.deletion` has the hashes of a fixed number of the latest tombstones. */
const lasting = ['documents.deletion', 'documents.owner', 'documents.tombstone', 'journal.used', 'states.filter'];

const afterAWeek = [...lasting, 'states.tombstone', 'due.spare'].sort();

it('a day after its data has gone, a name has left only tombstones, marks, bits in filters, and its deletion in the log', async () => {
  expect(await grownAfter(25)).toEqual([...afterAWeek, 'operations.entry', 'operations.term'].sort());
});

it('a deletion by code has left the operations log after a week', async () => {
  expect(await grownAfter(7 * 24 + 1)).toEqual(afterAWeek);
});

it("an agent's tombstone and its deadline are gone after 90 days", async () => {
  expect(await grownAfter(91 * 24)).toEqual(lasting);
});

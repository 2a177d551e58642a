/** What barrier commands cost the validators is charged to their client, whose budget in a batch then limits it. */
import { expect, test } from 'vitest';
import { defaultParameters } from '../../../../../src/protocols/pbft/group.ts';
import { At, identityOf, nobody, Table } from './table.ts';

/** How many commands like the last one a client may run in a batch, not counting their results. */
const allowed = ({ machine }: Table): number => defaultParameters.maxResultBytes / 2 / machine.work;

test('signatures are charged, also false ones', () => {
  const table = new Table();
  const at = new At(table, table.open({ participants: 2 }));
  const forged = { ...at.signed(identityOf(1), 'a', 'z'), as: 'b' };
  at.relay(nobody, 'z', Array(64).fill(forged));
  expect(allowed(table)).toBeLessThan(4);
});

test('a command at a crowded barrier is charged for the crowd', () => {
  const table = new Table();
  const at = new At(table, table.open({ perZone: { y: 1, z: 1_000 }, onLost: 'proceed' }));
  for (let n = 0; n < 1_000; n++) at.arrive(nobody, `${n}`);
  at.report(nobody);
  expect(allowed(table)).toBeLessThan(300);
  expect(at.arrive(nobody, 'one too many')).toMatchObject({ code: 'LIMIT_EXCEEDED' });
  expect(allowed(table)).toBeLessThan(300);
});

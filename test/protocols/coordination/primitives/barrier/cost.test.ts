/** What barrier commands cost the validators is charged to their client, whose budget in a batch then limits it. */
import { expect, test } from 'vitest';
import { defaultParameters } from '../../../../../src/protocols/pbft/group.ts';
import { countRowAccess } from '../../../store/machine/row-access.ts';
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

test.each([
  { perZone: { y: 1, z: 1_000 } },
  { participants: 1_001 },
  { participants: Array.from({ length: 1_001 }, (_, n) => `${n}`) },
])('a command at a crowded barrier touches few rows (%#)', (who) => {
  const table = new Table();
  const at = new At(table, table.open({ ...who, onLost: 'proceed' }));
  const touched = countRowAccess(table.machine);
  let most = 0;
  const measure = (): void => {
    most = Math.max(most, touched());
  };
  for (let n = 0; n < 1_000; n++) {
    table.time += 1;
    at.arrive(nobody, `${n}`);
    measure();
  }
  // The first hundred fall silent, one after the other.
  for (let n = 0; n < 100; n++) {
    at.renew(nobody, `${900 + n}`);
    measure();
    at.withdraw(nobody, `${500 + n}`);
    measure();
    table.pass(n === 0 ? 9_001 : 1);
    measure();
  }
  expect(at.status()).toMatchObject({ generation: 1, arrivedCount: 800 });
  expect(most).toBeLessThan(60);
});

/** The example imports the package, so it runs in a process of its own. `test/network` has it on real links. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { execArgv } from '../../programs.ts';

const program = `
import { simulateMesh } from 'quorate/testing';
import { ledger, pricesIn, tillIn } from './agents.ts';
import grant from './grant.json' with { type: 'json' };

const sim = await simulateMesh({ nodes: [{}, { zone: 'site', link: { grant } }, { zone: 'member', mode: 'hybrid' }] });
const [office, ...shops] = sim.nodes;
office.agents.host(ledger);
await pricesIn(office).set('Tea', 3);
await sim.advance(5_000);
for (const shop of shops) {
  const till = shop.agents.host(tillIn(shop)).get(shop.status().home);
  await till.sell('Tea');
  await sim.advance(20_000);
  console.log(till.id, (await shop.agents.inspect(till.id)).state.counted);
}
await sim.stop();
`;

it('runs the agents of examples/shops at a linked site and at a hybrid member', async () => {
  const cwd = join(import.meta.dirname, '../../../examples/shops');
  const printed = await promisify(execFile)(process.execPath, [...execArgv, '--input-type=module', '-e', program], {
    cwd,
  });
  expect(printed).toEqual({ stdout: 'till/site 1\ntill/member 1\n', stderr: '' });
});

// The office: the validator of the whole mesh, and the host of the ledger.
import { createMesh } from 'quorate';
import { ledger } from './agents.ts';
import { common, office } from './mesh.ts';

const mesh = await createMesh({ ...common, mode: 'cluster', name: 'office', listen: [office] });
const ledgers = mesh.agents.host(ledger);

console.log('The office is open.');
for await (const shops of ledgers.watch('all')) {
  for (const [shop, { sales, takings }] of Object.entries(shops)) console.log(`${shop}: ${sales} sold for €${takings}`);
}

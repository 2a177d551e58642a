/** A node with a data directory. */
import { createMesh } from '../../src/index.ts';
import { obey } from './side.ts';

const [dataDir = '', ...bootstrap] = process.argv.slice(2);
const mesh = await createMesh({ mode: 'cluster', mesh: 'documents', discover: false, dataDir, bootstrap });
// Loads the code for documents, which the reference has loaded too when its time starts.
await (await mesh.documents.open('other')).close();

obey({
  address: mesh.status().addresses[0] ?? '',
  open: () => mesh.documents.open('text'),
  stop: () => mesh.stop(),
});

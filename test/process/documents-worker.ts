/** A node that opens a document, prints its entries, and then adds entries for ever. It prints each once it is saved. */
import { createMesh } from 'quorate';

const { options, writes } = JSON.parse(process.argv[2] as string);
const mesh = await createMesh({ mode: 'cluster', logLevel: 'silent', ...options });
console.log(JSON.stringify({ address: mesh.status().addresses[0] }));
if (writes !== undefined) {
  const doc = await mesh.documents.open('../Plan é');
  for (let number = 0; ; number++) {
    doc.getMap('entries').set(`${writes} ${number}`, 'x'.repeat(1_000));
    await doc.saved();
    console.log(JSON.stringify({ saved: `${writes} ${number}` }));
  }
}

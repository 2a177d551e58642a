// The kitchen's display: a site of its own, in the shop's crew. It prints each order.
import { createMesh } from 'quorate';
import { kitchen } from './agents.ts';

const [name] = process.argv.slice(2);
// The key is in QUORATE_LINK. At this level, the log tells of each neighbour and uplink that comes or goes.
const mesh = await createMesh({ mesh: 'example-shops', link: { name, neighbours: true }, logLevel: 'info' });
console.log('The kitchen is open.');
mesh.agents.host(kitchen);

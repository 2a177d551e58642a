/** A node that finds its mesh by mDNS. It must run only on a host of `hosts.ts`, whose packets go nowhere else. */
import { networkInterfaces } from 'node:os';
import { mdns } from '@libp2p/mdns';
import { createMesh } from 'quorate';

const [name = '', meshName = '', address = ''] = process.argv.slice(2);
const outer = Object.values(networkInterfaces()).flatMap(
  (all) => all?.filter((one) => !one.internal && one.family === 'IPv4') ?? [],
);
if (!outer.some((one) => one.address.startsWith('11.77.0.')) || outer.length !== 2)
  throw new Error('Not on a host of the test.');

const mesh = await createMesh({
  mode: 'cluster',
  mesh: meshName,
  networkKey: false,
  listen: [`/ip4/${address}/tcp/4700`],
  libp2p: { peerDiscovery: [mdns({ interval: 1_000 })] },
  logLevel: 'error',
});
await mesh.registry.register(name, () => name);
let rivals = 0;
mesh.on('rivalValidators', () => rivals++);
process.on('message', () => {
  const agents = mesh.registry.count();
  process.send?.({ agents, group: mesh.coordination.status().group, rivals });
});
process.on('disconnect', () => process.exit());
process.send?.('started');

/** Listens on an address, searches once, and answers each message with what its beacon knows. */
import assert from 'node:assert';
import { realClock } from '../../src/base/runtime/clock.ts';
import { Libp2pLinkTransport } from '../../src/p2p/link/libp2p-transport.ts';

const [name, group, listen] = process.argv.slice(2) as [string, string, string];
const transport = new Libp2pLinkTransport({ clock: realClock, onError: assert.ifError });
await transport.listen([listen], (connection) => connection.close());
const heard = new Set<string>();
const beacon = transport.beacon({ group, name, onHeard: (other, [address]) => heard.add(`${other} ${address}`) });
beacon.search();

process.on('message', async (order) => {
  if (order === 'stop') return transport.stop().then(() => process.disconnect?.());
  if (order === 'search often') for (let times = 0; times < 30; times++) beacon.search();
  process.send?.({ heard: [...heard].sort(), problem: beacon.problem ?? null, ...transport.counters });
});
process.send?.('ready');

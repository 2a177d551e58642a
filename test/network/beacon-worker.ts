/** Listens on an address, searches once, and answers each message with what its beacon knows. It must run only on a host of `hosts.ts`. */
import assert from 'node:assert';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { realClock } from '../../src/base/runtime/clock.ts';
import { Libp2pLinkTransport } from '../../src/p2p/link/libp2p-transport.ts';

const [name, group, listen] = process.argv.slice(2) as [string, string, string];
const transport = new Libp2pLinkTransport({ clock: realClock, onError: assert.ifError });
await transport.listen([listen], (connection) => connection.close());
const heard = new Set<string>();
const beacon = transport.beacon({ group, name, onHeard: (other, [address]) => heard.add(`${other} ${address}`) });
beacon.search();

/** Sends packets that name the group, and are not DNS. */
async function sendJunk(): Promise<void> {
  await using socket = createSocket('udp4');
  await once(socket.bind(0, '127.0.0.1'), 'listening');
  socket.setMulticastInterface('127.0.0.1');
  for (const bytes of [22, 100, 60_000])
    await new Promise((sent) => socket.send(Buffer.alloc(bytes, group), 5353, '224.0.0.251', sent));
}

process.on('message', async (order) => {
  if (order === 'stop') return transport.stop().then(() => process.disconnect?.());
  if (order === 'send junk') await sendJunk();
  if (order === 'search often') for (let times = 0; times < 30; times++) beacon.search();
  process.send?.({ heard: [...heard].sort(), problem: beacon.problem ?? null, ...transport.counters });
});
process.send?.('ready');

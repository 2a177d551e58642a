// Two nodes connect over QUIC, a transport that the application adds, and use a libp2p protocol of their own.
import assert from 'node:assert/strict';
import { quic } from '@chainsafe/libp2p-quic';
import { createMesh } from 'quorate';

const options = {
  mode: 'cluster',
  discover: false, // Store nothing, and ignore other nodes on this machine.
  listen: ['/ip4/127.0.0.1/udp/0/quic-v1'],
  libp2p: { transports: [quic()] },
} as const;
await using a = await createMesh(options);
await using b = await createMesh({ ...options, bootstrap: a.status().addresses });

await a.libp2p.handle('/greeting/1.0.0', async (stream) => {
  stream.send(new TextEncoder().encode('hello over QUIC'));
  await stream.close();
});
const stream = await b.libp2p.dialProtocol(a.libp2p.getMultiaddrs(), '/greeting/1.0.0');
let text = '';
for await (const bytes of stream) text += new TextDecoder().decode(bytes.subarray());
console.log(text);
assert.equal(text, 'hello over QUIC');

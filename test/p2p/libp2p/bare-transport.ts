/** Runs a WebSocket transport without a libp2p node, and returns its connections as they are before an upgrade. */
import type { Connection, MultiaddrConnection, Transport, Upgrader } from '@libp2p/interface';
import { multiaddr } from '@multiformats/multiaddr';
import { silent } from '../../../src/p2p/libp2p/silent-log.ts';

export function transportOf(create: (components: never) => Transport): Transport {
  return create({ logger: { forComponent: () => silent }, events: new EventTarget() } as never);
}

export async function connectionOf(transport: Transport, port: number, signal = new AbortController().signal) {
  const upgrader: Partial<Upgrader> = { upgradeOutbound: async (raw) => raw as unknown as Connection };
  const address = multiaddr(`/ip4/127.0.0.1/tcp/${port}/ws`);
  return (await transport.dial(address, { signal, upgrader: upgrader as Upgrader })) as unknown as MultiaddrConnection;
}

export async function listenerOf(transport: Transport) {
  const first = Promise.withResolvers<MultiaddrConnection>();
  const upgrader: Partial<Upgrader> = { upgradeInbound: async (raw) => first.resolve(raw) };
  const listener = transport.createListener({ upgrader: upgrader as Upgrader });
  await listener.listen(multiaddr('/ip4/127.0.0.1/tcp/0/ws'));
  return { listener, port: Number(listener.getAddrs()[0]?.toString().split('/')[4]), first: first.promise };
}

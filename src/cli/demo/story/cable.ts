/** Simulates the uplink of a till. Cutting a real one would need root rights. */
import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';

/**
 * Returns a switch. While the cable is cut, every connection that this process opens or has opened fails, except those
 * to the port of its neighbour.
 */
export function layCable(isCutAtFirst: boolean, neighboursPort?: number): (isCut: boolean) => void {
  const sockets = new Set<Socket>();
  let isCut = isCutAtFirst;
  const enforce = (): void => {
    if (isCut) for (const socket of sockets) socket.destroy(new Error('The cable is cut.'));
  };
  subscribe('net.client.socket', (message) => {
    const { socket } = message as { readonly socket: Socket };
    socket.once('connectionAttempt', (_, port) => {
      if (port === neighboursPort) return;
      sockets.add(socket.once('close', () => sockets.delete(socket)));
      process.nextTick(enforce); // The socket is still being set up.
    });
  });
  return (isCutNow) => {
    isCut = isCutNow;
    enforce();
  };
}

/** Answers HTTP `CONNECT` (RFC 9110, 9.3.6). Only the ticket says where the tunnel leads, never the request's target. */
import type { Duplex } from 'node:stream';
import type { MultiaddrConnection } from '@libp2p/interface';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { duplexOf } from '../libp2p/node-duplex.ts';
import type { NetworkCounters } from '../network.ts';
import { readHead, responseWith } from '../sockets/http-head.ts';
import type { OfferedTunnel, Tunnels } from './tunnels.ts';

const credentialsPattern = /^CONNECT \S+ HTTP\/1\.[01]\r\n(?:.*\r\n)*?Proxy-Authorization: *Basic +(\S+)\r\n/i;

export interface TunnelParts {
  readonly tunnels: Tunnels;
  readonly counters: NetworkCounters;
  /** Opens TCP to where a tunnel leads, within a bounded time. */
  reach(tunnel: OfferedTunnel): Promise<MultiaddrConnection>;
}

/** Calls `admit` for a valid ticket. `signal` ends only the wait for the request. */
export async function serveTunnel(
  { tunnels, counters, reach }: TunnelParts,
  tcp: MultiaddrConnection,
  admit: () => void,
  signal: AbortSignal,
): Promise<void> {
  const near = duplexOf(tcp);
  near.on('error', () => near.destroy());
  const { head, rest } = await untilAborted(readHead(near), signal);
  const tunnel = tunnels.redeem(ticketIn(head));
  if (tunnel === undefined) return refuse(near, '400 Bad Request');
  admit();
  near.on('error', tunnel.close);
  const [reached] = await Promise.allSettled([reach(tunnel)]);
  if (reached.status === 'rejected') {
    tunnel.close();
    return refuse(near, '502 Bad Gateway');
  }
  const far = duplexOf(reached.value).on('error', tunnel.close);
  const end = (): void => {
    near.destroy();
    far.destroy();
  };
  if (tunnel.ended.aborted) return end();
  tunnel.ended.addEventListener('abort', end);
  near.write('HTTP/1.1 200 OK\r\n\r\n');
  near.unshift(rest);
  for (const [from, to] of [[near, far] as const, [far, near] as const]) {
    from.pipe(to, { end: false });
    // The last bytes say why a link has ended, so they pass first.
    from.once('end', () => to.end(tunnel.close));
    from.on('data', ({ length }: Buffer) => {
      counters.bytesReceived += length;
      counters.bytesSent += length;
    });
  }
}

/** The ticket is the user's name. */
function ticketIn(head: Buffer): string {
  const [, credentials = ''] = credentialsPattern.exec(head.toString('latin1')) ?? [];
  return Buffer.from(credentials, 'base64').toString('latin1').replace(/:$/, '');
}

function refuse(near: Duplex, status: string): void {
  near.end(responseWith(status), () => near.destroy());
}

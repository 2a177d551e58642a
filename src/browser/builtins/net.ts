import { unreachable } from '../../p2p/network-errors.ts';

/** Pages have no TCP. `transport.ts` gets an error when it dials a TCP address. */
export class Socket {}

export function connect({ host, port }: { readonly host: string; readonly port: number }): never {
  const why = 'a page in a browser cannot use TCP. Use an address that ends in /ws or /wss';
  throw unreachable(`${host}:${port}`, why, undefined, { undialable: true });
}

export function createServer(): never {
  throw new Error('a page in a browser cannot listen');
}

export const isIPv6 = (host: string): boolean => host.includes(':');

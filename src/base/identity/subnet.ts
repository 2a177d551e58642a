import { isIPv6 } from 'node:net';

/**
 * Returns the key under which connections are counted: the IPv4 address, or the IPv6 /64 network. One customer usually
 * controls all 2^64 addresses of such a network.
 */
export function subnetOf(address: string): string {
  // A dual-stack socket reports IPv4 addresses with this prefix.
  const host = address.replace(/^::ffff:(?=\d+\.)/i, '');
  if (!isIPv6(host)) return host;
  const [head = [], tail = []] = host.split('::').map((part) => part.split(':').filter((group) => group !== ''));
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => '0');
  return [...head, ...zeros, ...tail].slice(0, 4).join(':');
}

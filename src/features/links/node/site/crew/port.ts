/** The port on which a device accepts its neighbours. */
import * as v from 'valibot';
import { ignoring } from '../../../../../base/catching.ts';
import { isQuorateError, messageOf, QuorateError } from '../../../../../base/errors.ts';
import type { LinkConnection, LinkTransport } from '../../../../../p2p/link/transport.ts';
import { maxNearbyAddresses, nearbyAddress } from '../../../wire/shapes.ts';
import { neighboursPort } from '../../options.ts';
import type { SideParts } from '../../side.ts';
import { openTransport } from '../../transport.ts';

export type NeighbourOptions = NonNullable<NonNullable<SideParts['options']['link']>['neighbours']>;

/** Without `listen`, it takes any free port if another process of this machine has the usual one. */
export async function openPort(
  parts: SideParts,
  { listen }: NeighbourOptions,
  onConnection: (connection: LinkConnection) => void,
): Promise<LinkTransport> {
  const open = async (addresses: readonly string[]): Promise<LinkTransport> => {
    // The proxy and the pace of `link` are for the line to the hub.
    const transport = await openTransport(parts, {});
    await transport.listen(addresses, onConnection);
    return transport;
  };
  try {
    if (listen !== undefined) return await open(listen);
    return (await open([`0.0.0.0:${neighboursPort}`]).catch(ignoring('PORT_IN_USE'))) ?? (await open(['0.0.0.0:0']));
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    const why = error.code === 'PORT_IN_USE' ? 'the port is in use' : messageOf(error.cause ?? error);
    const text = `Cannot accept neighbours on ${error.data['listen']}: ${why}. Give link.neighbours.listen a free port on an address of this machine, such as 0.0.0.0:${neighboursPort}.`;
    throw new QuorateError(error.code, text, error.data, { cause: error });
  }
}

const isLoopback = (address: string): boolean => /^\/(ip4\/127\.|ip6\/::1\/)/.test(address);

/** Returns where neighbours can dial this device. A loopback address counts only if there is no other. */
export function ownAddresses(transport: LinkTransport | undefined): string[] {
  const all = transport?.addresses().filter((address) => v.is(nearbyAddress, address)) ?? [];
  const outer = all.filter((address) => !isLoopback(address));
  return (outer.length > 0 ? outer : all).slice(0, maxNearbyAddresses);
}

import type { DialSettings } from '../../../p2p/link/libp2p-transport.ts';
import type { LinkTransport } from '../../../p2p/link/transport.ts';
import type { SideParts } from './side.ts';

/** A node of a hub that accepts no links never loads the real transport. */
export const openTransport = async (
  parts: SideParts,
  settings: DialSettings | undefined = parts.options.link,
): Promise<LinkTransport> =>
  parts.linkTransport ??
  new (await import('../../../p2p/link/libp2p-transport.ts')).Libp2pLinkTransport(parts, settings);

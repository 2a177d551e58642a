/** How an operator's change reaches the hub's rows. It resolves when this node has read it back. */

import { QuorateError } from '../../../../base/errors.ts';
import { createIdentity } from '../../../../base/identity/identity.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { unwrap } from '../../../../protocols/store/store.ts';
import type { Command } from '../../validator/commands.ts';
import { type Hub, keyOf } from '../../validator/rows.ts';
import { encodeInvitation } from '../../wire/invitation.ts';
import { digestOf } from '../../wire/keys.ts';
import { secretBytes } from '../../wire/shapes.ts';
import type { SideParts } from '../side.ts';
import type { Directory } from './directory.ts';
import type { Listeners } from './listeners.ts';
import { refusalMessages } from './refusals.ts';

export interface HubParts extends SideParts {
  readonly directory: Directory;
  readonly listeners: Listeners;
}

export async function change(
  { homes, directory }: HubParts,
  command: Command,
  options?: OrderingOptions,
): Promise<void> {
  unwrap(await homes.root.store.client.repeat(command, options), refusalMessages);
  await directory.refresh(options);
}

/** Returns the field of a command or an invitation. It must be left out for a hub whose format has no crews. */
export const crewField = (crew: string | undefined): { readonly crew?: string } => (crew === undefined ? {} : { crew });

/** Gives the hub its first key, unless it has one. */
export async function found(parts: HubParts, options?: OrderingOptions): Promise<void> {
  if (parts.directory.hub !== undefined) return;
  const { id, seed } = createIdentity(parts.rng.bytes(secretBytes));
  await change(parts, { kind: 'links.found', origin: id, seed }, options);
}

/** Stores the digest of a new secret, and resolves with the line that has the secret. */
export async function issueLine(
  parts: HubParts,
  admits: ({ readonly name: string } | { readonly prefix: string }) & { readonly crew?: string },
  commandFor: (digest: string) => Command,
  options: OrderingOptions,
): Promise<string> {
  const addresses = parts.listeners.addressesFor('name' in admits ? admits.name : admits.prefix);
  if (addresses.length === 0) {
    const text = 'No running node accepts links, so an invitation would have no address. Start one with acceptLinks.';
    throw new QuorateError('PEER_UNREACHABLE', text);
  }
  const secret = parts.rng.bytes(secretBytes);
  const command = commandFor(digestOf('invitation', secret));
  await found(parts, options);
  await change(parts, command, options);
  const hub = parts.directory.hub as Hub;
  const { mesh } = parts.options;
  return encodeInvitation({ ...admits, mesh, addresses, hubKey: keyOf(hub), generation: hub.generation, secret });
}

/** `mesh.links` at a hub. A change resolves when this node has read it back. */

import * as v from 'valibot';
import { ignoring } from '../../../../base/catching.ts';
import { checkCall, invalid, wholeFrom } from '../../../../base/checks/arguments.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { createIdentity } from '../../../../base/identity/identity.ts';
import { Deadline } from '../../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { type ErrorMessages, orderingArguments, orderingOptions, unwrap } from '../../../../protocols/store/store.ts';
import type { InviteOptions, LinkGrant, LinkStatus, MeshLinks } from '../../api/mesh-links.ts';
import { backlogsByLink } from '../../mail/backlogs.ts';
import { stateOfInvitation } from '../../validator/admission.ts';
import type { Command } from '../../validator/commands.ts';
import type { Hub } from '../../validator/rows.ts';
import { encodeInvitation } from '../../wire/invitation.ts';
import { secretBytes, siteName } from '../../wire/shapes.ts';
import { pendingErasures } from '../calls/notices.ts';
import { decodeGrant, encodeGrant, givenGrant } from '../grants.ts';
import { digestOf, keyOf, successionOf } from '../keys.ts';
import type { LinkRouter } from '../router.ts';
import type { SideParts } from '../side.ts';
import type { Directory, Entry } from './directory.ts';
import type { Listeners } from './listeners.ts';

const dayMs = 86_400_000;
/** A listing waits this long for another node, and then shows the stored backlogs of that node's sites. */
const reportsMs = 2_000;

const inviteArguments = v.object({
  name: siteName,
  grant: v.optional(givenGrant),
  expiresInMs: v.optional(wholeFrom(1, 366 * dayMs), 7 * dayMs),
  replace: v.optional(v.boolean('must be true or false'), false),
  ...orderingOptions,
});
const grantArguments = v.object({ name: siteName, grant: givenGrant, ...orderingOptions });

const messages: ErrorMessages = {
  NOT_FOUND: ({ name }) => `There is no site '${name}'. 'quorate links' lists them, and a new one needs a grant.`,
  ALREADY_EXISTS: ({ name }) =>
    `The site '${name}' has a device or an open invitation. To give the name to another device, invite it with replace: true (--replace).`,
};

export const hasRecentCopy = (site: Entry | undefined, now: number): boolean =>
  site?.device?.copies !== undefined && now - site.device.copies.seenAt < dayMs;

interface FleetParts extends SideParts {
  readonly directory: Directory;
  readonly listeners: Listeners;
  readonly router: LinkRouter;
}

export class Fleet implements MeshLinks {
  readonly #parts: FleetParts;

  constructor(parts: FleetParts) {
    this.#parts = parts;
  }

  async invite(name: string, given: InviteOptions): Promise<string> {
    const { listeners, homes, rng, options } = this.#parts;
    const { grant, expiresInMs, replace, signal, timeoutMs } = checkCall('invite', inviteArguments, given, { name });
    const within = { signal, timeoutMs };
    if (homes.listed().some((home) => home.name === name && !home.isEdge))
      throw invalid('Nobody was invited', { name: "is that of a home of the hub's own nodes" });
    const addresses = listeners.addressesFor(name);
    if (addresses.length === 0) {
      const text = 'No running node accepts links, so an invitation would have no address. Start one with acceptLinks.';
      throw new QuorateError('PEER_UNREACHABLE', text);
    }
    const secret = rng.bytes(secretBytes);
    const terms = { digest: digestOf('invitation', secret), expiresInMs, replace, grant: grant && encodeGrant(grant) };
    await this.#found(within);
    await this.#change({ kind: 'links.invite', name, ...terms }, within);
    const { generation } = this.#hub;
    return encodeInvitation({ name, mesh: options.mesh, addresses, hubKey: keyOf(this.#hub), generation, secret });
  }

  async setGrant(name: string, grant: LinkGrant, options?: OrderingOptions): Promise<void> {
    const checked = checkCall('setGrant', grantArguments, options, { name, grant });
    await this.#change({ kind: 'links.grant', name, grant: encodeGrant(checked.grant) }, options);
  }

  async rotateKey(options?: OrderingOptions): Promise<void> {
    checkCall('rotateKey', orderingArguments, options);
    await this.#found(options);
    await this.#parts.directory.refresh(options);
    const { id, seed } = createIdentity(this.#parts.rng.bytes(secretBytes));
    const former = await this.#parts.directory.signing(options);
    const generation = former.generation + 1;
    const succession = successionOf(former.identity, id, generation);
    await this.#change({ kind: 'links.rotate', generation, seed, succession }, options);
  }

  async key(options?: OrderingOptions): Promise<string> {
    checkCall('key', orderingArguments, options);
    await this.#found(options);
    await this.#parts.directory.refresh(options);
    return keyOf(this.#hub);
  }

  async forget(name: string, options?: OrderingOptions): Promise<void> {
    await this.#parts.directory.refresh(options);
    if (this.#parts.links.isUp(name)) {
      const text = `The site '${name}' is online, so it was not forgotten. Stop it, or ban 'link:${name}' first.`;
      throw new QuorateError('CONFLICT', text, { home: name });
    }
    await this.#change({ kind: 'links.forget', name }, options);
  }

  async list(options?: OrderingOptions): Promise<LinkStatus[]> {
    const { directory, homes, links } = this.#parts;
    checkCall('list', orderingArguments, options);
    await directory.refresh(options);
    const [outgoing, reported] = await Promise.all([backlogsByLink(homes, links, options), this.#reportedBacklogs()]);
    const erasures = await pendingErasures(homes, options);
    return [...links.names()].sort().map((name) => {
      const site = directory.sites.get(name) as Entry;
      const incoming = reported.get(name) ?? site.device?.backlog;
      const backlog = { outgoing: outgoing.get(name) ?? 0, incoming };
      return { ...this.#statusOf(name, site), backlog, pendingErasures: erasures.get(name) };
    });
  }

  #statusOf(name: string, site: Entry): Omit<LinkStatus, 'backlog'> {
    const { directory, listeners, links, clock } = this.#parts;
    const { device, invitation, isBanned } = site;
    const now = clock.wallNow();
    const isInvited = stateOfInvitation({ hub: directory.hub, site }, now) === 'open';
    const stateOf = (): LinkStatus['state'] => {
      if (isBanned) return 'banned';
      if (device === undefined) return isInvited ? 'invited' : 'expired';
      return links.isUp(name) ? 'online' : 'offline';
    };
    const lastSeenAt = (): number | undefined => {
      if (device?.holder === undefined) return device?.seenAt;
      return listeners.isLive(device.holder) ? now : now - listeners.lostForMs(device.holder.node);
    };
    return {
      name,
      state: stateOf(),
      lastSeenAt: lastSeenAt(),
      version: device?.version,
      key: device?.key,
      grant: decodeGrant(site.grant as Uint8Array),
      invitationExpiresAt: isInvited ? invitation?.expiresAt : undefined,
      problem: hasRecentCopy(site, now) ? 'a clone or an old disk image was refused' : undefined,
    };
  }

  async #reportedBacklogs(): Promise<ReadonlyMap<string, number>> {
    const { listeners, router, clock } = this.#parts;
    using deadline = new Deadline(clock, reportsMs);
    const isAbsent = ignoring('NOT_DELIVERED', 'UNKNOWN_OUTCOME', DOMException);
    const asked = listeners.nodes().map((node) => router.backlogsAt(node, deadline.signal).catch(isAbsent));
    return new Map((await Promise.all(asked)).flatMap((backlogs) => backlogs ?? []));
  }

  get #hub(): Hub {
    return this.#parts.directory.hub as Hub;
  }

  /** Gives the hub its first key, unless it has one. */
  async #found(options: OrderingOptions | undefined): Promise<void> {
    if (this.#parts.directory.hub !== undefined) return;
    const { id, seed } = createIdentity(this.#parts.rng.bytes(secretBytes));
    await this.#change({ kind: 'links.found', origin: id, seed }, options);
  }

  async #change(command: Command, options: OrderingOptions | undefined): Promise<void> {
    unwrap(await this.#parts.homes.root.store.client.repeat(command, options), messages);
    await this.#parts.directory.refresh(options);
  }
}

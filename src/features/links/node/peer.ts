/** The other side of a link under one key and grant. When either changes, this one ends and another takes its place. */

import type { AccessGrant, ClientLimits, Need, Principal } from '../../../base/access/access.ts';
import { allows, defaultLinkLimits, ofAgents } from '../../../base/access/grant.ts';
import { startSuffix } from '../../../base/access/owned-ids.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { subjectOfLink } from '../../../base/links/links.ts';
import { callListener } from '../../../base/runtime/emitter.ts';
import { zoneIn } from '../../../work/homes/names.ts';
import type { LinkGrant } from '../api/mesh-links.ts';
import { bytesOfKey } from '../wire/keys.ts';
import type { LinkPeer, Role } from '../wire/links.ts';
import type { SideParts } from './side.ts';

/** What a device without an `offer` lets its hub do, within its own home. It has no root but the hub's, and so obeys it. */
const defaultOffer: LinkGrant = {
  agents: [{ prefix: '', can: ['call', 'invite', 'read', 'approve', 'signal', 'cancel', 'operate'] }],
  limits: {
    /**
     * Requests a second from a hub to a site that has no `offer`. More get `RATE_LIMITED`.
     * @limit Links
     */
    requestsPerSecond: 5_000,
    /**
     * Open requests from a hub to a site that has no `offer`. More get `RATE_LIMITED`.
     * @limit Links
     */
    openRequests: 1_024,
  },
};

/** A partner has a root, users and operators of its own, so it opens nothing. The hub still delivers results to it. */
const defaultOfPartner: LinkGrant = { ...defaultOffer, agents: [] };

/** Returns the offer that is in force at a site, and that it states to its hub. */
export const offerOf = (given: LinkGrant | undefined, { hasRoot }: { readonly hasRoot: boolean }): LinkGrant =>
  given ?? (hasRoot ? defaultOfPartner : defaultOffer);

/** Whether an offer lets the hub operate this agent, or without a name, any agent. */
export const operates = (offer: LinkGrant | undefined, name?: string): boolean =>
  allows({ ...offer, subject: '' }, { verb: 'operate', resource: 'agents', name });

/** Whether an offer lets the hub operate all agents. What may name any of them needs that, such as a site's findings. */
export const operatesAll = (offer: LinkGrant | undefined): boolean => operates(offer, '');

/** Returns the method that a call names, whether or not it waits for the result. */
export const methodIn = (part: string): string =>
  part.endsWith(startSuffix) ? part.slice(0, -startSuffix.length) : part;

interface Facts {
  readonly role: Role;
  readonly name: string;
  readonly origin: string;
  readonly key: NodeId;
  /** Undefined for `defaultOffer`, which only the hub of a device can have. */
  readonly grant: LinkGrant | undefined;
  /** For a neighbour: the site's own offer, if it has one. The hub writes a crew's grant, so that must not exceed it. */
  readonly offer?: LinkGrant | undefined;
}

type Parts = Pick<SideParts, 'homes' | 'definitions' | 'policies' | 'onError'>;

export function limitsOf({ limits = {} }: LinkGrant = defaultOffer): ClientLimits {
  return {
    ...defaultLinkLimits,
    ...Object.fromEntries(Object.entries(limits).filter(([, most]) => most !== undefined)),
  };
}

/** Returns the limits of a grant, with each lowered to one that an offer sets. */
function limitsWithin(grant: LinkGrant | undefined, { limits = {} }: LinkGrant = {}): ClientLimits {
  const granted = limitsOf(grant);
  const lower = Object.entries(limits).filter(
    ([name, most]) => most < (granted[name as keyof ClientLimits] ?? Infinity),
  );
  return { ...granted, ...Object.fromEntries(lower) };
}

export class Peer implements LinkPeer {
  readonly role: Role;
  readonly name: string;
  readonly origin: string;
  readonly publicKey: Uint8Array;
  readonly grant: AccessGrant | undefined;
  readonly principal: Principal;
  kinds: readonly string[] = [];
  readonly #parts: Parts;
  readonly #offer: AccessGrant | undefined;
  readonly #listeners = new Set<(error: Error) => void>();
  #endedBy: Error | undefined;

  constructor({ role, name, origin, key, grant, offer }: Facts, parts: Parts) {
    const subject = subjectOfLink(name);
    this.#parts = parts;
    this.#offer = offer && { ...offer, subject };
    this.role = role;
    this.name = name;
    this.origin = origin;
    this.publicKey = bytesOfKey(key);
    this.grant = grant && { ...grant, subject };
    this.principal = {
      subject,
      peer: name,
      expiresAt: Number.MAX_SAFE_INTEGER,
      limits: limitsWithin(grant, offer),
      may: (need) => this.#may(need),
      closedKinds: (part) =>
        [...(parts.definitions?.kinds() ?? [])].filter(
          (kind) => !this.#may({ verb: 'call', resource: 'agents', name: `${kind}@*`, part }),
        ),
      onEnd: (listener) => {
        this.#listeners.add(listener);
        if (this.#endedBy !== undefined) queueMicrotask(() => this.end());
        return () => void this.#listeners.delete(listener);
      },
    };
  }

  end(): void {
    const text = 'The grant of the link has changed while this request ran, so it may have taken effect. Ask again.';
    this.#endedBy ??= new QuorateError('UNKNOWN_OUTCOME', text, { reason: 'ended' });
    for (const listener of this.#listeners) {
      this.#listeners.delete(listener);
      callListener(listener, [this.#endedBy], (error) => this.#parts.onError(error, 'a listener of onEnd'));
    }
  }

  #may(need: Need): boolean {
    if (this.#needsHost(need) || this.#isServerOnly(need)) return false;
    if (this.grant === undefined) return this.role === 'hub' && this.#isOfferedByDefault(need);
    return allows(this.grant, need, this.#parts.definitions?.methodsOf) && this.#isOffered(need);
  }

  /** A site chooses its documents with `keep`, and by default takes messages for any method. */
  #isOffered(need: Need): boolean {
    if (this.role !== 'neighbour' || need.resource === 'documents') return true;
    if (!this.#isOfHome(need)) return false;
    if (this.#offer !== undefined) return allows(this.#offer, need, this.#parts.definitions?.methodsOf);
    return need.verb === 'call' || this.#isOfferedByDefault(need);
  }

  /** Whatever the hub has signed, a neighbour reaches only the agents whose keys begin with this site's name. */
  #isOfHome({ resource, name }: Need): boolean {
    const isOwn = name === undefined || zoneIn(name) === this.#parts.homes.own?.name;
    return isOwn && (resource === 'agents' || resource === 'runs');
  }

  #isOfferedByDefault(need: Need): boolean {
    const { homes } = this.#parts;
    const isOwn = need.name === undefined || homes.known(need.name) === homes.own;
    return isOwn && allows({ ...defaultOffer, subject: this.principal.subject }, need);
  }

  /** No grant or offer lets a peer call such a method. */
  #isServerOnly({ verb, name = '', part = '' }: Need): boolean {
    return verb === 'call' && this.#parts.definitions?.methodsOf(name)?.serverOnly.includes(methodIn(part)) === true;
  }

  /** Any member can invite a site, so a link must not borrow the rights that this node has as one of a kind's `hosts`. */
  #needsHost({ verb, resource, name = '' }: Need): boolean {
    if (verb === 'call' || verb === 'read' || !ofAgents.includes(resource)) return false;
    return this.#parts.policies.directory.hosts.has(name.split('/', 1)[0] as string);
  }
}

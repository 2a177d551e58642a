/**
 * Founds the group of this node's home, if it has none.
 *
 * A hybrid node must do so offline. It needs the promises of the nodes that it has found (`founding.ts`), so those that
 * know each other found only one group. A cluster node asks the root instead. It founds under a lock, and never for a
 * home that has had a group: an empty one would answer in its place.
 */

import { homesPage, type Listing } from '../../agents/shared/policy/home-commands.ts';
import { ignoring, whenSettled } from '../../base/catching.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { delay, pause } from '../../base/runtime/clock.ts';
import { validatorsKey } from '../../protocols/store/group/announcements.ts';
import type { FoundingRole } from '../../protocols/store/group/founding-driver.ts';
import { mayBelongTo } from '../../protocols/store/group/group-networks.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import { type CommandClient, isExpected } from '../../protocols/store/store.ts';
import type { Home } from '../../work/homes/homes.ts';
import type { Assembly } from '../parts.ts';
import type { ClusterCoordinationParts, FollowedGroup } from './followed-group.ts';
import { keyIn } from './home-entries.ts';

/** How long a zone's first node searches for an existing group, in milliseconds. Only on its very first start. */
const lookMs = 2_000;
/** How long to wait for a bootstrap address that neither accepts nor refuses, in milliseconds. */
const joinMs = 10_000;
/** How long a founder keeps the lock, in milliseconds. The other nodes of the home hear of its group meanwhile. */
const announcingMs = 30_000;

/** A cluster node without a directory for a validator's log is a member of its home, but no candidate. */
export function mayValidateHome<Custom>({ options, mayDecide = true }: Assembly<Custom>): boolean {
  return mayDecide && (options.mode === 'hybrid' || options.dataDir !== undefined || !options.coordination.durable);
}

type Neighbours = Pick<ClusterCoordinationParts, 'membership' | 'entries'>;

const mayFound = <Custom>(assembly: Assembly<Custom>): boolean =>
  mayValidateHome(assembly) && assembly.options.coordination.zoneValidators === undefined;

/** Returns this node's part in founding its home by promises. A cluster node only gives them. Call it before the node joins. */
export function homeFoundingRole<Custom>(assembly: Assembly<Custom>, parts: Neighbours, home: string): FoundingRole {
  const { membership } = parts;
  const silence = untilSearchEnds(membership.self, assembly);
  const members = (): NodeId[] => membersOf(home, parts);
  return {
    founder: assembly.options.mode === 'hybrid' && mayFound(assembly) ? membership.self : undefined,
    // A node that merely has the zone's name follows no group there, and would never answer.
    list: () =>
      members()
        .filter((node) => membership.get(node)?.home === home)
        .sort()
        .map((peer) => ({ address: membership.nameOf(peer), peer })),
    async search() {
      await pause(assembly.clock, 0);
      // Without bootstrap addresses, no node can be starting concurrently: nodes on one machine start in sequence.
      const isTold = assembly.options.bootstrap.length > 0;
      if (!isTold) await whenSettled(membership.whenJoined()); // The event `joinFailed` says why it rejects.
      if (isTold || members().length > 1) await silence;
    },
  };
}

interface HomeFoundingParts extends Neighbours, Pick<FoundingRole, 'search'> {
  readonly own: Pick<FollowedGroup<unknown>, 'home' | 'ordering'>;
  readonly root: Home;
}

/** Founds the home of a cluster node. */
export class HomeFounding<Custom> {
  readonly #assembly: Assembly<Custom>;
  readonly #parts: HomeFoundingParts;
  readonly #stopping = new AbortController();
  #obstacle: string | undefined;
  #logged: string | undefined;

  constructor(assembly: Assembly<Custom>, parts: HomeFoundingParts) {
    this.#assembly = assembly;
    this.#parts = parts;
  }

  start(): void {
    const { options, onError } = this.#assembly;
    if (options.mode === 'hybrid' || !mayFound(this.#assembly)) return;
    this.#found().catch((error: unknown) => {
      if (!this.#stopping.signal.aborted) onError(error, `founding the home '${this.#home}'`);
    });
  }

  stop(): void {
    this.#stopping.abort();
  }

  status(): Pick<OrderingStatus, 'foundingObstacle'> {
    return this.#isNeeded && this.#obstacle !== undefined ? { foundingObstacle: this.#obstacle } : {};
  }

  get #home(): string {
    return this.#parts.own.home.name;
  }

  get #isNeeded(): boolean {
    return !this.#stopping.signal.aborted && this.#parts.own.ordering.definition === undefined;
  }

  async #found(): Promise<void> {
    await this.#parts.search?.();
    while (this.#isNeeded) {
      await this.#withRoot().catch(ignoring(isExpected));
      if (this.#isNeeded) await delay(this.#assembly.clock, lookMs, this.#stopping.signal);
    }
  }

  async #withRoot(): Promise<void> {
    const { clock } = this.#assembly;
    const { root, own } = this.#parts;
    const { signal } = this.#stopping;
    // A member that is no validator knows the group too.
    own.ordering.askForGroup(membersOf(this.#home, this.#parts));
    if (this.#waitsFor(await this.#formerValidators())) return;
    const lock = await root.coordination
      .lock(`founding/${this.#home}`, { wait: false, signal })
      .catch(ignoring('TIMED_OUT'));
    if (lock === undefined) return;
    try {
      if (!this.#isNeeded) return;
      await own.ordering.found();
      await delay(clock, announcingMs, signal);
    } finally {
      await lock.release();
    }
  }

  /** Returns why the home must have had a group before, if it must. */
  async #formerValidators(): Promise<string | undefined> {
    const { entries, membership, root } = this.#parts;
    const key = keyIn(this.#home, validatorsKey);
    const isSilent = ([node]: readonly [NodeId, unknown]): boolean => entries.livenessOf(node) === 'silent';
    const listing = await listingOf(root.store.client, this.#home, this.#stopping.signal);
    // The silent validators of a forgotten home dissolve it if they return.
    const silent = listing?.isForgotten ? [] : [...entries.hiddenOf(key)].filter(isSilent);
    const [validator] = [...entries.of(key), ...silent][0] ?? [];
    if (validator !== undefined)
      return `Its validator ${membership.nameOf(validator)} does not answer. Restore the link to it`;
    if (listing?.origin === undefined || listing.isForgotten) return undefined;
    return `The root lists it, but none of its validators runs. Start them with their data, restore the home, or give it up with 'quorate homes forget ${this.#home}'`;
  }

  /** Notes the obstacle, and logs one that has lasted for a turn. Returns true if there is one. */
  #waitsFor(obstacle: string | undefined): boolean {
    const isLasting = obstacle !== undefined && obstacle === this.#obstacle && this.#isNeeded;
    if (isLasting && obstacle !== this.#logged) {
      this.#logged = obstacle;
      this.#assembly.options.logger.warn(`This node founds no new group for the home '${this.#home}'. ${obstacle}.`);
    }
    this.#obstacle = obstacle;
    return obstacle !== undefined;
  }
}

/** Returns the live nodes of the home, with this one. */
function membersOf(home: string, { membership, entries }: Neighbours): NodeId[] {
  return entries.nodes().filter((node) => {
    const member = membership.get(node);
    return member !== undefined && mayBelongTo(home, member);
  });
}

async function listingOf(client: CommandClient, home: string, signal: AbortSignal): Promise<Listing | undefined> {
  const pages = client.pages({ kind: 'homes.page' }, homesPage, (page) => page?.next, { signal });
  const all = await Array.fromAsync(pages);
  return all.flatMap((page) => page?.homes ?? []).find(({ name }) => name === home);
}

/** Resolves when no reachable node is left that could report the zone's validators, or after a timeout. */
function untilSearchEnds<Custom>(
  self: NodeId,
  { options, clock, events, neighbours = [] }: Assembly<Custom>,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const left = new Set([...options.bootstrap, ...neighbours]);
  let timer = clock.after(left.size === 0 ? 0 : joinMs, resolve);
  let hasMet = false;
  const unsubscribes = [
    events.on('joinFailed', ({ address }) => {
      left.delete(address);
      if (left.size === 0) resolve();
    }),
    // Wait a little after the first contact, because other nodes of the zone may have joined at the same moment.
    events.on('member', ({ member }) => {
      if (hasMet || member.state !== 'alive' || member.id === self) return;
      hasMet = true;
      timer.cancel();
      timer = clock.after(lookMs, resolve);
    }),
  ];
  return promise.finally(() => {
    timer.cancel();
    for (const unsubscribe of unsubscribes) unsubscribe();
  });
}

/** Holds this node's member information, and writes it to its `members` feed. */

import { directOnes, relayOf } from '../../base/identity/relayed-address.ts';
import type { Feeds } from '../../crdt/feeds/feeds.ts';
import type { Network } from '../../p2p/network.ts';
import { entryLimits, isAddress, selfKey, selfValue } from './entries.ts';
import type { MemberInfo } from './membership.ts';

/** The part of `MemberInfo` that the application chooses. */
export type Announcement = Pick<MemberInfo, 'addresses' | 'zone' | 'roles' | 'capacity' | 'unready'>;

export interface OwnMemberDependencies {
  readonly feeds: Feeds;
  readonly network: Network;
  /** Runs a write to the feed, and reports a failure. */
  readonly write: (write: () => void) => void;
}

/**
 * Returns an incarnation above those of this node's earlier processes, so that accusations against them do not apply.
 * Each epoch has room for 1,024 refutations. The remainder keeps the number exact under a clock that is centuries ahead.
 */
export const firstIncarnation = (epoch: number): number => (epoch % 2 ** 42) * 1_024;

export class OwnMember {
  readonly #on: OwnMemberDependencies;
  #info: MemberInfo;

  constructor(info: MemberInfo, dependencies: OwnMemberDependencies) {
    this.#info = info;
    this.#on = dependencies;
  }

  get incarnation(): number {
    return this.#info.incarnation;
  }

  announce(changes: Partial<Announcement>): void {
    this.#info = { ...this.#info, ...changes };
    this.#say(false);
  }

  announceLeaving(): void {
    this.#say(true);
  }

  /** Increases the incarnation, which invalidates all existing accusations against this node. */
  refute(): void {
    this.#info = { ...this.#info, incarnation: this.#info.incarnation + 1 };
    this.#say(false);
  }

  /** Announces the host's current addresses. Returns false if they have not changed. */
  announceAddresses(): boolean {
    // A host with many interfaces can exceed the address limit, and other nodes would then reject the whole entry.
    const all = this.#on.network.addresses().filter(isAddress);
    const relayed = all.filter((address) => relayOf(address) !== undefined);
    const addresses = [...directOnes(all).slice(0, entryLimits.addresses - relayed.length), ...relayed];
    if (addresses.join() === this.#info.addresses.join()) return false;
    this.announce({ addresses });
    return true;
  }

  #say(isLeaving: boolean): void {
    const { feeds, write } = this.#on;
    write(() => feeds.set('members', selfKey, selfValue(this.#info, isLeaving)));
  }
}

/** The membership of a single-process mesh: only this node, which is always alive. */
import { endOfId, type NodeId } from '../../base/identity/node-id.ts';
import type { Accusation, Member, MemberInfo, Membership } from './membership.ts';

export class LocalMembership implements Membership {
  readonly self: NodeId;
  #member: Member;

  constructor(self: NodeId, info: MemberInfo) {
    this.self = self;
    this.#member = Object.freeze({ ...info, id: self, state: 'alive', since: info.startedAt, rttMs: 0 });
  }

  get(id: NodeId): Member | undefined {
    return id === this.self ? this.#member : undefined;
  }

  nameOf(id: string): string {
    return id === this.self ? this.#member.name : endOfId(id);
  }

  members(): readonly Member[] {
    return [this.#member];
  }

  /** Updates this node's member information. */
  announce(changes: Partial<Pick<MemberInfo, 'capacity' | 'unready'>>): void {
    this.#member = Object.freeze({ ...this.#member, ...changes });
  }

  accusations(): readonly Accusation[] {
    return [];
  }

  async checkups(): Promise<readonly []> {
    return [];
  }

  /** No state ever changes, so no listener is ever called. */
  on(): () => void {
    return () => undefined;
  }
}

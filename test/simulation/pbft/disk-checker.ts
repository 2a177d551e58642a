/**
 * Checks that whatever leaves a replica would survive a power cut at that moment. The other checkers notice a fault of
 * this kind only if a crash happens to follow within one sync.
 *
 * - A batch is reported as executed only when a quorum has its votes of one view on disk.
 * - A primary proposes only when its disk shows the view.
 */
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import type { LogRecord } from '../../../src/protocols/pbft/effects.ts';
import { type Group, preparesNeededBy, quorumOf } from '../../../src/protocols/pbft/group.ts';
import type { Message } from '../../../src/protocols/pbft/messages.ts';
import { groupOfRecords } from '../../../src/protocols/pbft/recovery.ts';
import { furthest, isBeyond, origin, type Position, positionOf } from '../../../src/protocols/pbft/vote-history.ts';
import { Violation } from './checkers.ts';

export class DiskChecker {
  readonly #liars: ReadonlySet<NodeId>;
  readonly #groups = new Map<number, Group>();
  readonly #reached = new Map<NodeId, Position>();
  readonly #voters = new Map<string, Set<NodeId>>();
  readonly #final = new Set<number>();

  constructor(founders: Group, liars: ReadonlySet<NodeId>) {
    this.#groups.set(founders.epoch, founders);
    this.#liars = liars;
  }

  stored(replica: NodeId, record: LogRecord): void {
    const { kind, epoch, view, seq } = record;
    this.#reached.set(replica, furthest(this.#reached.get(replica) ?? origin, positionOf(record)));
    if (kind === 'checkpoint') this.#groups.set(epoch, groupOfRecords([record])!);
    const group = this.#groups.get(epoch)!;
    if (kind !== (preparesNeededBy(group) > 0 ? 'prepared' : 'proposal')) return;
    const voters = this.#voters.getOrInsertComputed(`${epoch}/${view}/${seq}`, () => new Set()).add(replica);
    const possible = group.validators.filter((id) => voters.has(id) || this.#liars.has(id));
    if (possible.length >= quorumOf(group)) this.#final.add(seq);
  }

  executed(seq: number): void {
    if (!this.#final.has(seq))
      throw new Violation(`durability: sequence ${seq} is reported before its votes are on disk`);
  }

  sent(replica: NodeId, message: Message): void {
    if (message.type !== 'prePrepare' || message.replica !== replica) return;
    const { epoch, view } = message;
    const reached = this.#reached.get(replica);
    if (reached === undefined || isBeyond({ epoch, view, seq: 0 }, reached))
      throw new Violation(`promises: ${replica} proposes in view ${view} of epoch ${epoch} before its disk shows that`);
  }
}

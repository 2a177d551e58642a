/** Wakes agents for a node that replicates only its zone. It does not know their hosts, so it asks a node that does. */

import * as v from 'valibot';
import { ignoring, isOneOf } from '../../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { printable } from '../../../base/reporting/printable.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import { holdsAll, type Membership } from '../../../protocols/membership/membership.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import type {
  AgentAddress,
  KnownSleepers,
  Obstacle,
  WakeAttempt,
  Waker,
} from '../../../protocols/messaging/send-queues.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { Policies } from '../../shared/policy/policies.ts';
import { type KindFacts, mayBeDurableMethod } from './kinds.ts';
import { cutOff } from './reach.ts';
import { findAnswer, findMs, hostId, isClaimOfWake, kindAnswer } from './requests.ts';

export interface RelayedWakerParts {
  readonly clock: Clock;
  readonly membership: Pick<Membership, 'members'>;
  readonly registry: Pick<LocalRegistry, 'forSenders' | 'unlisted' | 'find' | 'count'>;
  readonly messaging: Pick<LocalMessaging, 'callAt'>;
  readonly policies: Pick<Policies, 'allows'>;
}

const askMs = 5_000;
const againMs = 250;

export class RelayedWaker implements Waker {
  readonly known: KnownSleepers = this;
  readonly #parts: RelayedWakerParts;
  /** The kinds that are known to have `idleMs`. */
  readonly #kinds = new Map<string, KindFacts>();
  readonly #learning = new Map<string, Promise<void>>();

  constructor(parts: RelayedWakerParts) {
    this.#parts = parts;
  }

  mayWake(id: AgentId): boolean {
    return this.#kinds.size > 0 && typeof id === 'string' && this.#kinds.has(kindOfId(id));
  }

  timeoutOf(id: AgentId): number | undefined {
    return this.mayWake(id) ? this.#kinds.get(kindOfId(id))?.timeoutMs : undefined;
  }

  addressOf(id: AgentId): AgentAddress | undefined {
    const record = this.#parts.registry.forSenders.lookup(id);
    return record && { node: record.node, claim: isClaimOfWake(record.claimedAt) ? record.claimedAt : undefined };
  }

  forget(id: AgentId): void {
    this.#parts.registry.unlisted?.told.delete(id);
  }

  waitsForHome(id: AgentId, method: string): boolean {
    return mayBeDurableMethod(this.#kinds.get(kindOfId(id)) ?? {}, method);
  }

  isRepeatable(id: AgentId, method: string): boolean {
    return this.#kinds.get(kindOfId(id))?.retryQueries?.includes(method) === true;
  }

  learn(id: AgentId): Promise<void> | undefined {
    const kind = kindOfId(id);
    const spot = this.addressOf(id);
    if (kind === '' || this.#kinds.has(kind) || (spot !== undefined && spot.claim === undefined)) return undefined;
    return this.#learning.getOrInsertComputed(kind, () => this.#learn(kind).finally(() => this.#learning.delete(kind)));
  }

  async #learn(kind: string): Promise<void> {
    // Without an answer, the id is looked up like any other, and that reports the failure.
    const answer = await this.#ask('kind', { kind }, 0).catch(ignoring(QuorateError));
    if (v.is(kindAnswer, answer)) this.#kinds.set(kind, answer as KindFacts);
  }

  async find(id: AgentId, search: WakeAttempt): Promise<AgentAddress | undefined> {
    const { clock, registry, policies } = this.#parts;
    for (let turn = 0; search.isWanted(); turn++) {
      try {
        const request = { id, refused: search.refused, keepsEntry: true };
        const { spot, why, unlisted, cutOff: home } = v.parse(findAnswer, await this.#ask('find', request, turn));
        search.why = why;
        if (home !== undefined) search.onCutOff?.(cutOff(id, home));
        // The node that answers may be any member. The next turn asks another.
        if (spot !== undefined && policies.allows(spot.node, kindOfId(id))) {
          if (unlisted !== undefined) registry.unlisted?.told.add(spot.node, id, unlisted);
          // A reply waits for the registry of its node, and a stream needs the record.
          else if (registry.count({ node: spot.node }) === 0) await registry.find(id);
          return { node: spot.node, claim: spot.claim };
        }
      } catch (error) {
        if (isQuorateError(error, 'STOPPED') || !isOneOf(error, QuorateError, v.ValiError)) throw error;
        if (
          isQuorateError(error, 'HANDLER_FAILED') &&
          isOneOf(error.cause, 'AGENT_FAILED', 'ARCHIVE_UNAVAILABLE', 'CONFLICT', 'NO_VALIDATORS')
        )
          throw error.cause;
        search.why = 'no node that knows the whole mesh answers';
      }
      await pause(clock, againMs);
    }
    return undefined;
  }

  obstacle(_id: AgentId, { why = 'it has not woken yet' }: Pick<WakeAttempt, 'why'>): Obstacle {
    return { why: printable(why), data: {} };
  }

  async #ask(method: string, request: object, turn: number): Promise<unknown> {
    const { membership, messaging } = this.#parts;
    const able = membership.members().filter((member) => member.state === 'alive' && holdsAll(member));
    const near = able.filter(({ rttMs }) => rttMs !== undefined);
    const node = ownerOf<NodeId>(
      hostId,
      (near.length > 0 ? near : able).map(({ id }) => id),
      turn,
    );
    if (node === undefined) throw new QuorateError('NO_MATCH', 'No node knows the whole mesh.');
    return messaging.callAt(node, hostId, request, { method, timeoutMs: findMs + askMs });
  }
}

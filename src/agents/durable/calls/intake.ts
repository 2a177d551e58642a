/**
 * Keeps the durable calls of one instance of an agent in order until they are stored. A resent command could be
 * overtaken, so each *lane* has one on its way at a time. Subjects that take turns have a lane each.
 */

import { whenSettled } from '../../../base/catching.ts';
import type { DurableCall } from '../../../protocols/messaging/durable-calls.ts';
import type { Sent } from '../../../protocols/store/store.ts';
import type { RunEnd } from '../../../work/workflows/failures.ts';
import { forEver } from '../../../work/workflows/journal/commands.ts';
import { dependentField } from '../../../work/workflows/journal/retention.ts';
import type { Terms } from '../../../work/workflows/journal/rows/message.ts';
import type { FencedStore } from '../../shared/states/fenced-store.ts';
import type { Definition } from '../definition/definition.ts';

/** A call that is not stored yet. */
export interface Arrival {
  readonly id: string;
  readonly workflow: string;
  readonly input: Uint8Array;
  readonly call: Partial<DurableCall> & Pick<DurableCall, 'method' | 'beganAt'>;
  /** For an invitation: that field of `journal.start`. */
  readonly attends?: Sent | undefined;
  /** Whether neither a run nor an execution has this id. Undefined until the validators have been asked. */
  isNew: boolean | undefined;
  /** Resolves when the call is stored: with its end, if that was stored with it. */
  readonly stored: PromiseWithResolvers<RunEnd | undefined>;
}

/** Returns the `journal.start` of a call. `at` is the date that its code was told, if that has begun. */
export function startOf(
  definition: Definition,
  { id: agent, token, store }: Pick<FencedStore, 'id' | 'token' | 'store'>,
  { id, workflow, input, call, attends }: Omit<Arrival, 'isNew' | 'stored'>,
  at?: number,
): Sent {
  const { trace, subject, hasBegun, isKeyless, cause, dependent, chain, beganAt } = call;
  const hasChain = (chain ?? definition.chain) !== undefined;
  const command = {
    kind: 'journal.start',
    id,
    workflow,
    input,
    trace,
    claim: true,
    agent: [agent, token, definition.stateVersion],
    ...(subject !== undefined && { subject }),
    namedKeys: true,
    ...(isKeyless && { generated: true }),
    ...(definition.keepMs !== undefined && { keepMs: Math.min(definition.keepMs, forEver) }),
    ...(hasBegun && { hasBegun }),
    ...(subject !== undefined && {
      cause,
      waitedMs: Math.floor(store.clock.now() - beganAt),
      isRevocable: true,
    }),
    ...(subject !== undefined && definition.order === 'turns' && { takesTurns: true }),
    ...(dependent !== undefined && dependentField(store, dependent)),
    ...(hasChain && { chain, limits: definition.chain }),
    ...(attends !== undefined && { attends }),
    ...(at !== undefined && { at }),
  };
  return command;
}

export const termsOf = ({ stateVersion, keepMs, order }: Definition): Terms => ({
  version: stateVersion,
  ...(keepMs !== undefined && { keepMs: Math.min(keepMs, forEver) }),
  takesTurns: order === 'turns',
});

/** The most calls in one array. Taking from the front of a longer one is slow. */
const maxJoined = 1_024;

interface Lane {
  /** Resolves when all that is in the lane has been stored or refused. */
  readonly stored: Promise<void>;
  /** The lane's last calls, which are of one subject. Further ones may join them until none is left. */
  readonly calls: Arrival[];
}

export class Intake {
  /** Resolves when the last call that has arrived is stored or refused. */
  storing: Promise<void> | undefined;
  /** The lanes of subjects since the last call that takes no turns. That call's lane is under undefined. */
  readonly #lanes = new Map<string | undefined, Lane>();
  readonly #storeSome: (calls: readonly Arrival[]) => Promise<number>;

  /** `storeSome` settles one or more calls from the front, and resolves with their number. */
  constructor(storeSome: (calls: readonly Arrival[]) => Promise<number>) {
    this.#storeSome = storeSome;
  }

  /** A call in the `lane` of its subject does not wait for those of other subjects. */
  add(arrival: Arrival, lane?: string): void {
    const last = lane === undefined && this.#lanes.size > 1 ? [] : (this.#lanes.get(lane)?.calls ?? []);
    const mayJoin = last.length > 0 && last.length < maxJoined && last[0]?.call.subject === arrival.call.subject;
    const calls = mayJoin ? last : [];
    calls.push(arrival);
    if (!mayJoin) void this.inTurn(() => this.#storeAll(calls), lane, calls);
  }

  async #storeAll(calls: Arrival[]): Promise<void> {
    try {
      while (calls.length > 0) {
        const refusal = calls[0]?.call.take?.();
        if (refusal === undefined) calls.splice(0, await this.#storeSome(calls));
        else calls.shift()?.stored.reject(refusal);
      }
    } catch (error) {
      for (const { stored } of calls.splice(0)) stored.reject(error);
    }
  }

  /** Runs `send` after the calls that have arrived, and before later ones. */
  inTurn<T>(send: () => Promise<T>, lane?: string, calls: Arrival[] = []): Promise<T> {
    const lanes = this.#lanes;
    const all = this.storing;
    const before = lane === undefined ? all : (lanes.get(lane) ?? lanes.get(undefined))?.stored;
    const sending = before?.then(send) ?? send();
    const stored = whenSettled(sending);
    if (lane === undefined) lanes.clear();
    lanes.set(lane, { stored, calls });
    const last: Promise<void> = (before === all ? stored : stored.then(() => all)).then(() => {
      if (lanes.get(lane)?.stored === stored) lanes.delete(lane);
      if (this.storing === last) this.storing = undefined;
    });
    this.storing = last;
    return sending;
  }
}

/** Locks, semaphores and elections over the ordered state. The same code runs with and without validators. */

import * as v from 'valibot';
import { agentBehind } from '../../../../base/access/owned-ids.ts';
import { checkCall, wholeFrom } from '../../../../base/checks/arguments.ts';
import { decodeValue } from '../../../../base/encoding/codec.ts';
import { stopped } from '../../../../base/errors.ts';
import { firstOf, within } from '../../../../base/runtime/waiting.ts';
import type { Value } from '../../../../base/value.ts';
import { maxLeaseMs, minLeaseMs } from '../../../store/declare.ts';
import type { ReadOptions } from '../../../store/options.ts';
import type { Store } from '../../../store/store.ts';
import {
  checkNames,
  encodedWithin,
  givenName,
  parseReply,
  readArguments,
  waitingOptions,
} from '../../../store/store.ts';
import { Acquisition, type LockRequest } from './acquisition.ts';
import { inspection, locksPage, maxLeaderValueBytes, maxPermits } from './commands.ts';
import { orderedElection } from './election.ts';
import { HeldLock } from './held-lock.ts';
import { lockError } from './lock-errors.ts';
import type {
  CampaignOptions,
  Election,
  GrantHolder,
  GrantInspection,
  GrantOptions,
  Grants,
  HeldOptions,
  Leadership,
  Lock,
  LockOptions,
  Permit,
  SemaphoreOptions,
} from './locks.ts';

/** The grace period after a restore (`graceMs`) must be at least as long. */
const defaultLeaseMs = 10_000;
/** How long releasing locks may delay the shutdown of a mesh, in milliseconds. */
const releaseOnStopMs = 1_000;

export class OrderedLocks implements Grants {
  readonly #store: Store;
  readonly #held = new Set<HeldLock>();
  readonly #waiting = new Set<Acquisition>();
  readonly #stopping = new AbortController();

  constructor(store: Store) {
    this.#store = store;
  }

  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    checkCall('lock', lockArguments, options, { name });
    return this.#take({ name, sort: 'lock', permits: 1, count: 1 }, options);
  }

  async semaphore(name: string, options: SemaphoreOptions): Promise<Permit> {
    checkCall('semaphore', semaphoreArguments(options?.permits), options, { name });
    const { permits, count = 1 } = options;
    return this.#take({ name, sort: 'semaphore', permits, count }, options);
  }

  election(name: string): Election {
    checkNames({ name });
    return orderedElection(this.#store, name, (options) => this.#campaign(name, options));
  }

  async inspect(name: string, options: ReadOptions = {}): Promise<GrantInspection | undefined> {
    checkCall('inspect', readArguments, options);
    checkNames({ name });
    const answer = await this.#store.client.query({ kind: 'grant.inspect', name, runs: true, agents: true }, options);
    if (!answer.ok) throw lockError(name, answer, this.#store.nameOf);
    if (answer.value === undefined) return undefined;
    return withAgents(parseReply(inspection, answer.value));
  }

  async held(options: HeldOptions = {}, prefix = ''): Promise<readonly GrantInspection[]> {
    checkCall('held', heldArguments, options);
    const { limit = 100, ...reading } = options;
    const found: GrantInspection[] = [];
    const pages = this.#store.client.pagesWithin(
      prefix,
      { kind: 'grant.list', runs: true, agents: true },
      locksPage,
      reading,
    );
    for await (const { grants: locks } of pages) {
      found.push(...locks.filter(({ name }) => name.startsWith(prefix)));
      if (found.length >= limit) break;
    }
    return found.slice(0, limit).map(withAgents);
  }

  /** Rejects all waits with `STOPPED`, and releases locks and queue places, so others need not wait for expiry. */
  async stop(): Promise<void> {
    this.#stopping.abort(stopped());
    const releases = [...this.#held].map((lock) => lock.release());
    const withdrawals = [...this.#waiting].map((acquisition) => acquisition.withdraw());
    await within(this.#store.clock, releaseOnStopMs, Promise.all([...releases, ...withdrawals]));
  }

  async #take(what: Pick<LockRequest, 'name' | 'sort' | 'permits' | 'count'>, options: LockOptions): Promise<HeldLock> {
    const { wait = true } = options;
    const timeoutMs = this.#store.client.timeoutOf(options.timeoutMs);
    const isPatient = options.timeoutMs === undefined;
    const tie = this.#store.tieToRun?.();
    const lock = await this.acquire(options, { ...what, value: undefined, timeoutMs, isPatient, wait });
    tie?.(lock);
    return lock;
  }

  async #campaign(name: string, options: CampaignOptions = {}): Promise<Leadership> {
    checkCall('campaign', campaignArguments, options, { name });
    const encoded = encodedWithin(maxLeaderValueBytes, 'The value of a leader', options.value);
    const decoded = decodeValue(encoded);
    // Use the value that other nodes will read, not the caller's object, which may change.
    const value = decoded.ok ? decoded.value : undefined;
    const request = { name, sort: 'election', permits: 1, count: 1, value: encoded } as const;
    return this.acquire(options, { ...request, timeoutMs: options.timeoutMs, wait: true }, value);
  }

  /** Waits in the queue, then keeps the lock until it is released or the mesh stops. */
  async acquire(
    { leaseMs = defaultLeaseMs, signal }: GrantOptions,
    request: Omit<LockRequest, 'signal' | 'leaseMs'>,
    value?: Value,
  ): Promise<HeldLock> {
    const either = firstOf(this.#stopping.signal, signal);
    either.throwIfAborted();
    const acquisition = new Acquisition(this.#store, { ...request, leaseMs, signal: either });
    this.#waiting.add(acquisition);
    const acquired = await acquisition.run().finally(() => this.#waiting.delete(acquisition));
    const lock = new HeldLock({
      ...acquired,
      store: this.#store,
      name: request.title ?? request.name,
      count: request.count,
      value,
      leaseMs,
      onEnd: (ended) => void this.#held.delete(ended),
    });
    this.#held.add(lock);
    if (request.sort !== 'claim') lock.watchForRestore();
    if (either.aborted) {
      // The signal aborted as the answer arrived. A caller that gave up must not hold anything.
      await lock.release();
      throw either.reason;
    }
    return lock;
  }
}

/** The validators name only the agents behind stand-ins, because the id of any other run has its agent. */
function withAgents(found: GrantInspection): GrantInspection {
  const named = <One extends Pick<GrantHolder, 'run' | 'agent'>>(one: One): One => {
    const agent = one.agent ?? (one.run && agentBehind(one.run));
    return agent === undefined ? one : { ...one, agent };
  };
  return { ...found, holders: found.holders.map(named), waiters: found.waiters.map(named) };
}

export const leaseOption = v.optional(wholeFrom(minLeaseMs, maxLeaseMs));
export const lockArguments = v.object({ name: givenName, leaseMs: leaseOption, ...waitingOptions });
const heldArguments = v.object({ ...readArguments.entries, limit: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER)) });
const campaignArguments = v.object({ ...v.omit(lockArguments, ['wait']).entries, value: v.optional(v.unknown()) });

export function semaphoreArguments(permits: unknown) {
  const most = typeof permits === 'number' && permits >= 1 ? Math.min(permits, maxPermits) : maxPermits;
  const { entries } = lockArguments;
  return v.object({ ...entries, permits: wholeFrom(1, maxPermits), count: v.optional(wholeFrom(1, most)) });
}

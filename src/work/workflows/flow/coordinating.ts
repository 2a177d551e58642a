/**
 * Locks, barriers, votes and auctions as calls of a flow. Each is a wait that takes something in the primitive's own
 * reducer (`journal/holdings.ts`). A vote or auction adds two steps: one invites the agents, and one stores the outcome.
 */

import { hash } from 'node:crypto';
import * as v from 'valibot';
import { agentBehind } from '../../../base/access/owned-ids.ts';
import { ignorePromise } from '../../../base/catching.ts';
import { checkCall, checked, invalid, oneOf, refuseUnknown } from '../../../base/checks/arguments.ts';
import { noNode } from '../../../base/identity/node-id.ts';
import { firstOf, untilAborted } from '../../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import * as auctions from '../../../protocols/coordination/primitives/auctions/answers.ts';
import { auctionNames, locateBidder } from '../../../protocols/coordination/primitives/auctions/ordered-auctions.ts';
import { refusalError as auctionError } from '../../../protocols/coordination/primitives/auctions/refusals.ts';
import { readAuctionCertificate } from '../../../protocols/coordination/primitives/auctions/statement.ts';
import type { BarrierPassage } from '../../../protocols/coordination/primitives/barrier/barrier.ts';
import { outcomeSchema } from '../../../protocols/coordination/primitives/barrier/commands.ts';
import { checkId, configFromOptions, nameSchema } from '../../../protocols/coordination/primitives/barrier/config.ts';
import { barrierError } from '../../../protocols/coordination/primitives/barrier/group-client.ts';
import { barrierNames, passageOf } from '../../../protocols/coordination/primitives/barrier/ordered-barriers.ts';
import { warnOfFields } from '../../../protocols/coordination/primitives/ignored.ts';
import { lockError } from '../../../protocols/coordination/primitives/locks/lock-errors.ts';
import { lockArguments, semaphoreArguments } from '../../../protocols/coordination/primitives/locks/ordered-locks.ts';
import { readDecisionCertificate } from '../../../protocols/coordination/primitives/proposals/decisions.ts';
import { errorMessages } from '../../../protocols/coordination/primitives/proposals/queries.ts';
import { refusalError as proposalError } from '../../../protocols/coordination/primitives/proposals/refusals.ts';
import {
  checkTerms,
  invitedBy,
  openingOf,
  proposeNames,
} from '../../../protocols/coordination/primitives/proposals/terms.ts';
import {
  idOf,
  invite,
  isAway,
  learnKinds,
  refuseLinked,
  requireHost,
  roams,
} from '../../../protocols/coordination/primitives/voices.ts';
import type { Certificate } from '../../../protocols/store/certificates/certificate.ts';
import type { InScope } from '../../../protocols/store/options.ts';
import { givenName, parseReply, type Store } from '../../../protocols/store/store.ts';
import { rootName } from '../../homes/names.ts';
import type { MeshFlow, RunArriveOptions, RunLock } from '../mesh-flow.ts';
import type { Execution } from '../run/execution.ts';
import { zoneOfRun } from '../run/tenure.ts';
import { type Claim, resendForever } from './claims.ts';
import { delegate, type Patience } from './delegate.ts';
import type { Wait, Waits } from './waits.ts';

type Coordinating = Pick<MeshFlow, 'lock' | 'semaphore' | 'arrive' | 'propose' | 'auction'>;

interface Place {
  readonly id: string;
  readonly isHere: boolean;
}

/** What differs between a vote and an auction. */
interface Gathering {
  readonly label: `${'vote' | 'auction'} ${string}`;
  readonly what: 'propose' | 'auction';
  readonly agents: readonly AgentId[];
  readonly command: (id: string) => ReturnType<Claim['command']>;
  readonly errorOf: Claim['errorOf'];
  /** The kind of the query whose answer is certified. */
  readonly certified: string;
}

const defaultDeadlineMs = 86_400_000;
/** The library's own steps fail only while the mesh is in trouble, so they try for as long as it takes. */
const persistent = { retries: 1_000_000, backoffMs: 50 };
const nameArguments = v.object({ name: givenName });
const { id: _id, ...termNames } = barrierNames;
const arriveNames = { ...termNames, as: true, scope: true } as const;
const scopeArguments = v.object({ scope: v.optional(oneOf('cluster', 'home', 'zone'), 'cluster') });
const patience = v.pick(lockArguments, ['timeoutMs', 'signal']);

/** The method is hidden, so that a run can return the outcome, or keep it in its state. */
const withCertificate = <Outcome extends object>(outcome: Outcome, certificate: Certificate) =>
  Object.defineProperty(outcome, 'certificate', { value: async () => certificate }) as Outcome & {
    certificate(): Promise<Certificate>;
  };

function warnOfArrival(store: Store, { participants, leaseMs, strategy }: RunArriveOptions): void {
  warnOfFields(store, 'A barrier', participants);
  const advice = 'Leave it out, unless others arrive at this barrier through coordination.barrier.';
  if (leaseMs !== undefined) store.warn?.(`flow.arrive has no lease, so 'leaseMs' does not apply to it. ${advice}`);
  if (strategy === 'hierarchical')
    store.warn?.(`flow.arrive goes straight to the validators, so 'strategy' does not apply to it. ${advice}`);
}

export class Coordinator implements Coordinating {
  readonly tenure: Execution;
  /** Set in a stand-in: the agent for which it takes a lock. */
  standsInFor: AgentId | undefined;
  readonly #waits: Waits;
  readonly #agent: AgentId | undefined;

  constructor(execution: Execution, waits: Waits, agent: AgentId | undefined) {
    this.tenure = execution;
    this.#waits = waits;
    this.#agent = agent;
  }

  get store(): Store {
    return this.tenure.run.store;
  }

  /** Returns a hash that no other call of any run has. */
  hashOf(call: number, label: string): string {
    return hash('sha256', this.tenure.keyOf(call, label), 'hex');
  }

  /** Runs a step once the journal has the wait. The signal also aborts when the wait ends, and `run` must then resolve. */
  whileOpen(wait: Wait, name: string, run: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const over = new AbortController();
    void wait.signal.then(() => over.abort());
    const running = this.step(name, async (stopping) => {
      await wait.begun;
      if (wait.isStoredAsOpen) await run(firstOf(stopping, over.signal));
      stopping.throwIfAborted();
    });
    ignorePromise(running);
    return running;
  }

  hold(label: string, claim: Claim, { timeoutMs, signal }: Patience = {}): Wait {
    return this.#waits.begin({ label, claim, timeoutMs, signal });
  }

  /** Runs a step of the library. Its outcome `frees` what an earlier wait holds. */
  step<T>(name: string, run: (signal: AbortSignal) => Promise<T>, frees?: Wait): Promise<T> {
    const execution = this.tenure;
    const { promise, resolve, reject } = Promise.withResolvers<Value>();
    const step = { name, options: persistent, isChild: false, frees: frees?.call };
    const begin = (call: number): void => execution.perform(call, { ...step, run: ({ signal }) => run(signal) });
    execution.register(name, { begin, resolve, reject });
    return promise as Promise<T>;
  }

  /** Returns the name under which the validators know something, and whether those of this run's home keep it. */
  #place(name: string, scope: InScope['scope']): Place {
    const { store } = this.tenure.run;
    const isOfZone = checked(scopeArguments, { scope }).scope !== 'cluster';
    if (!isOfZone && !name.startsWith('zone/')) return { id: name, isHere: store.home === rootName };
    const prefix = `zone/${zoneOfRun(store, this.tenure.id)}/`;
    if (isOfZone || name.startsWith(prefix)) return { id: isOfZone ? prefix + name : name, isHere: true };
    // Another zone may have validators of its own, which know nothing of this run.
    throw invalid(`A flow cannot use '${name}'`, { name: "belongs to another zone than the agent's" });
  }

  async lock(name: string, options?: Parameters<MeshFlow['lock']>[1]): Promise<RunLock> {
    const { scope, ...rest } = { ...options };
    const given = checkCall('flow.lock', v.omit(lockArguments, ['leaseMs']), rest, { name });
    return this.#take(name, this.#place(name, scope), { sort: 'lock', permits: 1, count: 1 }, given);
  }

  async semaphore(name: string, options: Parameters<MeshFlow['semaphore']>[1]): Promise<RunLock> {
    const { scope, ...rest } = { ...options };
    const given = checkCall('flow.semaphore', v.omit(semaphoreArguments(rest.permits), ['leaseMs']), rest, { name });
    const what = { sort: 'semaphore', permits: given.permits, count: given.count ?? 1 } as const;
    return this.#take(name, this.#place(name, scope), what, given);
  }

  async #take(
    name: string,
    { id, isHere }: Place,
    what: { readonly sort: 'lock' | 'semaphore'; readonly permits: number; readonly count: number },
    { wait: waits = true, ...patient }: Patience & { readonly wait?: boolean | undefined },
  ): Promise<RunLock> {
    const label = `lock ${name}`;
    const releasing = `release ${name}`;
    const { sort, ...counts } = what;
    const claim: Claim = {
      command: () => {
        const agent = this.standsInFor;
        return { kind: 'grant.hold', id, ...what, waits, ...(agent !== undefined && { agent }) };
      },
      errorOf: (refusal) => lockError(name, refusal, this.store.nameOf),
    };
    const options = { wait: waits, ...(sort === 'semaphore' && counts) };
    const agent = this.#agent ?? agentBehind(this.tenure.id);
    const request = { what: sort, name, options, ...(agent && { agent }) };
    const delegated = isHere ? undefined : delegate(this, label, request, patient);
    const wait = delegated?.wait ?? this.hold(label, claim, patient);
    const token = await (delegated?.answer ?? wait.outcome);
    // A stand-in that has no token has a refusal.
    if (token === undefined) await delegated?.outcome(releasing);
    let released: Promise<void> | undefined;
    const release = (): Promise<void> => {
      released ??= this.step(releasing, async () => undefined, wait);
      return released;
    };
    return { name, token: Number(token), release, [Symbol.asyncDispose]: release };
  }

  /** A stand-in passes the zone of the run for which it arrives. That run's node has checked `as`. */
  async arrive(
    name: string,
    options: Parameters<MeshFlow['arrive']>[1],
    standsInZone?: string,
  ): ReturnType<MeshFlow['arrive']> {
    refuseUnknown('flow.arrive', options, arriveNames);
    const { as = this.#agent ?? this.tenure.id, timeoutMs, signal, scope, ...terms } = { ...options };
    checkId(name);
    checked(v.object({ as: nameSchema, ...patience.entries }), { as, timeoutMs, signal });
    const { id, isHere } = this.#place(name, scope);
    const label = `barrier ${name}`;
    const config = configFromOptions({ ...terms, id });
    const { store } = this;
    warnOfArrival(store, terms);
    const zone = standsInZone ?? store.zone;
    const isForOther = standsInZone === undefined && config.who.kind === 'list' && as !== this.#agent;
    const needsHost = isForOther && roams(store, as) && isAway(store, as);
    const check: Claim['check'] = async (within) => {
      if (config.who.kind === 'list') refuseLinked(store, config.who.agents);
      if (needsHost) await requireHost(store, id, as, within);
    };
    if (!isHere) {
      const losable = config.onLost !== 'wait' && { run: this.tenure.id };
      const request = { what: 'arrive', name, options: { ...terms, as }, ...losable } as const;
      return delegate(this, label, request, { timeoutMs, signal }, check).outcome<BarrierPassage>(`outcome of ${name}`);
    }
    const command = () => ({ kind: 'barrier.hold', id, terms: config, nonce: this.store.rng.bytes(16), as, zone });
    const outcome = await this.hold(label, { check, command, errorOf: barrierError }, { timeoutMs, signal }).outcome;
    return passageOf({ id }, parseReply(outcomeSchema, outcome));
  }

  async propose<Chosen>(name: string, options: Parameters<MeshFlow['propose']>[1]) {
    checked(nameArguments, { name });
    refuseUnknown('flow.propose', options, { ...proposeNames, scope: true });
    const terms = checkTerms(this.store, {
      ...options,
      id: options?.id ?? name,
      deadlineMs: options?.deadlineMs ?? defaultDeadlineMs,
    });
    const certificate = await this.#gather(name, options, {
      what: 'propose',
      label: `vote ${name}`,
      agents: invitedBy(terms),
      certified: 'proposals.decision',
      command: (id) => openingOf(this.store, { ...terms, id }),
      errorOf: (refusal) => proposalError(refusal, errorMessages),
    });
    return withCertificate(readDecisionCertificate<Chosen>(certificate), certificate);
  }

  async auction(name: string, options: Parameters<MeshFlow['auction']>[1]): ReturnType<MeshFlow['auction']> {
    checked(nameArguments, { name });
    const { timeoutMs: _, ...names }: Record<string, true> = auctionNames;
    refuseUnknown('flow.auction', options, { ...names, scope: true });
    const { scope: _scope, ...unscoped } = options;
    warnOfFields(this.store, 'An auction', options.bidders);
    const agents = options.bidders?.map(idOf);
    const terms = auctions.configFrom(
      unscoped,
      agents?.map((agent) => ({ agent, node: noNode })),
    );
    const located = () => agents && { bidders: agents.map((agent) => locateBidder(this.store, agent)) };
    const certificate = await this.#gather(name, options, {
      what: 'auction',
      label: `auction ${name}`,
      agents: agents ?? [],
      certified: 'auction.inspect',
      command: (id) => ({ kind: 'auction.open', id, terms: { ...terms, ...located() } }),
      errorOf: (refusal) => auctionError(refusal, auctions.errorMessages),
    });
    const { auction: id, resource, mechanism, reserve, ...result } = readAuctionCertificate(certificate);
    return withCertificate({ ...result, id }, certificate);
  }

  async #gather(
    name: string,
    { signal, scope, ...options }: Patience & InScope & { readonly id?: string | undefined },
    { what, label, agents, command, errorOf, certified }: Gathering,
  ): Promise<Certificate> {
    const { store } = this;
    const chosen = options.id;
    const to = what === 'propose' ? 'vote' : 'bid';
    checked(v.object({ id: v.optional(nameSchema), ...patience.entries }), { id: chosen, signal });
    if (!this.#place(chosen ?? '', scope).isHere)
      return delegate(this, label, { what, name, options }, { signal }).outcome<Certificate>(`outcome of ${name}`);
    const idAt = (call: number): string =>
      this.#place(chosen ?? `${name.slice(0, 64).toWellFormed()}-${this.hashOf(call, label).slice(0, 16)}`, scope).id;
    const check: Claim['check'] = async (within) => {
      refuseLinked(store, agents);
      const learning = learnKinds(store, agents);
      if (learning !== undefined) await untilAborted(learning, within.signal);
    };
    const wait = this.hold(label, { check, command: (call) => command(idAt(call)), errorOf }, { signal });
    const inviting = this.whileOpen(wait, `invite to ${name}`, (over) =>
      invite(store, agents, to, idAt(wait.call), over),
    );
    await wait.outcome.catch(async (error: unknown) => {
      await inviting;
      throw error;
    });
    const certify = (stopping: AbortSignal): Promise<Certificate> => {
      const query = { kind: certified, id: idAt(wait.call) };
      return store.client.retry((within) => store.client.certify(query, within), {
        ...resendForever,
        signal: stopping,
      });
    };
    const [certificate] = await Promise.all([this.step(`outcome of ${name}`, certify, wait), inviting]);
    return certificate;
  }
}

/**
 * Locks, barriers, votes and auctions as calls of a flow. Each is a wait that takes something in the primitive's own
 * reducer (`journal/holdings.ts`). A vote or auction adds two steps: one invites the agents, and one stores the outcome.
 */

import { hash } from 'node:crypto';
import * as v from 'valibot';
import { checkCall, checked } from '../../base/checks/arguments.ts';
import { refuseUnknown } from '../../base/checks/known-names.ts';
import { noNode } from '../../base/identity/node-id.ts';
import { ignorePromise } from '../../base/runtime/emitter.ts';
import { firstOf } from '../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../base/value.ts';
import * as auctions from '../../protocols/coordination/primitives/auctions/answers.ts';
import { auctionNames, locateBidder } from '../../protocols/coordination/primitives/auctions/ordered-auctions.ts';
import { refusalError as auctionError } from '../../protocols/coordination/primitives/auctions/refusals.ts';
import { readAuctionCertificate } from '../../protocols/coordination/primitives/auctions/statement.ts';
import { outcomeSchema } from '../../protocols/coordination/primitives/barrier/commands.ts';
import { checkId, configFromOptions, nameSchema } from '../../protocols/coordination/primitives/barrier/config.ts';
import { barrierError } from '../../protocols/coordination/primitives/barrier/group-client.ts';
import { barrierNames, passageOf } from '../../protocols/coordination/primitives/barrier/ordered-barriers.ts';
import { grantError } from '../../protocols/coordination/primitives/grants/grant-errors.ts';
import { lockArguments, semaphoreArguments } from '../../protocols/coordination/primitives/grants/ordered-grants.ts';
import { readDecisionCertificate } from '../../protocols/coordination/primitives/proposals/decisions.ts';
import { errorMessages } from '../../protocols/coordination/primitives/proposals/queries.ts';
import { refusalError as proposalError } from '../../protocols/coordination/primitives/proposals/refusals.ts';
import {
  checkTerms,
  invitedBy,
  openingOf,
  proposeNames,
} from '../../protocols/coordination/primitives/proposals/terms.ts';
import { idOf, invite } from '../../protocols/coordination/primitives/voices.ts';
import type { Certificate } from '../../protocols/store/certificates/certificate.ts';
import { givenName, parseReply, type Store } from '../../protocols/store/store.ts';
import { type Claim, resendForever } from './claims.ts';
import type { Execution } from './execution.ts';
import { stepFailed } from './failures.ts';
import type { MeshFlow, RunLock } from './mesh-flow.ts';
import type { Wait, Waits } from './waits.ts';

type Coordinating = Pick<MeshFlow, 'lock' | 'semaphore' | 'arrive' | 'propose' | 'auction'>;

interface Patience {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What differs between a vote and an auction. */
interface Gathering {
  readonly label: `${'vote' | 'auction'} ${string}`;
  readonly to: 'vote' | 'bid';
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
const arriveNames = { ...termNames, as: true } as const;
const patience = v.pick(lockArguments, ['timeoutMs', 'signal']);

/** The method is hidden, so that a run can return the outcome, or keep it in its state. */
const withCertificate = <Outcome extends object>(outcome: Outcome, certificate: Certificate) =>
  Object.defineProperty(outcome, 'certificate', { value: async () => certificate }) as Outcome & {
    certificate(): Promise<Certificate>;
  };

export class Coordinator implements Coordinating {
  readonly #execution: Execution;
  readonly #waits: Waits;
  readonly #agent: AgentId | undefined;

  constructor(execution: Execution, waits: Waits, agent: AgentId | undefined) {
    this.#execution = execution;
    this.#waits = waits;
    this.#agent = agent;
  }

  get store(): Store {
    return this.#execution.tenure.run.store;
  }

  hold(label: string, claim: Claim, { timeoutMs, signal }: Patience = {}): Wait {
    return this.#waits.begin({ label, claim, timeoutMs, signal });
  }

  /** Runs a step of the library. Its outcome `frees` what an earlier wait holds. */
  step<T>(name: string, run: (signal: AbortSignal) => Promise<T>, frees?: Wait): Promise<T> {
    const execution = this.#execution;
    const { promise, resolve, reject } = Promise.withResolvers<Value>();
    const step = { name, options: persistent, isChild: false, frees: frees?.call };
    execution.register(name, {
      begin: (call) => execution.perform(call, { ...step, run: ({ signal }) => run(signal) }),
      ...{ resolve, reject, errorOf: (error) => stepFailed(execution.id, name, error) },
    });
    return promise as Promise<T>;
  }

  async lock(name: string, options?: Parameters<MeshFlow['lock']>[1]): Promise<RunLock> {
    const given = checkCall('flow.lock', v.omit(lockArguments, ['leaseMs']), options, { name });
    return this.#take({ id: name, sort: 'lock', permits: 1, count: 1 }, given);
  }

  async semaphore(name: string, options: Parameters<MeshFlow['semaphore']>[1]): Promise<RunLock> {
    const given = checkCall('flow.semaphore', v.omit(semaphoreArguments(options?.permits), ['leaseMs']), options, {
      name,
    });
    return this.#take({ id: name, sort: 'semaphore', permits: given.permits, count: given.count ?? 1 }, given);
  }

  async #take(
    what: { readonly id: string; readonly sort: string; readonly permits: number; readonly count: number },
    { wait: waits = true, ...options }: Patience & { readonly wait?: boolean | undefined },
  ): Promise<RunLock> {
    const { id: name } = what;
    const claim: Claim = {
      command: () => ({ kind: 'grant.hold', ...what, waits }),
      errorOf: (refusal) => grantError(name, refusal, this.store.nameOf),
    };
    const wait = this.hold(`lock ${name}`, claim, options);
    const token = Number(await wait.outcome);
    let released: Promise<void> | undefined;
    const release = (): Promise<void> => {
      released ??= this.step(`release ${name}`, async () => undefined, wait);
      return released;
    };
    return { name, token, release, [Symbol.asyncDispose]: release };
  }

  async arrive(id: string, options: Parameters<MeshFlow['arrive']>[1]): ReturnType<MeshFlow['arrive']> {
    refuseUnknown('flow.arrive', options, arriveNames);
    const { as = this.#agent ?? this.#execution.id, timeoutMs, signal, ...terms } = { ...options };
    checkId(id);
    checked(v.object({ as: nameSchema, ...patience.entries }), { as, timeoutMs, signal });
    const config = configFromOptions({ ...terms, id });
    const { rng, zone } = this.store;
    const command = () => ({ kind: 'barrier.hold', id, terms: config, nonce: rng.bytes(16), as, zone });
    const outcome = await this.hold(`barrier ${id}`, { command, errorOf: barrierError }, { timeoutMs, signal }).outcome;
    return passageOf({ id }, parseReply(outcomeSchema, outcome));
  }

  async propose<Chosen>(name: string, options: Parameters<MeshFlow['propose']>[1]) {
    checked(nameArguments, { name });
    refuseUnknown('flow.propose', options, proposeNames);
    const terms = checkTerms({
      ...options,
      id: options?.id ?? name,
      deadlineMs: options?.deadlineMs ?? defaultDeadlineMs,
    });
    const certificate = await this.#gather(name, options, {
      ...{ label: `vote ${name}`, to: 'vote', agents: invitedBy(terms), certified: 'proposals.decision' },
      command: (id) => openingOf(this.store, { ...terms, id }),
      errorOf: (refusal) => proposalError(refusal, errorMessages),
    });
    return withCertificate(readDecisionCertificate<Chosen>(certificate), certificate);
  }

  async auction(name: string, options: Parameters<MeshFlow['auction']>[1]): ReturnType<MeshFlow['auction']> {
    checked(nameArguments, { name });
    const { timeoutMs: _, ...names }: Record<string, true> = auctionNames;
    refuseUnknown('flow.auction', options, names);
    const agents = options.bidders?.map(idOf);
    const terms = auctions.configFrom(
      options,
      agents?.map((agent) => ({ agent, node: noNode })),
    );
    const located = () => agents && { bidders: agents.map((agent) => locateBidder(this.store, agent)) };
    const certificate = await this.#gather(name, options, {
      ...{ label: `auction ${name}`, to: 'bid', agents: agents ?? [], certified: 'auction.inspect' },
      command: (id) => ({ kind: 'auction.open', id, terms: { ...terms, ...located() } }),
      errorOf: (refusal) => auctionError(refusal, auctions.errorMessages),
    });
    const { auction: id, resource, mechanism, reserve, ...result } = readAuctionCertificate(certificate);
    return withCertificate({ ...result, id }, certificate);
  }

  async #gather(
    name: string,
    { id: chosen, signal }: Patience & { readonly id?: string | undefined },
    { label, to, agents, command, errorOf, certified }: Gathering,
  ): Promise<Certificate> {
    const [store, { keys }] = [this.store, this.#execution];
    checked(v.object({ id: v.optional(nameSchema), ...patience.entries }), { id: chosen, signal });
    const idAt = (call: number): string =>
      chosen ?? `${name.slice(0, 64).toWellFormed()}-${hash('sha256', keys.of(call, label), 'hex').slice(0, 16)}`;
    const wait = this.hold(label, { command: (call) => command(idAt(call)), errorOf }, { signal });
    const over = new AbortController();
    void wait.signal.then(() => over.abort());
    const inviting = this.step(`invite to ${name}`, async (stopping) => {
      await wait.stored;
      if (wait.isStoredAsOpen) await invite(store, agents, to, idAt(wait.call), firstOf(stopping, over.signal));
      stopping.throwIfAborted();
    });
    ignorePromise(inviting);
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

/** The verbs that open a vote or an auction. Each adds two steps: one invites the agents, and one stores the outcome. */
import * as v from 'valibot';
import type { Need } from '../../../../base/access/access.ts';
import { invitationsOf, invited, voter } from '../../../../base/access/invited.ts';
import { checked, refuseUnknown } from '../../../../base/checks/arguments.ts';
import { noNode } from '../../../../base/identity/node-id.ts';
import { untilAborted } from '../../../../base/runtime/waiting.ts';
import { wire } from '../../../../base/served-calls.ts';
import type { AgentId } from '../../../../base/value.ts';
import * as auctions from '../../../../protocols/coordination/primitives/auctions/answers.ts';
import { auctionNames, locateBidder } from '../../../../protocols/coordination/primitives/auctions/ordered-auctions.ts';
import { refusalError as auctionError } from '../../../../protocols/coordination/primitives/auctions/refusals.ts';
import { readAuctionCertificate } from '../../../../protocols/coordination/primitives/auctions/statement.ts';
import { nameSchema } from '../../../../protocols/coordination/primitives/barrier/config.ts';
import { refuseIgnoredFields } from '../../../../protocols/coordination/primitives/ignored.ts';
import { readDecisionCertificate } from '../../../../protocols/coordination/primitives/proposals/decisions.ts';
import { errorMessages } from '../../../../protocols/coordination/primitives/proposals/queries.ts';
import { refusalError as proposalError } from '../../../../protocols/coordination/primitives/proposals/refusals.ts';
import {
  checkTerms,
  invitedBy,
  openingOf,
  proposeNames,
  refuseIgnoredTerms,
} from '../../../../protocols/coordination/primitives/proposals/terms.ts';
import { idOf, invite, learnKinds, refuseLinked } from '../../../../protocols/coordination/primitives/voices.ts';
import { type Certificate, isComplete, requireComplete } from '../../../../protocols/store/certificates/certificate.ts';
import type { InScope } from '../../../../protocols/store/options.ts';
import { givenName } from '../../../../protocols/store/store.ts';
import { labelOf } from '../../journal/rows/waits.ts';
import type { MeshFlow } from '../../mesh-flow.ts';
import { inRun } from '../../run/tenure.ts';
import { defaultDeadlineMs } from '../../wait-kind.ts';
import { auctionWait } from '../../waits/auction.ts';
import { generatedIdPrefix } from '../../waits/outage.ts';
import { voteWait } from '../../waits/vote.ts';
import { type Claim, resendForever } from '../claims.ts';
import { grantedName, hashOfCall, ownStep, type Patience, patience, placeOf, whileOpen } from '../coordinating.ts';
import { delegate } from '../delegate.ts';
import type { FlowRun } from '../flow-run.ts';
import { defineVerb, servedCall } from '../verb.ts';

/** What differs between a vote and an auction. */
interface Gathering {
  readonly kind: typeof voteWait | typeof auctionWait;
  readonly what: 'propose' | 'auction';
  readonly agents: readonly AgentId[];
  /** Throws for the terms that it would disregard. */
  readonly refuseIgnored: () => void;
  readonly command: (id: string) => ReturnType<Claim['command']>;
  readonly errorOf: Claim['errorOf'];
  /** The kind of the query whose answer is certified. */
  readonly certified: string;
}

const nameArguments = v.object({ name: givenName });

export const proposeVerb = defineVerb({
  name: 'propose',
  returns: 'wait',
  check(name, options) {
    checked(nameArguments, { name });
    refuseUnknown('flow.propose', options, { ...proposeNames, scope: true });
    return { name, options };
  },
  async perform(run, { name, options }) {
    const terms = checkTerms({
      ...options,
      id: options?.id ?? name,
      deadlineMs: options?.deadlineMs ?? defaultDeadlineMs,
    });
    const certificate = await gather(run, name, options, {
      what: 'propose',
      kind: voteWait,
      agents: invitedBy(terms),
      refuseIgnored: () => refuseIgnoredTerms(options, terms),
      certified: 'proposals.decision',
      command: (id) => openingOf(run.store, { ...terms, id }),
      errorOf: (refusal) => proposalError(refusal, errorMessages),
    });
    return withCertificate(run, name, readDecisionCertificate(certificate), certificate);
  },
  served: [
    servedCall({
      type: 'propose',
      fields: {
        name: wire.text,
        certificate: wire.flag,
        options: v.object({
          id: v.exactOptional(wire.text),
          participants: v.array(voter),
          proposal: v.any(),
          ...wire.unchecked('rule', 'zones', 'deadlineMs', 'scope'),
        }),
      },
      needs: ({ options }, { flow }) => [...needsOfId(flow, 'votes', options), ...invitationsOf(options.participants)],
      perform: ({ name, options, certificate }, { flow, withdrawable }) =>
        withdrawable(flow.propose(name, options)).then((outcome) => asData(outcome, certificate)),
    }),
  ],
});

export const auctionVerb = defineVerb({
  name: 'auction',
  returns: 'wait',
  check(name, options) {
    checked(nameArguments, { name });
    const { timeoutMs: _, ...names }: Record<string, true> = auctionNames;
    refuseUnknown('flow.auction', options, { ...names, scope: true });
    return { name, options };
  },
  async perform(run, { name, options }) {
    const { scope: _scope, ...unscoped } = options;
    const agents = options.bidders?.map(idOf);
    const terms = auctions.configFrom(
      unscoped,
      agents?.map((agent) => ({ agent, node: noNode })),
    );
    const located = () => agents && { bidders: agents.map((agent) => locateBidder(run.store, agent)) };
    const certificate = await gather(run, name, options, {
      what: 'auction',
      kind: auctionWait,
      agents: agents ?? [],
      refuseIgnored: () => refuseIgnoredFields('An auction', options.bidders),
      certified: 'auction.inspect',
      command: (id) => ({ kind: 'auction.open', id, terms: { ...terms, ...located() } }),
      errorOf: (refusal) => auctionError(refusal, auctions.errorMessages),
    });
    const { auction: id, resource, mechanism, reserve, ...result } = readAuctionCertificate(certificate);
    return withCertificate(run, name, { ...result, id }, certificate);
  },
  served: [
    servedCall({
      type: 'auction',
      fields: {
        name: wire.text,
        certificate: wire.flag,
        options: v.object({
          id: v.exactOptional(wire.text),
          bidders: v.exactOptional(v.array(invited)),
          ...wire.unchecked('resource', 'mechanism', 'reserve', 'bidMs', 'revealMs', 'quietMs', 'hardEndMs'),
          ...wire.unchecked('startPrice', 'increment', 'stepBy', 'stepMs', 'scope'),
        }),
      },
      needs: ({ options }, { flow }) => [
        ...needsOfId(flow, 'auctions', options),
        ...invitationsOf(options.bidders ?? []),
      ],
      perform: ({ name, options, certificate }, { flow, withdrawable }) =>
        withdrawable(flow.auction(name, options as never)).then((outcome) => asData(outcome, certificate)),
    }),
  ],
});

/** A vote or auction without an id gets one that belongs to its run, and so needs no grant. */
const needsOfId = (flow: MeshFlow, resource: 'votes' | 'auctions', { id, scope }: InScope & { id?: string }): Need[] =>
  id === undefined ? [] : [{ verb: 'manage', resource, name: grantedName(flow, id, scope) }];

/** A function cannot travel, so a client gets the certificate itself, unless it declines. */
const asData = async (outcome: { certificate(): Promise<unknown> } | undefined, isWanted = true): Promise<unknown> =>
  outcome && { ...outcome, certificate: await (isWanted ? outcome.certificate() : undefined) };

export interface WithCertificate {
  certificate(): Promise<Certificate>;
  /** The certificate as the journal has it, which in an old group is without its succession. */
  readonly storedCertificate: Certificate;
}

/** The properties are hidden, so that a run can return the outcome, or keep it in its state. */
function withCertificate<Outcome extends object>(run: FlowRun, name: string, outcome: Outcome, stored: Certificate) {
  return Object.defineProperties(outcome, {
    certificate: { value: async () => (isComplete(stored) ? stored : completed(run, name, stored)) },
    storedCertificate: { value: stored },
  }) as Outcome & WithCertificate;
}

/** Reads the succession. In the code of the run that is a step, because the code may wait for nothing else. */
function completed(run: FlowRun, name: string, stored: Certificate): Promise<Certificate> {
  const complete = async (signal?: AbortSignal): Promise<Certificate> => {
    const { client, services } = run.store;
    const own = await client.complete(stored, { signal });
    // The certificate of a stand-in is from the root.
    return isComplete(own) || services === undefined ? own : services.homes.root.store.client.complete(own, { signal });
  };
  const isOutsideOfCode = run.hasReturned || inRun.getStore()?.step !== undefined;
  // The step would retry for ever, so proofs that are lost fail only after it.
  return (isOutsideOfCode ? complete() : ownStep(run, `certificate of ${name}`, complete)).then(requireComplete);
}

async function gather(
  run: FlowRun,
  name: string,
  { signal, scope, ...options }: Patience & InScope & { readonly id?: string | undefined },
  { what, kind, agents, refuseIgnored, command, errorOf, certified }: Gathering,
): Promise<Certificate> {
  const { store } = run;
  const label = labelOf(kind, name);
  const storing = kind.rerun.freedBy(name);
  const chosen = options.id;
  const to = what === 'propose' ? 'vote' : 'bid';
  checked(v.object({ id: v.optional(nameSchema), ...patience.entries }), { id: chosen, signal });
  if (!placeOf(run, chosen ?? '', scope).isHere)
    return delegate(run, kind, { what, name, options }, { signal }, async () => refuseIgnored()).outcome<Certificate>(
      storing,
    );
  const idAt = (call: number): string =>
    placeOf(run, chosen ?? generatedIdPrefix(name) + hashOfCall(run, call, label).slice(0, 16), scope).id;
  const check: Claim['check'] = async (within) => {
    refuseIgnored();
    refuseLinked(store, agents);
    const learning = learnKinds(store, agents);
    if (learning !== undefined) await untilAborted(learning, within.signal);
  };
  const wait = run.wait({ kind, name, claim: { check, command: (call) => command(idAt(call)), errorOf }, signal });
  const inviting = whileOpen(run, wait, `invite to ${name}`, (over) =>
    invite(store, agents, to, idAt(wait.call), over),
  );
  await wait.outcome.catch(async (error: unknown) => {
    await inviting;
    throw error;
  });
  const certify = (stopping: AbortSignal): Promise<Certificate> => {
    const query = { kind: certified, id: idAt(wait.call) };
    return store.client.retry((within) => store.client.certifyForMembers(query, within), {
      ...resendForever,
      signal: stopping,
    });
  };
  const [certificate] = await Promise.all([ownStep(run, storing, certify, wait), inviting]);
  return certificate;
}

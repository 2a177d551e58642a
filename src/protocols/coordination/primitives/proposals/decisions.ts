/** Converts records to the public types, with decoded values and tallied votes. Also verifies decision certificates. */
import * as v from 'valibot';
import { invalid } from '../../../../base/checks/arguments.ts';
import { decodeValue } from '../../../../base/encoding/codec.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import type { Certificate } from '../../../store/certificates/certificate.ts';
import { type CertificateTrust, verifyCertificate } from '../../../store/certificates/verify.ts';
import { otherVersion } from '../../../store/store.ts';
import { type ProposalRecord, readRecord, type VoteRecord } from './commands.ts';
import type { Decision, DecisionOutcome, Proposal, Tally, Vote } from './proposals.ts';
import { count } from './tally.ts';

/** @internal Keeps `ProposalRecord` out of the published types. */
export function toProposal(record: ProposalRecord): Proposal {
  const { id, proposer, rule, zones, openedAt, deadlineAt } = record;
  const participants = record.participants.map(({ vote: _, ...participant }) => participant);
  const proposal = decode(record.proposal);
  return { id, proposer, proposal, participants, rule, zones, openedAt, deadlineAt, votes: votesOf(record) };
}

/** A decision without its `certificate` method. */
export type Decided<Chosen = Value> = Omit<Decision<Chosen>, 'certificate'>;

/** @internal Returns undefined while the proposal is open. */
export function toDecided(record: ProposalRecord): Decided | undefined {
  const { id, state, decidedAt } = record;
  if (state === 'open' || decidedAt === undefined) return undefined;
  const outcome: DecisionOutcome = state;
  const accepted = outcome === 'accepted';
  return {
    id,
    accepted,
    outcome,
    value: accepted ? decode(record.value ?? record.proposal) : undefined,
    votes: votesOf(record),
    missing: record.participants.filter(({ vote }) => vote === undefined).map(({ agent }) => agent),
    tally: tallyOf(record),
    decidedAt,
  };
}

function votesOf({ participants, proposal }: ProposalRecord): Vote[] {
  const proposed = decode(proposal);
  return participants.flatMap(({ agent, node, vote }) => {
    if (vote === undefined) return [];
    const value = vote.value === undefined ? proposed : decode(vote.value);
    const [{ accept, at, reason }, hosts] = [vote, hostsOf(vote, participants)];
    return [{ agent, node, accept, value: accept ? value : undefined, reason, at, ...(hosts && { hosts }) }];
  });
}

function hostsOf({ hosts }: VoteRecord, participants: ProposalRecord['participants']): NodeId[] | undefined {
  const list = typeof hosts === 'number' ? participants[hosts]?.vote?.hosts : hosts;
  return typeof list === 'number' ? undefined : list;
}

function tallyOf(record: ProposalRecord): Tally {
  const { choices, ...rest } = count(record);
  return {
    ...rest,
    choices: choices
      .toSorted((a, b) => b.count - a.count)
      .map((choice) => ({
        value: decode(choice.value ?? record.proposal),
        count: choice.count,
        agents: choice.voters.map(({ agent }) => agent),
      })),
  };
}

function decode(bytes: Uint8Array): Value {
  const decoded = decodeValue(bytes);
  if (decoded.ok) return decoded.value;
  throw otherVersion();
}

/** @internal Returns the decision in a certificate that this node has got from its validators. */
export function readDecisionCertificate<Chosen>({ statement }: Certificate): Decided<Chosen> {
  const record = readRecord(decode(statement));
  const decided = record && toDecided(record);
  if (decided === undefined) throw otherVersion();
  return decided as Decided<Chosen>;
}

/** A decision read from a verified certificate. */
export interface CertifiedDecision<Chosen = Value> extends Decided<Chosen> {
  readonly proposal: Proposal<Chosen>;
  /** The validators that signed it. `epoch` counts the changes of validators since the founders. */
  readonly signers: readonly NodeId[];
  readonly epoch: number;
}

const querySchema = v.strictObject({ kind: v.literal('proposals.decision'), id: v.string() });

/**
 * Verifies a certificate against the trusted validators, and returns the decision that it proves. Works offline.
 *
 * Throws `CERTIFICATE_INVALID` if the certificate is invalid (`data.reason` as for `verifyCertificate`), or if it is
 * not the certificate of a decision (`not-a-decision`).
 *
 * With `trust.hosts`, it also proves who has spoken. That gives the nodes which you expect for each kind, or for the id
 * of a participant that has no kind with `hosts`. It throws `other-host` if a participant is not listed, if a vote came
 * from another node, or if any other node could host the voter's kind at that time.
 *
 * @example
 * const trust = { mesh: 'prod', validators: founders, f: 1, hosts: { acme: [acmeNode], bolt: [boltNode] } };
 * const { id, accepted, value } = verifyDecision(certificate, trust);
 */
export function verifyDecision<Chosen = Value>(
  certificate: Certificate,
  trust: CertificateTrust & { readonly hosts?: Readonly<Record<string, readonly string[]>> | undefined },
): CertifiedDecision<Chosen> {
  const { query, statement, signers, epoch } = verifyCertificate(certificate, trust);
  const asked = v.safeParse(querySchema, query);
  const record = readRecord(statement);
  const decided = record === undefined ? undefined : toDecided(record);
  if (!asked.success || record === undefined || decided === undefined || asked.output.id !== decided.id) {
    throw new QuorateError(
      'CERTIFICATE_INVALID',
      'The certificate is valid, but it does not prove a decision. Ask for the certificate of the decision.',
      { reason: 'not-a-decision' },
    );
  }
  if (trust.hosts !== undefined) requireHosts(record, new Map(Object.entries(trust.hosts)));
  const proposal = toProposal(record);
  // The application must validate the type of the values, as with any remote value.
  return { ...decided, proposal, signers, epoch } as CertifiedDecision<Chosen>;
}

function requireHosts({ participants }: ProposalRecord, expected: ReadonlyMap<string, readonly string[]>): void {
  for (const { agent, node, vote } of participants) {
    const own = expected.get(agent);
    const nodes = own ?? (agent.includes('/') ? expected.get(agent.slice(0, agent.indexOf('/'))) : undefined);
    if (nodes !== undefined && !Array.isArray(nodes))
      throw invalid('No decision was verified', { hosts: 'must have a list of node ids for each kind' });
    // Without a rule, any member could have changed the state from which an agent of the kind has voted.
    const speakers = vote === undefined ? [] : (hostsOf(vote, participants) ?? (own && [node]));
    if (nodes !== undefined && speakers?.every((one) => nodes.includes(one)) === true) continue;
    const why = nodes === undefined ? 'is not among those' : 'could be spoken for by a node other than those';
    const text = `The certificate is valid, but the participant '${agent}' ${why} that you expect. Do not act on it.`;
    throw new QuorateError('CERTIFICATE_INVALID', text, { reason: 'other-host', agent });
  }
}

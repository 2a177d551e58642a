/** Converts records to the public types, with decoded values and tallied votes. Also verifies decision certificates. */
import * as v from 'valibot';
import { decodeValue } from '../../../../base/encoding/codec.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import type { Certificate } from '../../../store/certificates/certificate.ts';
import { type CertificateTrust, verifyCertificate } from '../../../store/certificates/verify.ts';
import { otherVersion } from '../../../store/store.ts';
import { type ProposalRecord, readRecord } from './commands.ts';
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
    const { accept, at, reason, hosts } = vote;
    return [{ agent, node, accept, value: accept ? value : undefined, reason, at, ...(hosts && { hosts }) }];
  });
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
 * @example
 * const { id, accepted, value } = verifyDecision(certificate, { mesh: 'prod', validators: founders, f: 1 });
 */
export function verifyDecision<Chosen = Value>(
  certificate: Certificate,
  trust: CertificateTrust,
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
  const proposal = toProposal(record);
  // The application must validate the type of the values, as with any remote value.
  return { ...decided, proposal, signers, epoch } as CertifiedDecision<Chosen>;
}

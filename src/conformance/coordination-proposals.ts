/** Conformance suite for `Proposals`. */
import assert from 'node:assert/strict';
import type { NodeId } from '../base/identity/node-id.ts';
import { verifyDecision } from '../protocols/coordination/primitives/proposals/decisions.ts';
import type { Decision, Proposals, Voter } from '../protocols/coordination/primitives/proposals/proposals.ts';
import {
  certificateFromJson,
  certificateToJson,
  decodeCertificate,
  encodeCertificate,
} from '../protocols/store/certificates/certificate-codec.ts';
import type { CertificateTrust } from '../protocols/store/certificates/verify.ts';
import { type AgentNode, failure, type MeshSubject, nodeAt, suiteWith } from './suite.ts';

export interface ProposalNode extends AgentNode {
  readonly id: NodeId;
  readonly coordination: Proposals;
}

export interface ProposalSubject extends MeshSubject<ProposalNode> {
  /** Returns what a third party needs to verify certificates. */
  trust(): CertificateTrust;
}

const deadlineMs = 30_000;
const agents = ['ann', 'bob', 'cem', 'dan'];
const asked = { participants: agents, proposal: 'plan', deadlineMs };

/** Registers the agents, spread over the nodes. Returns the `Proposals` of each agent's node. */
async function registerAll(subject: ProposalSubject): Promise<[Proposals, Proposals, Proposals, Proposals]> {
  for (const [index, agent] of agents.entries()) await nodeAt(subject, index).register(agent);
  return agents.map((_, index) => nodeAt(subject, index).coordination) as [Proposals, Proposals, Proposals, Proposals];
}

function letVote(all: readonly Proposals[], vote: (index: number) => Voter): void {
  for (const [index, agent] of agents.entries()) all[index]?.voter(agent, vote(index));
}

/** Returns the decision without its `certificate` method, for comparison. */
function told({ certificate: _, ...rest }: Decision): Omit<Decision, 'certificate'> {
  return rest;
}

/** Resolves when the node lists an open proposal. It polls without sleeping, because time may be virtual. */
async function untilOpen(node: Proposals, agent?: string): Promise<void> {
  while ((await node.openProposals({ agent })).length === 0)
    await failure('NOT_FOUND', () => node.decision('none', { wait: false }));
}

export const proposalConformance = suiteWith(registerAll, {
  'voters on all nodes reach a decision, and every node reports the same one': async (all, subject) => {
    letVote(all, (index) => ({ proposal }) => ({ accept: index > 0, reason: String(proposal) }));
    const last = subject.nodes.at(-1)?.coordination as Proposals;
    const decision = await last.propose({ id: 'd', ...asked });
    assert.deepEqual([decision.accepted, decision.value], [true, 'plan']);
    const [choice] = decision.tally.choices;
    assert.deepEqual([choice?.value, choice?.agents, decision.tally.needed], ['plan', ['bob', 'cem', 'dan'], 3]);
    for (const { coordination } of subject.nodes) {
      assert.deepEqual(told(await coordination.decision('d', { timeoutMs: deadlineMs })), told(decision));
    }
  },

  'an alternative value with enough votes becomes the decision': async (all) => {
    const better = { who: 'bob', tags: ['a', 1n, new Uint8Array([7])] };
    letVote(all, (index) => () => (index === 0 ? true : { accept: true, value: better }));
    const decision = await all[0].propose({ ...asked, proposal: { who: 'ann' }, rule: { byzantine: 1 } });
    assert.deepEqual(decision.value, better);
    assert.equal(decision.tally.needed, 3);
  },

  'an expired proposal lists the participants that did not vote': async ([node], subject) => {
    node.voter('ann', () => true);
    const decision = await node.propose({ ...asked, rule: 'unanimous', deadlineMs: 1_500 });
    assert.deepEqual([decision.accepted, decision.outcome, decision.value], [false, 'expired', undefined]);
    assert.deepEqual(decision.missing, ['bob', 'cem', 'dan']);
    const votes = decision.votes.map(({ agent, node: home, value }) => [agent, home, value]);
    assert.deepEqual(votes, [['ann', subject.nodes[0].id, 'plan']]);
  },

  'a proposal is rejected as soon as no value can be accepted': async ([node, other]) => {
    other.voter('bob', () => false);
    assert.equal((await node.propose({ ...asked, rule: 'unanimous' })).outcome, 'rejected');
  },

  'a voter added later is asked about the open proposals': async ([node, other], subject) => {
    const deciding = node.propose({ id: 'd', ...asked, participants: ['bob'] });
    await untilOpen(other, 'bob');
    await failure('NOT_SETTLED', () => other.decision('d', { wait: false }));
    const [open] = await other.openProposals({ agent: 'bob' });
    assert.deepEqual([open?.id, open?.proposal, open?.proposer], ['d', 'plan', subject.nodes[0].id]);
    other.voter('bob', () => true);
    assert.equal((await deciding).accepted, true);
    assert.deepEqual(await other.openProposals(), []);
  },

  'a vote counts once, only from the node of its agent, and is final': async ([node], subject) => {
    const { id: home } = subject.nodes[0];
    const participants = ['ann', { agent: 'robot', node: home }];
    const deciding = node.propose({ id: 'd', ...asked, participants, rule: 'unanimous' });
    await untilOpen(node);
    const vote = (as: string, accept = true): Promise<void> => node.vote('d', { as, accept });
    await vote('ann');
    await vote('ann');
    await failure('NOT_PERMITTED', () => vote('ann', false), { reason: 'voted-already' });
    await failure('NOT_PERMITTED', () => vote('zoe'), { reason: 'not-a-participant' });
    const stranger = subject.nodes.at(-1);
    if (stranger !== undefined && stranger.id !== home) {
      const forged = stranger.coordination.vote('d', { as: 'robot', accept: true });
      await failure('NOT_PERMITTED', forged, { reason: 'lives-elsewhere' });
    }
    const [open] = await node.openProposals();
    assert.deepEqual([open?.votes.length, open?.votes[0]?.agent], [1, 'ann']);
    await vote('robot');
    assert.equal((await deciding).accepted, true);
    await failure('NOT_FOUND', () => node.vote('e', { as: 'ann', accept: true }), { id: 'e' });
  },

  'reusing an id returns the same decision, and is rejected for other terms': async ([node, second, third]) => {
    second.voter('bob', () => true);
    const terms = { id: 'd', ...asked, participants: ['bob'] };
    const first = await node.propose(terms);
    assert.deepEqual(told(await third.propose(terms)), told(first));
    await failure('ALREADY_EXISTS', () => node.propose({ ...terms, proposal: 2 }));
  },

  'a proposal that could never be decided is not opened': async ([node]) => {
    const unknown = { ...asked, participants: ['ann', 'zoe'] };
    await failure('NOT_FOUND', () => node.propose(unknown), { agents: ['zoe'] });
    const tooFew = { ...asked, rule: { byzantine: 2 } };
    await failure('TOO_FEW_PARTICIPANTS', () => node.propose(tooFew), { minimum: 7, actual: 4 });
    await failure('INVALID_ARGUMENT', () => node.propose({ ...asked, zones: ['nowhere'] }));
    await failure('INVALID_ARGUMENT', () => node.propose({ ...asked, participants: [] }));
    assert.deepEqual(await node.openProposals(), []);
  },

  'aborting a proposal withdraws it on all nodes': async ([node, other]) => {
    const asking = Promise.withResolvers<void>();
    const left = Promise.withResolvers<void>();
    other.voter('bob', (_, { signal }) => {
      signal.addEventListener('abort', () => left.resolve());
      asking.resolve();
      return new Promise(() => undefined);
    });
    const controller = new AbortController();
    const deciding = node.propose({ id: 'd', ...asked, participants: ['bob'], signal: controller.signal });
    await asking.promise;
    controller.abort(new Error('never mind'));
    await assert.rejects(deciding, /never mind/);
    assert.equal((await other.decision('d', { timeoutMs: deadlineMs })).outcome, 'withdrawn');
    await left.promise;
  },

  'a third party can verify a certificate, in binary and in JSON form': async (all, subject) => {
    letVote(all, () => () => ({ accept: true, value: 'better' }));
    const decision = await all[1].propose(asked);
    const certificate = await decision.certificate();
    const forms = [
      decodeCertificate(encodeCertificate(certificate)),
      certificateFromJson(JSON.parse(JSON.stringify(certificateToJson(certificate)))),
    ];
    for (const form of forms) {
      const { proposal, signers, epoch, ...proved } = verifyDecision(form, subject.trust());
      assert.deepEqual(proved, told(decision));
      assert.deepEqual([proposal.proposal, epoch, signers.length > 0], ['plan', 0, true]);
    }
    const other = certificate.statement.map((byte, at) => (at === 20 ? byte ^ 1 : byte));
    await failure('CERTIFICATE_INVALID', () => verifyDecision({ ...certificate, statement: other }, subject.trust()));
  },
});

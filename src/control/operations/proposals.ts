/** Operations for proposals that agents vote on. */
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import {
  argument,
  certificate,
  counts,
  json,
  type Kind,
  names,
  oneOf,
  option,
  requiredOption,
  text,
  wholeFrom,
} from '../field.ts';
import { toJson } from '../json.ts';
import { type Operation, operation, type Reader } from '../operation.ts';
import { paint, table, until } from '../text.ts';
import { sameScope } from './scope.ts';

type Coordination = Mesh['coordination'];
type ProposeOptions = Parameters<Coordination['propose']>[0];
type Rule = NonNullable<ProposeOptions['rule']>;
type Decision = Awaited<ReturnType<Coordination['propose']>>;
type Proposal = Awaited<ReturnType<Coordination['openProposals']>>[number];
/** A decision as sent over the control socket, with its certificate if requested. */
type Decided = Omit<Decision, 'certificate'> & { readonly certificate?: unknown };

const rules = 'majority, unanimous, quorum=2, weighted=5 or byzantine=1';
const count = wholeFrom(1).schema;
export const rule: Kind<Rule> = {
  schema: v.union(
    [
      v.picklist(['majority', 'unanimous']),
      v.strictObject({ quorum: count }),
      v.strictObject({ weighted: count }),
      v.strictObject({ byzantine: wholeFrom(0).schema }),
    ],
    `must be ${rules}`,
  ),
  parse(typed) {
    const [, kind, number] = /^(\w+)=(\d+)$/.exec(typed) ?? [];
    return kind === undefined ? typed : { [kind]: Number(number) };
  },
};
const outcome = (answer: Decided): 'notAccepted' | undefined => (answer.accepted ? undefined : 'notAccepted');

export async function plain({ certificate: prove, ...decided }: Decision, isProofWanted?: boolean): Promise<Decided> {
  return isProofWanted ? { ...decided, certificate: await prove() } : decided;
}

export const proposals: readonly Operation[] = [
  operation({
    name: 'propose',
    access: 'administration',
    summary: 'ask agents to vote on a proposal',
    input: {
      proposal: argument('<proposal>', 'JSON, or plain text', json),
      participants: requiredOption(
        '--participants <agents>',
        'the voters, with weights if they differ: a,b=2,c',
        counts(1),
      ),
      rule: option('--rule <rule>', `how to decide: ${rules} (default majority)`, rule),
      zones: option('--zones <zones>', 'more than half of each of these zones must agree, too', names),
      id: option(
        '--id <id>',
        'the id of the proposal (default: random); repeating it with the same options starts no second vote',
        text,
        () => crypto.randomUUID(),
      ),
      deadlineMs: option('--deadline <ms>', 'the deadline for the decision (default 10000)', wholeFrom(1)),
      certificate: certificate("write the decision and its proof to this file, for 'quorate verify'"),
    },
    notice: ({ id, ...input }) =>
      `Proposal ${id}. Vote with: quorate vote ${id} accept --as <agent>${sameScope(input)}`,
    /** The proposal is withdrawn when its caller cancels or disconnects. */
    async run(mesh, { certificate: isProofWanted, participants, ...terms }, { signal }) {
      const voters = participants.map(([agent, weight]) => ({ agent, weight }));
      const decision = await mesh.coordination.propose({ ...terms, participants: voters, signal });
      return plain(decision, isProofWanted);
    },
    text: describeDecision,
    outcome,
  }),
  operation({
    name: 'vote',
    access: 'administration',
    summary: 'vote on behalf of an agent',
    input: {
      id: argument('<id>', 'the id of the proposal', text),
      vote: argument('<vote>', "'accept' or 'reject'", oneOf('accept', 'reject')),
      as: requiredOption('--as <agent>', 'the agent that votes', text),
      value: option('--value <json>', 'vote for this value instead of the proposed one', json),
      reason: option('--reason <text>', 'the reason for the vote', text),
    },
    async run(mesh, { id, vote, ...ballot }, { signal }) {
      await mesh.coordination.vote(id, { ...ballot, accept: vote === 'accept', signal });
      return { id, as: ballot.as, vote };
    },
    text: ({ id, as, vote }, _, input) =>
      `${as} has voted: ${vote}. The outcome: quorate proposals ${id}${sameScope(input)}\n`,
  }),
  operation({
    name: 'proposals',
    access: 'administration',
    isReading: true,
    summary: 'list open proposals, or show a decision',
    input: {
      id: argument('[id]', 'show the decision on this proposal (with --timeout: wait for it)', text),
      timeoutMs: option('--timeout <ms>', 'with an id: wait at most this long (default 0)', wholeFrom(1)),
      agent: option('--agent <id>', 'only proposals that this agent may vote on', text),
      limit: option('--limit <n>', 'maximum number of proposals (default 100)', wholeFrom(1)),
      certificate: certificate('with an id: write the decision and its proof to this file'),
    },
    check({ id, timeoutMs, certificate: isProofWanted }) {
      if (id !== undefined || (timeoutMs === undefined && !isProofWanted)) return;
      throw new QuorateError('INVALID_ARGUMENT', '--timeout and --certificate need the id of a proposal.');
    },
    async run({ coordination }, { id, timeoutMs, certificate: isProofWanted, ...chosen }, { signal }) {
      if (id === undefined) return coordination.openProposals({ ...chosen, signal });
      const waitOptions = timeoutMs === undefined ? { wait: false } : { timeoutMs };
      return plain(await coordination.decision(id, { ...waitOptions, signal }), isProofWanted);
    },
    text: (answer, reader) => ('accepted' in answer ? describeDecision(answer) : describeOpen(answer, reader)),
    outcome: (answer) => ('accepted' in answer ? outcome(answer) : undefined),
  }),
];

/** Formats a decision. */
export function describeDecision(decided: Decided): string {
  const { accepted, outcome: ended, value, votes, missing, tally } = decided;
  const verdict = accepted ? `${paint.green('accepted')}: ${toJson(value)}` : paint.red(ended);
  const [strongest] = tally.choices;
  const unit = tally.counts === 'weight' ? 'of the weight' : 'participants';
  const lines = [
    verdict,
    paint.dim(`  ${strongest?.count ?? 0} of ${tally.total} ${unit} for the strongest value, ${tally.needed} needed`),
    ...votes.map(({ agent, accept, value: chosen, reason }) => {
      const vote = accept ? `accepts ${toJson(chosen)}` : 'rejects';
      return `  ${agent} ${vote}${reason === undefined ? '' : `: ${reason}`}`;
    }),
  ];
  if (missing.length > 0) lines.push(`  ${paint.yellow(`did not vote: ${missing.join(', ')}`)}`);
  return `${lines.join('\n')}\n`;
}

function describeOpen(open: readonly Proposal[], { nameOf }: Reader): string {
  if (open.length === 0) return `${paint.dim('No proposal is open.')}\n`;
  const rows = open.map(({ id, proposer, participants, votes, rule: asked, deadlineAt, proposal }) => [
    id,
    nameOf(proposer),
    typeof asked === 'string' ? asked : (Object.entries(asked).map((pair) => pair.join('='))[0] ?? ''),
    `${votes.length}/${participants.length}`,
    until(deadlineAt),
    toJson(proposal),
  ]);
  return table(['PROPOSAL', 'FROM', 'RULE', 'VOTES', 'ENDS IN', 'VALUE'], rows);
}

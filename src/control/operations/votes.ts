/** Votes for applications and people. The commands for operators are in `proposals.ts`. */

import * as v from 'valibot';
import type { Principal } from '../../base/access/access.ts';
import { voter } from '../../base/access/invited.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import { demand } from '../access/guard.ts';
import {
  auditing,
  inviteeOf,
  listingInvitations,
  notInvited,
  opening,
  speakerOf,
  takingPart,
  visibleTo,
  zoneOfList,
} from '../access/participants.ts';
import { argument, flag, json, type Kind, names, option, parseJson, text, timeout, wholeFrom } from '../field.ts';
import { needs, type Operation, operation } from '../operation.ts';
import * as replies from '../participant-replies.ts';
import { list, nothing } from '../replies.ts';
import { plain, rule } from './proposals.ts';

type Coordination = Mesh['coordination'];

type Proposal = Awaited<ReturnType<Coordination['openProposals']>>[number];
type Decided = Awaited<ReturnType<typeof plain>>;

const withOwnVote = <Vote extends Proposal | Decided>(client: Principal, vote: Vote): Vote => ({
  ...vote,
  votes: vote.votes.filter(visibleTo(client, 'votes', vote.id)),
});

/** The counts of a tally stay, but not who has chosen what, nor the values that only others have voted for. */
function decisionFor(client: Principal, decided: Decided): Decided {
  const isVisible = visibleTo(client, 'votes', decided.id);
  const choices = decided.tally.choices
    .map((choice) => ({ ...choice, agents: choice.agents.filter((agent) => isVisible({ agent })) }))
    .filter(({ agents }) => agents.length > 0);
  return { ...withOwnVote(client, decided), tally: { ...decided.tally, choices } };
}

const voters: Kind<readonly v.InferOutput<typeof voter>[]> = {
  schema: v.array(voter, 'must be a list'),
  parse: parseJson,
};

const id = argument('<id>', 'the id of the proposal', text);
const proof = option('--certificate', 'add the proof of the decision', flag);
/** No vote lasts longer. */
const longestVoteMs = 7 * 86_400_000;

export const votes: readonly Operation[] = [
  operation({
    name: 'votes propose',
    access: opening('votes', 'participants'),
    reply: replies.decision,
    repeatable: (asked, chosen) => ({ id: chosen, ...asked }),
    summary: 'ask agents and people to vote, and wait for the decision; the vote goes on if the caller leaves',
    input: {
      id: option('--id <id>', 'the same id and terms refer to the same vote (default: random)', text),
      proposal: argument('<proposal>', 'JSON, or plain text', json),
      participants: argument('<participants>', 'agents by id, and people as { subject }', voters),
      rule: option(
        '--rule <rule>',
        "'majority' (default), 'unanimous', { quorum }, { weighted } or { byzantine }",
        rule,
      ),
      zones: option('--zones <zones>', 'more than half of each of these zones must agree, too', names),
      deadlineMs: option('--deadline <ms>', 'how long the vote may last (default 10000)', wholeFrom(1)),
      certificate: proof,
    },
    // A signal would withdraw the proposal when a connection is lost.
    run: async ({ coordination }, { certificate, ...terms }) => plain(await coordination.propose(terms), certificate),
  }),
  operation({
    name: 'votes list',
    access: { ...listingInvitations('votes'), shownTo: withOwnVote },
    reply: list(replies.proposal),
    isReading: true,
    summary: 'list the open votes that invite the caller, oldest first',
    input: {
      as: option('--as <participant>', "whose votes to list (default: the token's subject, or all)", text),
      zone: zoneOfList,
      limit: option('--limit <n>', 'maximum number of votes (default: all)', wholeFrom(1)),
      timeoutMs: timeout(),
    },
    run: ({ coordination }, { as: agent, limit = Number.MAX_SAFE_INTEGER, ...options }, { signal }) =>
      coordination.openProposals({ agent, limit, ...options, signal }),
  }),
  operation({
    name: 'votes cast',
    access: takingPart('vote', 'votes'),
    reply: nothing,
    repeatable: (input) => input,
    summary: 'cast a vote, which is final',
    input: {
      id,
      accept: argument('<accept>', 'whether the vote is for the proposal', flag),
      value: option('--value <json>', 'vote for this value instead of the proposed one', json),
      reason: option('--reason <text>', 'the reason for the vote', text),
      as: option('--as <participant>', "who votes (default: the token's subject)", text),
      timeoutMs: timeout(),
    },
    async run({ coordination }, { id: wanted, as, ...ballot }, { signal, client }) {
      try {
        await coordination.vote(wanted, { ...ballot, as: speakerOf(as), signal });
      } catch (error) {
        const isStranger = isQuorateError(error, 'NOT_PERMITTED') && error.data['reason'] === 'not-a-participant';
        throw isStranger && inviteeOf(client, 'votes', wanted) !== undefined ? notInvited() : error;
      }
    },
  }),
  operation({
    name: 'votes result',
    access: {
      ...needs('read', 'votes', 'id'),
      help: '`read` on `votes` for `id`, and `audit` for the votes of others and for `certificate`',
      shownTo: decisionFor,
    },
    reply: replies.decision,
    isReading: true,
    summary: 'wait for the decision of a vote',
    input: { id, certificate: proof, timeoutMs: timeout('until it is decided') },
    async run({ coordination }, { id: wanted, certificate, timeoutMs = longestVoteMs }, { signal, client }) {
      const invitee = inviteeOf(client, 'votes', wanted);
      if (invitee !== undefined && !(await participantsOf(coordination, wanted, signal)).includes(invitee))
        throw notInvited();
      if (certificate && client !== undefined) demand(client, auditing('votes', wanted));
      return plain(await coordination.decision(wanted, { timeoutMs, signal }), certificate);
    },
  }),
];

async function participantsOf(coordination: Coordination, id: string, signal: AbortSignal): Promise<readonly string[]> {
  try {
    const { votes: cast, missing } = await coordination.decision(id, { wait: false, signal });
    return [...cast.map(({ agent }) => agent), ...missing];
  } catch (error) {
    if (isQuorateError(error, 'NOT_SETTLED')) return error.data['participants'] as string[];
    throw error;
  }
}

/**
 * The runs `$vote` and `$bid`, in which the `vote` or `bid` of a definition answers an invitation. They go on beside the
 * agent's other calls, so an agent can take part while an action waits, even in a vote that this action has opened. That
 * is sound because they change nothing, and because their input has the state that they see.
 */

import * as v from 'valibot';
import { checked } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import type { DurableCall } from '../../../protocols/messaging/durable-calls.ts';
import { givenName, type Sent, type Store } from '../../../protocols/store/store.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { rootName } from '../../../work/homes/names.ts';
import { runOf } from '../../../work/workflows/flow/flow.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import {
  type Answering,
  answerAuction,
  answerProposal,
  fetchAuction,
  fetchProposal,
  type Invitation,
} from '../../../work/workflows/proxies/invitations.ts';
import { invitedRunOf } from '../../../work/workflows/waits/proxied.ts';
import { type Draft, drafts } from '../memory/memory.ts';

export const invitationMethods = ['$vote', '$bid'] as const;
type InvitationMethod = (typeof invitationMethods)[number];

export const isInvitation = (method: string): method is InvitationMethod => method === '$vote' || method === '$bid';

export interface InvitedInput {
  readonly content: unknown;
  /** Set if the vote or auction is in another home than the agent: that home, and how long it can last. */
  readonly elsewhere?: readonly [home: string, longestMs: number] | undefined;
  /** As in `Answering`. */
  readonly isInvitee?: boolean;
  /** The agent's state, as it is stored. */
  readonly state: Value;
}

/** `question` is the proposed value, or the resource. `invitation` is the `Proposal` or the `AuctionState`. */
type Decide = (question: Value, invitation: object) => unknown;

const answering: Record<InvitationMethod, (parts: Answering, content: never, decide: Decide) => Promise<unknown>> = {
  $vote: (parts, record, decide) => answerProposal(parts, record, (proposal) => decide(proposal.proposal, proposal)),
  $bid: (parts, view, decide) => answerAuction(parts, view, (auction) => decide(auction.terms.resource, auction)),
};

/** The code of an invitation's run. */
export function answerInvitation(method: InvitationMethod, flow: MeshFlow, input: unknown, decide: Decide): unknown {
  const { content, state, elsewhere, isInvitee = false } = input as InvitedInput;
  const draft = drafts.getStore() as Draft;
  draft.memory.showOnly(draft, 'invited', state);
  const run = runOf(flow);
  const own = run.store;
  const [home, longestMs] = elsewhere ?? [];
  // A dry run has no services, but begins no step either.
  const other = home === undefined ? undefined : own.services?.homes.at(home).store;
  const store = other ?? { ...own, home: home ?? own.home };
  const answered = answering[method]({ run, store, agent: draft.memory.id, isInvitee }, content as never, decide);
  // The deadline must also end the run while the other home is cut off.
  return longestMs === undefined ? answered : flow.race([answered, flow.sleep(longestMs)]);
}

const messageSchema = v.union(
  [
    v.pipe(
      givenName,
      v.transform((id) => ({ id, home: rootName })),
    ),
    v.object({ id: givenName, home: givenName }),
  ],
  'must be the id of a vote or auction',
);

/** The run that answers an invitation. */
interface InvitedRun {
  readonly id: string;
  readonly input: Omit<InvitedInput, 'state'>;
  /** The field of `journal.start`. */
  readonly attends: Sent | undefined;
}

/** `call` is an invitation, and `own` is the store of its agent. */
export function invitedRunFor(call: DurableCall, homes: Homes, own: Store): Promise<InvitedRun> {
  const fetch = call.method === '$vote' ? fetchProposal : fetchAuction;
  const { id, home } = checked(v.object({ id: messageSchema }), { id: call.message }).id;
  return fetch(homes.at(home).store, id).then((invitation) => runFor(invitation, call, own));
}

function runFor(invitation: Invitation, { agent, method }: DurableCall, own: Store): InvitedRun {
  const { key, of, content, attends, longestMs } = invitation;
  const id = invitedRunOf(agent, method, of.home, key);
  if (of.home === own.home) return { id, input: { content }, attends };
  if (!invitation.awaits(agent)) {
    const text = `Agent '${agent}' cannot take part in '${of.id}', which is over or does not name it. Invite it to another.`;
    throw new QuorateError('NOT_PERMITTED', text, { id: of.id, agent });
  }
  return {
    id,
    input: { content, elsewhere: [of.home, longestMs], isInvitee: true },
    attends: { kind: 'invitees.add', id, of },
  };
}

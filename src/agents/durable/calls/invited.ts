/**
 * The durable methods `$vote` and `$bid`, which an invitation starts. Their runs go on beside the agent's other calls, so
 * an agent can take part while an action waits, even in a vote that this action has opened. That is sound because they
 * change nothing, and because their input has the state that they see.
 */

import * as v from 'valibot';
import { checked } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import type { DurableCall } from '../../../protocols/messaging/durable-calls.ts';
import type { MethodHandler } from '../../../protocols/messaging/messaging.ts';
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
import { durable } from '../../api/durable.ts';
import { type Draft, drafts } from '../../shared/instance/memory.ts';
import { type Answers, answersIn, answersMethod, carrierOf, refuseCallOfAnswers } from './answers.ts';

type Fetch = (store: Store, id: string) => Promise<Invitation>;
const fetching = Symbol('fetching');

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
export type Invited = (flow: MeshFlow, question: Value, invitation: object) => unknown;

function invited<Content>(
  fetch: Fetch,
  answer: (parts: Answering, content: Content, flow: MeshFlow) => Promise<unknown>,
): MethodHandler {
  const method = durable((flow, { content, state, elsewhere, isInvitee = false }: InvitedInput) => {
    const draft = drafts.getStore() as Draft;
    draft.memory.showOnly(draft, 'invited', state);
    const run = runOf(flow);
    const own = run.store;
    const [home, longestMs] = elsewhere ?? [];
    // A dry run has no services, but begins no step either.
    const other = home === undefined ? undefined : own.services?.homes.at(home).store;
    const store = other ?? { ...own, home: home ?? own.home };
    const answering = answer({ run, store, agent: draft.memory.id, isInvitee }, content as Content, flow);
    // The deadline must also end the run while the other home is cut off.
    return longestMs === undefined ? answering : flow.race([answering, flow.sleep(longestMs)]);
  });
  return Object.assign(method, { [fetching]: fetch }) as MethodHandler;
}

interface InvitedCode {
  readonly vote?: Invited | undefined;
  readonly bid?: Invited | undefined;
  readonly answers?: Answers | undefined;
}

/** Returns the methods to add to the handler of an agent that votes, bids or answers rounds. */
export function invitedMethods({ vote, bid, answers = {} }: InvitedCode): Record<string, MethodHandler> {
  type Content<Answer extends (...given: never) => unknown> = Parameters<Answer>[1];
  const methods: Record<string, MethodHandler> = {};
  if (vote !== undefined)
    methods['$vote'] = invited<Content<typeof answerProposal>>(fetchProposal, (parts, record, flow) =>
      answerProposal(parts, record, (proposal) => vote(flow, proposal.proposal, proposal)),
    );
  if (bid !== undefined)
    methods['$bid'] = invited<Content<typeof answerAuction>>(fetchAuction, (parts, view, flow) =>
      answerAuction(parts, view, (auction) => bid(flow, auction.terms.resource, auction)),
    );
  if (Object.keys(answers).length > 0) methods[answersMethod] = carrierOf(answers);
  return methods;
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

/** Returns undefined unless the method answers invitations. `own` is the store of the agent. */
export function invitationFor(
  method: unknown,
  call: DurableCall,
  homes: Homes,
  own: Store,
): Promise<InvitedRun> | undefined {
  if (answersIn(method) !== undefined) refuseCallOfAnswers();
  const fetch = (method as { [fetching]?: Fetch } | undefined)?.[fetching];
  if (fetch === undefined) return undefined;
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

/**
 * The durable methods `$vote` and `$bid`, which an invitation starts. Their runs go on beside the agent's other calls, so
 * an agent can take part while an action waits, even in a vote that this action has opened. That is sound because they
 * change nothing, and because their input has the state that they see.
 */

import { hash } from 'node:crypto';
import type { AgentId, Value } from '../../base/value.ts';
import type { MethodHandler } from '../../protocols/messaging/messaging.ts';
import { checkNames, type Store } from '../../protocols/store/store.ts';
import { partsOfFlow } from '../../work/workflows/flow.ts';
import {
  answerAuction,
  answerProposal,
  fetchAuction,
  fetchProposal,
  type Invitation,
} from '../../work/workflows/invitations.ts';
import type { MeshFlow } from '../../work/workflows/mesh-flow.ts';
import { type Draft, drafts } from '../memory.ts';
import { durable } from './durable.ts';

type Fetch = (store: Store, id: string) => Promise<Invitation>;
const fetching = Symbol('fetching');

export interface InvitedInput {
  readonly content: unknown;
  /** The agent's state, as it is stored. */
  readonly state: Value;
}

/** `question` is the proposed value, or the resource. `invitation` is the `Proposal` or the `AuctionState`. */
export type Invited = (flow: MeshFlow, question: Value, invitation: object) => unknown;

function invited<Content>(
  fetch: Fetch,
  answer: (
    parts: ReturnType<typeof partsOfFlow> & { agent: AgentId },
    content: Content,
    flow: MeshFlow,
  ) => Promise<unknown>,
): MethodHandler {
  const method = durable((flow, { content, state }: InvitedInput) => {
    const draft = drafts.getStore() as Draft;
    draft.memory.showOnly(draft, state);
    return answer({ ...partsOfFlow(flow), agent: draft.memory.id }, content as Content, flow);
  });
  return Object.assign(method, { [fetching]: fetch }) as MethodHandler;
}

/** Returns the methods to add to the handler of an agent that votes or bids. */
export function invitedMethods({ vote, bid }: { vote?: Invited | undefined; bid?: Invited | undefined }) {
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
  return methods;
}

/** Returns undefined unless the method answers invitations. Its key is short enough for the id of a run. */
export function invitationFor(method: unknown, store: Store, id: unknown): Promise<Invitation> | undefined {
  const fetch = (method as { [fetching]?: Fetch } | undefined)?.[fetching];
  if (fetch === undefined) return undefined;
  checkNames({ id: id as string });
  return fetch(store, id as string).then((found) => ({ ...found, key: hash('sha256', found.key, 'hex').slice(0, 32) }));
}

/**
 * An *invitee* is a run that takes part in a vote or auction of another home. That home cannot answer the run, as it
 * answers its own. So the run has a row here, and `invitee-driver.ts` answers for that home, also while the agent sleeps.
 */
import * as v from 'valibot';
import { noNode } from '../../../base/identity/node-id.ts';
import { amountSchema } from '../../../protocols/coordination/primitives/auctions/config.ts';
import type { Answer, QuotaClass, RowCommandContext, RowReader, RowReducer } from '../../../protocols/store/declare.ts';
import { done, name, since, table, whole } from '../../../protocols/store/declare.ts';
import { isDeleted } from '../../gone.ts';
import { rootName } from '../../homes/names.ts';
import { refused } from './refusals.ts';

/** Has an event with each new `Invitee`, and one with the id of each that is removed. */
export const inviteesTopic = 'invitees';
export const inviteesPerPage = 32;

const terms = {
  /** The id of the run. */
  id: name,
  agent: name,
  /** The vote or auction. Only an auction has an `opening`. */
  of: v.strictObject({ home: v.union([v.literal(rootName), name]), id: name, opening: v.optional(whole()) }),
  /** Set while a bidder waits for its turn, as in `auction.await`. Otherwise the answer cancels the run. */
  most: v.optional(amountSchema),
  /** Set once the run was cancelled or deleted. The other home must be told. */
  isGone: v.optional(v.literal(true)),
};
const call = v.strictTuple([whole(), whole(-1)]);

export const inviteeSchema = v.object({ ...terms, call });
export type Invitee = v.InferOutput<typeof inviteeSchema>;

const commands = v.variant('kind', [
  /** From the journal. It replaces the run's earlier row. */
  v.strictObject({ kind: v.literal('invitees.add'), ...terms }),
  v.strictObject({ kind: v.literal('invitees.free'), id: name }),
  /** `minimum` is the lowest useful bid. Without it, the vote or the bidding is over. */
  v.strictObject({ kind: v.literal('invitees.answer'), id: name, call, minimum: v.optional(whole()) }),
  /** Gives a vote or auction of this group the `lossOf` an agent. Any node may, if the agent's tombstone is here. */
  v.strictObject({ kind: v.literal('invitees.lose'), id: name, opening: v.optional(whole()), agent: name }),
]);
export type InviteeCommand = v.InferOutput<typeof commands>;

const queries = v.variant('kind', [v.strictObject({ kind: v.literal('invitees.list'), after: v.optional(name) })]);
type Query = v.InferOutput<typeof queries>;

const invitees = table<[run: string], Invitee>('invitees.invitee');

/** Returns the command after which a vote or auction no longer waits for an agent. */
export const lossOf = ({ id, opening }: Omit<Invitee['of'], 'home'>, agent: string) =>
  opening === undefined ? { kind: 'proposals.lose', id, agent } : { kind: 'auction.pass', id, opening, agent };

const isSameCall = (one: Pick<Invitee, 'call'>, other: Pick<Invitee, 'call'>): boolean =>
  one.call[0] === other.call[0] && one.call[1] === other.call[1];

export class InviteesReducer implements RowReducer<InviteeCommand, Query> {
  readonly name = 'invitees';
  readonly commands = since(9, commands);
  readonly queries = since(9, queries);

  quotaClassOf({ kind }: InviteeCommand): QuotaClass {
    return kind === 'invitees.add' ? 'open' : 'end';
  }

  apply(command: InviteeCommand, { rows, claimant, client, answer, emit, forward }: RowCommandContext): Answer {
    const { id } = command;
    if (command.kind === 'invitees.lose')
      return forward(lossOf(command, command.agent), isDeleted(rows, command.agent) ? noNode : client);
    if (command.kind === 'invitees.add') {
      if (claimant?.run !== id) return refused('NOT_PERMITTED', { id });
      const { agent, of, most, isGone } = command;
      const added: Invitee = { id, agent, of, most, call: [...claimant.call], ...(isGone && { isGone }) };
      rows.put(invitees, [id], added, { node: client, name: 'invitations' });
      emit(inviteesTopic, added);
      return done();
    }
    const invitee = rows.get(invitees, [id]);
    // Each validator answers, so an answer may be meant for an earlier turn.
    if (invitee === undefined || (command.kind === 'invitees.answer' && !isSameCall(invitee, command))) return done();
    rows.delete(invitees, [id]);
    emit(inviteesTopic, id);
    if (command.kind === 'invitees.answer') answer(invitee.call, command.minimum);
    return done();
  }

  query({ after }: Query, rows: RowReader): Answer {
    const page = rows.range(invitees, [], { after: after === undefined ? undefined : [after] }).take(inviteesPerPage);
    return done(Array.from(page, ([, invitee]) => invitee));
  }
}

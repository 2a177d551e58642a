/** Queries for proposals, and the error messages for refusals. All functions reject like `Ordering.query`. */
import type * as v from 'valibot';
import type { ErrorData } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { AgentId } from '../../../../base/value.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import type { Store } from '../../../store/store.ts';
import { type ErrorMessages, parseReply } from '../../../store/store.ts';
import { type ProposalRecord, pageSchema, recordSchema } from './commands.ts';
import { accepted, refusalError } from './refusals.ts';

/** Resolves with the record, or with undefined if the proposal does not exist or is no longer stored. */
export async function fetchRecord(
  store: Store,
  id: string,
  options?: OrderingOptions,
): Promise<ProposalRecord | undefined> {
  const answer = await store.client.query({ kind: 'proposals.get', id }, options);
  if (!answer.ok && answer.code === 'NOT_FOUND') return undefined;
  return parseReply(recordSchema, accepted(answer, errorMessages));
}

/** Like `fetchRecord`, but rejects with `NOT_FOUND`. */
export async function requireRecord(store: Store, id: string, options?: OrderingOptions): Promise<ProposalRecord> {
  const record = await fetchRecord(store, id, options);
  if (record === undefined) throw refusalError({ code: 'NOT_FOUND', data: { id } }, errorMessages);
  return record;
}

/** Returns the ids of up to `limit` open proposals, oldest first. `prefix` selects by the start of the id. */
export async function listOpen(
  store: Store,
  filter: { readonly agent?: AgentId | undefined; readonly node?: NodeId | undefined; readonly prefix?: string },
  limit = Number.POSITIVE_INFINITY,
  options?: OrderingOptions,
): Promise<string[]> {
  const wanted = {
    ...(filter.agent === undefined ? {} : { agent: filter.agent }),
    ...(filter.node === undefined ? {} : { node: filter.node }),
  };
  const query = { kind: 'proposals.list', ...wanted, after: 0 };
  const next = ({ more, proposals }: v.InferOutput<typeof pageSchema>): number | undefined =>
    more ? proposals.at(-1)?.number : undefined;
  const ids: string[] = [];
  for await (const { proposals } of store.client.pages(query, pageSchema, next, options)) {
    ids.push(...proposals.map(({ id }) => id).filter((id) => id.startsWith(filter.prefix ?? '')));
    if (ids.length >= limit) break;
  }
  return ids.slice(0, limit);
}

const about = ({ id }: ErrorData): string => `Proposal '${String(id)}'`;

const notPermitted: Readonly<Record<string, string>> = {
  'not-a-participant': 'it is not a participant. Only the agents named in the proposal can vote',
  'lives-elsewhere':
    'another node speaks for it. Vote from the node that hosts it, or that hosted it when this was proposed',
  'voted-already': 'it has already cast a different vote, and a vote is final',
  decided: 'the proposal is already decided. Call decision() for the result',
  'not-the-proposer': 'another node proposed it. Withdraw it there',
};

export const errorMessages: ErrorMessages = {
  NOT_FOUND: (data) => `${about(data)} does not exist. Check the id. Decisions are kept for up to ten minutes.`,
  ALREADY_EXISTS: (data) =>
    `${about(data)} already exists with different terms. Choose another id, or ask for its decision.`,
  NOT_PERMITTED: (data) => {
    const who = data['agent'] === undefined ? '' : ` for '${String(data['agent'])}'`;
    const why = notPermitted[String(data['reason'])] ?? String(data['reason']);
    return `${about(data)}: this node may not do that${who}: ${why}.`;
  },
  TOO_FEW_PARTICIPANTS: ({ minimum, actual }) =>
    `The rule needs at least ${String(minimum)} participants; there are ${String(actual)}. Add participants, or choose a weaker rule.`,
  PAYLOAD_TOO_LARGE: ({ bytes, limit }) =>
    `The value of this vote has ${String(bytes)} bytes, encoded; the limit per participant is ${String(limit)}. Store the value elsewhere, and vote for a reference to it.`,
};

/**
 * The answers that are kept for repeated requests go with the agent that gave them. The record of such a request names
 * its agent before the request runs. A deletion replaces the record by one without an answer. So a repeat does not run
 * again, and an answer that is still on its way finds the record changed, and is not stored.
 */
import * as v from 'valibot';
import { agentInIds } from '../../base/access/owned-ids.ts';
import { decodeValue, encodeValue } from '../../base/encoding/codec.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { entries } from '../../protocols/coordination/primitives/atoms/map-reducer.ts';
import {
  decodedAs,
  name,
  type RowCommandContext,
  type RowContext,
  type RowReader,
  table,
} from '../../protocols/store/declare.ts';

type Place = readonly [map: string, key: string];
type Link = readonly [agent: string, token: number];

/** `erased` is what the agent's deletion leaves of the record. */
const byAgent = table<Link, readonly [...Place, erased: Uint8Array, node: NodeId]>('states.answer');
const links = table<Place, Link>('states.answerOf');
/** For a deleted agent whose answers are still being removed: the token of the last. */
const deleted = table<[agent: string], number>('states.answersUpTo');

const removedAtOnce = 32;
/** A longer record has an answer. */
const maxBegunBytes = 1_024;

/** The fields of `KeyRecord` that matter here. */
const recordSchema = v.object({ request: name, id: name, state: v.string(), agent: v.optional(name) });

/** Follows a change of a record. `stored` is undefined if it was deleted. */
export function followAnswer(place: Place, stored: Uint8Array | undefined, context: RowCommandContext): void {
  const { rows, client: node } = context;
  const record = stored && decodedAs(recordSchema, stored, maxBegunBytes, decodeValue);
  if (stored !== undefined && (record?.state ?? 'answered') === 'answered') return;
  const former = rows.get(links, place);
  if (former !== undefined && rows.delete(byAgent, former)) rows.delete(links, place);
  if (record?.state !== 'begun' || record.agent === undefined) return;
  const link: Link = [record.agent, context.nextToken()];
  const erased = encodeValue({ request: record.request, id: record.id, state: 'begun', isDeleted: true });
  const payer = { node, name: place[0] };
  rows.put(byAgent, link, [...place, erased, node], payer);
  rows.put(links, place, link, payer);
}

export function deleteAnswers(id: string, context: RowCommandContext): void {
  const [last] = context.rows.first(byAgent, [agentInIds(id)], { reverse: true }) ?? [];
  if (last === undefined) return;
  context.rows.put(deleted, [last[0]], last[1], { node: context.client, name: '' });
  sweepAnswers(id, context);
}

/** Returns what is left of a record whose answer only waits to be removed. */
export function erasedAnswer(rows: RowReader, place: Place): Uint8Array | undefined {
  const link = rows.get(links, place);
  return link && link[1] <= (rows.get(deleted, [link[0]]) ?? 0) ? rows.get(byAgent, link)?.[2] : undefined;
}

/** Removes a portion of the answers of a deleted agent. The others follow at a deadline. */
export function sweepAnswers(id: string, { rows, time, forward, schedule }: RowContext): void {
  const agent = agentInIds(id);
  const upTo = rows.get(deleted, [agent]);
  if (upTo === undefined) return;
  const portion = [...rows.range(byAgent, [agent], { from: [agent, upTo], reverse: true }).take(removedAtOnce)];
  for (const [, [map, key, value, node]] of portion) {
    const subject = rows.subjectOf(entries, [map, key]);
    // This comes back to `followAnswer`, which removes the link.
    const command = { kind: 'map.set', name: map, key, value, subject, hasBegun: true };
    forward(command, node);
  }
  if (portion.length < removedAtOnce) rows.delete(deleted, [agent]);
  else schedule({ at: time, key: id, kind: 'retention' }, { node: '' as NodeId, name: '' });
}

/**
 * The answers that are kept for repeated requests go with the agent that gave them. The record of such a request names
 * its agent before the request runs. A deletion replaces the record by one without an answer. So a repeat does not run
 * again, and an answer that is still on its way finds the record changed, and is not stored.
 *
 * An expiry deletes the answered records instead, which frees their keys. It spares those without an answer, because
 * their requests may be about to reach the next agent.
 */

import * as v from 'valibot';
import { agentInIds, answerEndsMap, answersMap } from '../../base/access/owned-ids.ts';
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
import { workRules } from '../rules.ts';

type Place = readonly [map: string, key: string];
type Link = readonly [agent: string, token: number];

/** `erased` is what the agent's deletion leaves of the record. */
type Linked = readonly [...Place, erased: Uint8Array, node: NodeId, end?: string];

const byAgent = table<Link, Linked>('states.answer');
const links = table<Place, Link>('states.answerOf');
/** For a deleted agent whose answers are still being removed: the token of the last. */
const deleted = table<[agent: string], number>('states.answersUpTo');
/** Set beside `deleted` if the agent has expired. */
const expired = table<[agent: string]>('states.answersOfIdle');

const removedAtOnce = 32;
/** A longer record has an answer. */
const maxBegunBytes = 1_024;

/** The fields of `KeyRecord` that matter here. */
const recordSchema = v.object({
  request: name,
  id: name,
  state: v.string(),
  agent: v.optional(name),
  end: v.optional(v.unknown()),
});
const recordIn = (stored: Uint8Array) => decodedAs(recordSchema, stored, maxBegunBytes, decodeValue);

/** Follows a change of a record. `stored` is undefined if it was deleted. */
export function followAnswer(
  place: Place,
  stored: Uint8Array | undefined,
  context: Pick<RowCommandContext, 'rows' | 'client' | 'nextToken' | 'follows'>,
): void {
  const { rows, client: node } = context;
  const record = stored && recordIn(stored);
  if (stored !== undefined && (record?.state ?? 'answered') === 'answered') return;
  const former = rows.get(links, place);
  if (former !== undefined && rows.delete(byAgent, former)) rows.delete(links, place);
  if (record?.state !== 'begun' || record.agent === undefined) return;
  const link: Link = [record.agent, context.nextToken()];
  const erased = encodeValue({ request: record.request, id: record.id, state: 'begun', isDeleted: true });
  const payer = { node, name: place[0] };
  const end = context.follows(workRules.answerEnds) && v.is(name, record.end) ? ([record.end] as const) : ([] as const);
  rows.put(byAgent, link, [...place, erased, node, ...end], payer);
  rows.put(links, place, link, payer);
}

export function deleteAnswers(id: string, hasExpired: boolean, context: RowCommandContext): void {
  const [last] = context.rows.first(byAgent, [agentInIds(id)], { reverse: true }) ?? [];
  if (last === undefined) return;
  const [agent, upTo] = last;
  const payer = { node: context.client, name: '' };
  context.rows.put(deleted, [agent], upTo, payer);
  if (hasExpired) context.rows.put(expired, [agent], true, payer);
  else if (context.rows.has(expired, [agent])) context.rows.delete(expired, [agent]);
  sweepAnswers(id, context);
}

/** Returns what is left of a record whose answer only waits to be removed. */
export function erasedAnswer(rows: RowReader, place: Place): Uint8Array | undefined {
  const link = rows.get(links, place);
  if (link === undefined || link[1] > (rows.get(deleted, [link[0]]) ?? 0)) return undefined;
  return rows.has(expired, [link[0]]) ? undefined : rows.get(byAgent, link)?.[2];
}

/** Removes a portion of the answers of a deleted agent. The others follow at a deadline. */
export function sweepAnswers(id: string, context: RowContext): void {
  const { rows, time, forward, schedule } = context;
  const agent = agentInIds(id);
  const upTo = rows.get(deleted, [agent]);
  if (upTo === undefined) return;
  const portion = [...rows.range(byAgent, [agent], { from: [agent, upTo], reverse: true }).take(removedAtOnce)];
  const hasExpired = rows.has(expired, [agent]);
  for (const [link, [map, key, value, node]] of portion) {
    if (hasExpired) {
      freeKey(link, context);
      continue;
    }
    const subject = rows.subjectOf(entries, [map, key]);
    // This comes back to `followAnswer`, which removes the link.
    const command = { kind: 'map.set', name: map, key, value, subject, hasBegun: true };
    forward(command, node);
  }
  if (portion.length < removedAtOnce) {
    rows.delete(deleted, [agent]);
    if (hasExpired) rows.delete(expired, [agent]);
  } else schedule({ at: time, key: id, kind: 'retention' }, { node: '' as NodeId, name: '' });
}

/** Deletes a record of an expired agent, or passes it on to the next agent if its request has no outcome yet. */
function freeKey(link: Link, { rows, follows, nextToken, forward }: RowContext): void {
  const [map, key, , node, end] = rows.get(byAgent, link) as Linked;
  const stored = rows.get(entries, [map, key])?.[0];
  if (stored && recordIn(stored)?.state === 'begun') {
    followAnswer([map, key], stored, { rows, follows, nextToken, client: node });
    return;
  }
  const commands = [{ kind: 'map.delete', name: map, key }];
  if (end !== undefined)
    commands.push({ kind: 'map.delete', name: map.slice(0, -answersMap.length) + answerEndsMap, key: end });
  for (const command of commands) forward(command, node);
}

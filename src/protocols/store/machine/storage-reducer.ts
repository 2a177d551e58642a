/** The quota, and the report of what uses it. */

import * as v from 'valibot';
import { byText } from '../../../base/collections/sorted.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Answer, done, refused } from './context.ts';
import { dateAt } from './dates.ts';
import { deadlineQueues } from './deadlines.ts';
import { hasReached, rulesOf } from './formats.ts';
import { historySchema, quotaAmong } from './quota.ts';
import type { QuotaClass, RowCommandContext, RowReducer } from './row-reducer.ts';
import { bytesOfNode, largestAccounts, type Totals } from './row-store.ts';
import { type RowReader, table } from './rows.ts';
import { storeRules } from './rules.ts';
import { knownNode, whole } from './shapes.ts';
import { since } from './since.ts';

/** A validator says how much its disk can hold. It repeats that when the validators change. */
const commands = v.strictObject({
  kind: v.literal('storage.quota'),
  bytes: whole(1, 2 ** 50),
  /** Without it, the quota counts as chosen. */
  room: since(7, v.optional(v.strictObject({ isMeasured: v.boolean(), isFull: v.boolean(), f: whole() }))),
});
const queries = v.variant('kind', [
  v.strictObject({ kind: v.literal('storage.usage') }),
  /** Refused until the group has rows, or has reached `format`. With `statedFormat`, the answer is the group's format. */
  v.strictObject({ kind: v.literal('storage.ready'), format: v.optional(whole()) }),
]);
type Command = v.InferOutput<typeof commands>;
type Query = v.InferOutput<typeof queries>;

export const usageSchema = v.object({
  bytes: whole(),
  quota: whole(),
  /** How many nodes are charged for something. */
  nodes: whole(),
  /** How many ended things were forgotten before their default retention was over. */
  forgotten: whole(),
  /** The agreed dates of the last of those, and of the last command that did not fit; 0 if there was none. */
  forgottenAt: v.number(),
  refusedAt: v.number(),
  /** Set while idempotency keys are next in line to be forgotten. */
  sparesKeys: v.optional(v.literal(true)),
  keyForgottenAt: v.optional(v.number()),
  /** The bytes that were in use at that refusal. */
  refusedWith: whole(),
  history: v.optional(historySchema),
  /** The largest first. The node '' stands for entries of maps whose writer is unknown. */
  byNode: v.array(v.tuple([knownNode, whole()])),
  /** [reducer, queue or workflow or map, bytes], the largest first. A sum may leave out nodes that hold little of it. */
  byName: v.array(v.tuple([v.string(), v.string(), whole()])),
  /** The validators that have declared a full disk, and those whose room bounds the quota. Absent if there are none. */
  fullDisks: v.optional(v.array(knownNode)),
  limitedBy: v.optional(v.array(knownNode)),
});
export type Usage = v.InferOutput<typeof usageSchema>;

/** Says that the usage is worth reading again: it has moved far or across the level of warnings, or work was refused. */
export const usageTopic = 'storage/usage';

type Declaration = number | readonly [bytes: number, isMeasured: boolean, isFull: boolean];
const declared = table<[validator: NodeId], Declaration>('storage.quota');
const maxAccountsRead = 256;
const maxListed = 10;

const declarationsIn = (rows: RowReader) =>
  Array.from(rows.range(declared, []), ([[node], row]) => {
    const [bytes, isMeasured, isFull] = typeof row === 'number' ? [row, false, false] : row;
    return { node, bytes, isMeasured, isFull };
  });

export class StorageReducer implements RowReducer<Command, Query> {
  readonly name = 'storage';
  readonly commands = commands;
  readonly queries = queries;
  readonly #totals: Totals;
  readonly #format: () => number;

  constructor(totals: Totals, format: () => number) {
    this.#format = format;
    this.#totals = totals;
  }

  quotaClassOf(): QuotaClass {
    return 'end';
  }

  apply({ bytes, room }: Command, { rows, client, validators, emit }: RowCommandContext): Answer {
    if (!validators.includes(client)) return refused('NOT_PERMITTED', { reason: 'not-a-validator' });
    rows.put(declared, [client], room ? [bytes, room.isMeasured, room.isFull] : bytes, { node: client, name: 'quota' });
    for (const [[node]] of rows.range(declared, [])) if (!validators.includes(node)) rows.delete(declared, [node]);
    this.#totals.quota = quotaAmong(declarationsIn(rows), validators.length, room?.f ?? validators.length);
    if (room !== undefined) emit(usageTopic, true);
    return done(this.#totals.quota);
  }

  query(query: Query, rows: RowReader): Answer {
    if (query.kind === 'storage.ready') {
      const format = this.#format();
      if (!hasReached(format, query.format))
        return refused('INVALID_ARGUMENT', { reason: 'malformed', kind: query.kind });
      return done(rulesOf(format)(storeRules.statedFormat) ? format : undefined);
    }
    const accounts = largestAccounts(rows, this.#totals, maxAccountsRead);
    const byName = [...Map.groupBy(accounts, ([, reducer, name]) => `${reducer} ${name}`).values()].flatMap((same) =>
      same.slice(0, 1).map(([, reducer, name]) => [reducer, name, same.reduce((sum, one) => sum + one[3], 0)] as const),
    );
    const byNode = [...new Set(accounts.map(([node]) => node))].map(
      (node) => [node, bytesOfNode(rows, this.#totals, node)] as const,
    );
    const { lastAccount, announced, recent, ...totals } = this.#totals;
    const all = declarationsIn(rows);
    const fullDisks = all.filter(({ isFull }) => isFull).map(({ node }) => node);
    const limitedBy = all
      .filter(({ isMeasured, bytes }) => isMeasured && bytes === totals.quota)
      .map(({ node }) => node);
    return done({
      ...totals,
      forgottenAt: dateAt(rows, totals.forgottenAt),
      refusedAt: dateAt(rows, totals.refusedAt),
      ...(rows.first(deadlineQueues.keyed, []) && { sparesKeys: true }),
      ...(fullDisks.length > 0 && { fullDisks }),
      ...(limitedBy.length > 0 && { limitedBy }),
      byNode: byNode.sort((a, b) => b[1] - a[1] || byText(a[0], b[0])).slice(0, maxListed),
      byName: byName.sort((a, b) => b[2] - a[2] || byText(a[1], b[1])).slice(0, maxListed),
    });
  }
}

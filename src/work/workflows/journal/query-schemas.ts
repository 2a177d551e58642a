/** The queries of the workflow journal. `queries.ts` answers them. */

import * as v from 'valibot';
import { namedQuery } from '../../../protocols/coordination/primitives/named.ts';
import { name, node, since, whole } from '../../../protocols/store/declare.ts';
import { flag, maxActivities, states } from './commands.ts';

const reading = {
  id: name,
  after: v.optional(whole()),
  /** Reads only this many entries, from the end of the journal. */
  last: v.optional(whole(1)),
  /** Shows notes, durations, and the results of a run that has ended. Without it, a note looks like a wait of no call. */
  details: flag,
  /** Refuses the query if the id has gone to a new run since this token was granted. */
  token: v.optional(whole(1)),
};

/** Asks for `caller`, `topic` and `sent` in each head. */
const links = since(9, flag);
/** Asks for `keptFor` and the chain in each head. */
const uses = since(10, flag);

export const journalQueries = v.variant('kind', [
  v.strictObject({ kind: v.literal('journal.get'), id: name, details: flag, links, uses, keys: since(12, flag) }),
  v.strictObject({ kind: v.literal('journal.read'), ...reading }),
  /** Like `journal.read`, but gives only the size of all but the shortest values. */
  v.strictObject({ kind: v.literal('journal.outline'), ...reading }),
  /** The question of the wait with this id, if the run still has it. */
  v.strictObject({ kind: v.literal('journal.question'), id: name, wait: name }),
  namedQuery('journal.named'),
  /** A run with a token above `known` comes with its entries if it has only just begun. That saves a round trip. */
  v.strictObject({
    kind: v.literal('journal.owned'),
    node,
    after: v.optional(whole()),
    known: v.optional(whole()),
    /** Lists the runs of the node's agents, and not those of its workflows. */
    agent: since(7, flag),
  }),
  v.strictObject({
    kind: v.literal('journal.list'),
    workflow: v.optional(name),
    agent: since(7, v.optional(name)),
    subject: since(7, v.optional(name)),
    /** Leaves out the runs of all other subjects. */
    seenBy: since(8, v.optional(name)),
    /** Leaves out the runs that answer rounds, unless they have failed. */
    skipsAnswers: since(9, flag),
    open: v.optional(v.boolean()),
    owed: since(10, v.optional(v.boolean())),
    errors: since(10, flag),
    state: v.optional(v.picklist(states)),
    after: v.optional(whole()),
    details: flag,
    links,
    uses,
  }),
  /** The open runs, for dry runs. */
  v.strictObject({
    kind: since(8, v.literal('journal.open')),
    only: v.optional(v.picklist(['stuck', 'parked'])),
    after: v.optional(whole()),
  }),
  v.strictObject({
    kind: since(8, v.literal('journal.activity')),
    ids: v.pipe(v.array(name), v.maxLength(maxActivities)),
  }),
  v.strictObject({
    kind: since(8, v.literal('journal.callers')),
    ids: v.pipe(v.array(name), v.maxLength(maxActivities)),
  }),
  v.strictObject({
    kind: since(9, v.literal('journal.waits')),
    of: v.union([v.picklist(['run', 'lock', 'standIn', 'principal']), since(10, v.literal('participant'))]),
    id: name,
    gatherings: since(10, flag),
    /** For a run that answers an invitation: how long its vote or auction can last. */
    invitedForMs: since(10, v.optional(whole())),
    after: v.optional(v.strictTuple([whole(), whole()])),
  }),
  v.strictObject({
    kind: since(9, v.literal('journal.contended')),
    of: v.union([v.picklist(['lock', 'run']), since(10, v.literal('gathering'))]),
    gatherings: since(10, flag),
    after: v.optional(v.union([name, whole()])),
  }),
  /** How many runs each workflow has in one page of an index (`counts.ts`). */
  v.strictObject({
    kind: since(10, v.literal('journal.counts')),
    of: v.picklist(['open', 'waiting', 'paused', 'inLine']),
    after: v.optional(v.strictTuple([v.string(), whole(), whole(), whole()])),
  }),
  v.strictObject({ kind: v.literal('journal.defined'), after: since(10, v.optional(name)) }),
  /** With `cancelled`, it is about the other messages that are owed. */
  v.strictObject({ kind: since(9, v.literal('journal.failedMessages')), cancelled: since(10, flag) }),
  /** The names of the workflows that have runs. */
  v.strictObject({ kind: since(10, v.literal('journal.names')), after: v.optional(name) }),
  v.strictObject({ kind: since(9, v.literal('journal.resting')) }),
  v.strictObject({ kind: since(9, v.literal('journal.restingSince')), node }),
  v.strictObject({ kind: since(7, v.literal('journal.agent')), id: name }),
  v.strictObject({ kind: v.literal('journal.versions'), workflow: name }),
]);

export type JournalQuery = v.InferOutput<typeof journalQueries>;

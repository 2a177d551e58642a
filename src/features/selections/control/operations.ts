/** Operations that page and count selections. `cli/commands/select.ts` gives them to the command line. */

import * as v from 'valibot';
import type { SiteLeftOut } from '../../../base/links/left-out.ts';
import type { Sort, Where } from '../../../base/selection/conditions.ts';
import { columnOptions } from '../../../control/columns.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import {
  argument,
  type Field,
  flag,
  type Kind,
  names,
  option,
  text,
  timeout,
  wholeFrom,
} from '../../../control/field.ts';
import {
  type AccessCheck,
  type Fields,
  type Operation,
  type OperationContext,
  operation,
} from '../../../control/operation.ts';
import { foundAgent } from '../../../control/operations/search.ts';
import * as replies from '../../../control/replies.ts';
import type { Mesh } from '../../../node/mesh.ts';
import type { Selection } from '../api/selection.ts';
import { managingAllRuns, managingQueues, needsOfAgents } from './needs.ts';
import { agentTerms, runTerms, scheduleTerms, taskTerms } from './terms.ts';

export const paging = {
  // A cursor grows with the number of homes.
  after: option('--after <cursor>', 'go on behind the page that has given this', { ...text, schema: v.string() }),
  limit: option('--limit <n>', 'maximum number of items (default 100, at most 1000)', wholeFrom(1)),
  timeoutMs: timeout(),
};
const counting = {
  by: option('--by <fields>', 'the fields whose values make the groups', names),
  limit: option('--limit <n>', 'maximum number of groups (default 100, at most 1000)', wholeFrom(1)),
  timeoutMs: timeout(),
};
export const oldestFirst = option('--oldest-first', 'begin with the oldest run', flag);

const fields = { ...columnOptions.fields, help: 'further fields, such as input.tenant or state.cents' };

const maybeText = v.optional(replies.text);
const maybeNumber = v.optional(v.number());
const unreadable = v.optional(
  v.pipe(
    v.object({ count: v.number(), items: replies.list(v.object({ id: replies.text, error: replies.text })) }),
    v.description('Set if items could not be read. The reply lacks them.'),
  ),
);
const absent = v.optional(
  v.pipe(replies.list(replies.text), v.description('Set if homes did not answer. The reply lacks what they keep.')),
);
const pageOf = (item: v.ObjectEntries) =>
  v.object({
    items: replies.list(v.object(item)),
    next: v.optional(v.pipe(replies.text, v.description('Set if more may match: pass it as `after`.'))),
    unreadable,
    absent,
    sitesLeftOut: replies.sitesLeftOut,
  });
const values = v.record(replies.text, v.any());
const group = v.object({ values, count: v.number(), example: replies.text, latestAt: v.optional(v.number()) });
const count = replies.named(
  'SelectionCount',
  v.object({
    total: v.number(),
    groups: replies.list(group),
    others: v.number(),
    isExact: v.boolean(),
    unreadable,
    absent,
    sitesLeftOut: replies.sitesLeftOut,
  }),
);

const selectedRun = {
  ...replies.runFields,
  ...v.entriesFromList(['agent', 'kind', 'action', 'subject', 'error', 'release', 'keptFor', 'approval'], maybeText),
  askedAt: maybeNumber,
  approvalIds: v.optional(replies.list(replies.text)),
  ...v.entriesFromList(['open', 'owed', 'rerun', 'child'], v.boolean()),
  origin: replies.text,
  ...v.entriesFromList(['depth', 'changedAt'], v.number()),
};
const selectedTask = {
  ...v.entriesFromList(['id', 'queue', 'key', 'state'], replies.text),
  ...v.entriesFromList(['group', 'subject', 'error', 'question', 'questionId'], maybeText),
  ...v.entriesFromList(['priority', 'failures', 'addedAt', 'changedAt'], v.number()),
  open: v.boolean(),
  askedAt: maybeNumber,
  failure: v.optional(replies.thrown),
};
const selectedSchedule = {
  ...v.entriesFromList(['id', 'type', 'state'], replies.text),
  ...v.entriesFromList(['name', 'agent', 'kind', 'action', 'workflow', 'queue', 'from', 'cron'], maybeText),
  ...v.entriesFromList(['everyMs', 'delayMs', 'nextAt', 'parcel'], maybeNumber),
  changedAt: v.number(),
};

export type WithAbsent<Reply> = Reply & {
  readonly absent?: readonly string[];
  readonly sitesLeftOut?: readonly SiteLeftOut[];
};

async function withAbsent<Reply>(
  read: (onAbsent: (home: string, why?: SiteLeftOut) => void) => Promise<Reply>,
): Promise<WithAbsent<Reply>> {
  const homes: string[] = [];
  const sitesLeftOut: SiteLeftOut[] = [];
  const reply = await read((home, why) => {
    homes.push(home);
    if (why !== undefined) sitesLeftOut.push(why);
  });
  return { ...reply, ...(homes.length > 0 && { absent: homes }), ...(sitesLeftOut.length > 0 && { sitesLeftOut }) };
}

/** The command line asks for the progress of a long operation with this (`bulk/control/progress.ts`). */
export interface WatchedContext extends OperationContext {
  readonly onProgress?: (text: string) => void;
}

interface Asked {
  readonly where: Where;
  readonly fields?: readonly string[];
  readonly by?: readonly string[];
}

interface Selectable {
  readonly sort: Sort;
  readonly noun: string;
  readonly where: Field<Where>;
  readonly access:
    | (Omit<AccessCheck<Asked>, 'confine'> & { confine?<Given extends Asked>(asked: Given): Given })
    | 'administration';
  readonly item: v.ObjectEntries;
  readonly pageInput?: Fields;
}

function operationsOn({ sort, noun, where: terms, access, item, pageInput }: Selectable): CommandGroup {
  const select = (mesh: Mesh, where: Where): Selection<unknown> => mesh[sort].select(where);
  const operations: Operation[] = [
    operation({
      name: `${sort} select`,
      access,
      reply: pageOf({ ...item, home: replies.text, fields: v.optional(values) }),
      isReading: true,
      summary: `read a page of the ${noun} that match`,
      input: { where: terms, fields, ...pageInput, ...paging },
      run: (mesh, { where, ...options }, { signal }) =>
        withAbsent((onAbsent) => select(mesh, where).page({ ...options, signal, onAbsent })),
    }),
    operation({
      name: `${sort} count`,
      access,
      reply: count,
      isReading: true,
      summary: `count the ${noun} that match, also in groups`,
      input: { where: terms, ...counting },
      run(mesh, { where, ...options }, { signal, onProgress: tell }: WatchedContext) {
        const onProgress = (total: number): void => tell?.(`${total.toLocaleString('en-US')} counted`);
        return withAbsent((onAbsent) => select(mesh, where).count({ ...options, signal, onAbsent, onProgress }));
      },
    }),
  ];
  return { name: sort, section: sort === 'agents' || sort === 'workflows' ? sort : 'work', operations };
}

const termsLike = (example: string, kind: Kind<Where>): Field<Where> =>
  argument('<terms...>', `terms such as ${example}, criteria, or 'all'`, kind);

export const selections: readonly CommandGroup[] = [
  operationsOn({
    sort: 'agents',
    noun: 'agents',
    where: termsLike('kind=order state.cents<0', agentTerms),
    access: {
      needs: ({ where, fields: read, by }) => needsOfAgents('read', where, read ?? by),
      help: '`read` on all `agents` that begin with the term `prefix`, and `serve` on them for `state`',
    },
    item: { ...foundAgent, key: maybeText, savedAt: maybeNumber },
  }),
  operationsOn({
    sort: 'workflows',
    noun: 'runs',
    where: termsLike('kind=payment state=failed since=1h', runTerms),
    access: managingAllRuns,
    item: selectedRun,
    pageInput: { oldestFirst },
  }),
  operationsOn({
    sort: 'tasks',
    noun: 'tasks',
    where: termsLike('queue=mail input.tenant=acme', taskTerms),
    access: managingQueues,
    item: selectedTask,
  }),
  operationsOn({
    sort: 'schedules',
    noun: 'schedules, alarms and delayed messages',
    where: termsLike('type=alarm everyMs<5000', scheduleTerms),
    access: 'administration',
    item: selectedSchedule,
  }),
];

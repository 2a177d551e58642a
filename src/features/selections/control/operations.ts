/** Operations that page and count selections. `cli/commands/select.ts` gives them to the command line. */

import * as v from 'valibot';
import type { SiteLeftOut } from '../../../base/links/left-out.ts';
import { columnOptions } from '../../../control/columns.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import { argument, flag, names, option, text, timeout, wholeFrom } from '../../../control/field.ts';
import { type Operation, operation } from '../../../control/operation.ts';
import { foundAgent } from '../../../control/operations/search.ts';
import * as replies from '../../../control/replies.ts';
import { managingAllRuns, needsOfAgents } from './needs.ts';
import { agentTerms, runTerms } from './terms.ts';

const runs = argument('<terms...>', "terms such as kind=payment state=failed since=1h, criteria, or 'all'", runTerms);
const agents = argument('<terms...>', "terms such as kind=order state.cents<0, criteria, or 'all'", agentTerms);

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

const agentsHelp = '`read` on all `agents` that begin with the term `prefix`, and `serve` on them for `state`';

const maybeText = v.optional(replies.text);
const absent = v.optional(
  v.pipe(replies.list(replies.text), v.description('Set if homes did not answer. The reply lacks what they keep.')),
);
const pageOf = (item: v.ObjectEntries) =>
  v.object({
    items: replies.list(v.object(item)),
    next: v.optional(v.pipe(replies.text, v.description('Set if more may match: pass it as `after`.'))),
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
    absent,
    sitesLeftOut: replies.sitesLeftOut,
  }),
);

const selectedRun = {
  ...replies.runFields,
  ...v.entriesFromList(['agent', 'kind', 'action', 'subject', 'error', 'release', 'keptFor'], maybeText),
  ...v.entriesFromList(['open', 'owed', 'rerun', 'child'], v.boolean()),
  ...v.entriesFromList(['origin', 'home'], replies.text),
  ...v.entriesFromList(['depth', 'changedAt'], v.number()),
};
const selectedAgent = {
  ...foundAgent,
  key: maybeText,
  home: replies.text,
  savedAt: v.optional(v.number()),
  fields: v.optional(values),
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

const onRuns: readonly Operation[] = [
  operation({
    name: 'workflows select',
    access: managingAllRuns,
    reply: pageOf(selectedRun),
    isReading: true,
    summary: 'read a page of the runs that match',
    input: { where: runs, oldestFirst, ...paging },
    run: (mesh, { where, ...options }, { signal }) =>
      withAbsent((onAbsent) => mesh.workflows.select(where).page({ ...options, signal, onAbsent })),
  }),
  operation({
    name: 'workflows count',
    access: managingAllRuns,
    reply: count,
    isReading: true,
    summary: 'count the runs that match, also in groups',
    input: { where: runs, ...counting },
    run: (mesh, { where, ...options }, { signal }) =>
      withAbsent((onAbsent) => mesh.workflows.select(where).count({ ...options, signal, onAbsent })),
  }),
];

const onAgents: readonly Operation[] = [
  operation({
    name: 'agents select',
    access: { needs: ({ where, fields }) => needsOfAgents('read', where, fields), help: agentsHelp },
    reply: pageOf(selectedAgent),
    isReading: true,
    summary: 'read a page of the agents that match, also by their states, without waking them',
    input: {
      where: agents,
      fields: { ...columnOptions.fields, help: 'further fields, such as state.cents' },
      ...paging,
    },
    run: (mesh, { where, ...options }, { signal }) =>
      withAbsent((onAbsent) => mesh.agents.select(where).page({ ...options, signal, onAbsent })),
  }),
  operation({
    name: 'agents count',
    access: { needs: ({ where, by }) => needsOfAgents('read', where, by), help: agentsHelp },
    reply: count,
    isReading: true,
    summary: 'count the agents that match, also in groups',
    input: { where: agents, ...counting },
    run: (mesh, { where, ...options }, { signal }) =>
      withAbsent((onAbsent) => mesh.agents.select(where).count({ ...options, signal, onAbsent })),
  }),
];

export const selections: readonly CommandGroup[] = [
  { name: 'agents', section: 'agents', operations: onAgents },
  { name: 'workflows', section: 'workflows', operations: onRuns },
];

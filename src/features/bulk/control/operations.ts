/**
 * The operations that change what is selected. A client's grant is checked once, and must cover all that its
 * terms could match. `cli/commands/bulk.ts` has their commands.
 */

import type { Need, Principal } from '../../../base/access/access.ts';
import type { Where } from '../../../base/selection/conditions.ts';
import { notGranted } from '../../../control/access/guard.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import {
  argument,
  flag,
  json,
  numberFrom,
  option,
  overHttp,
  requiredOption,
  text,
  timeout,
} from '../../../control/field.ts';
import { attributed, decisionFields, decisionOf } from '../../../control/logged.ts';
import {
  allNames,
  type Fields,
  type Input,
  needs,
  type Operation,
  type OperationContext,
  operation,
} from '../../../control/operation.ts';
import type { Mesh } from '../../../node/mesh.ts';
import { managingAllRuns, managingQueues, needsOfAgents } from '../../selections/control/needs.ts';
import type { WatchedContext } from '../../selections/control/operations.ts';
import {
  agentTerms,
  runTerms,
  scheduleTerms,
  taskTerms,
  timeOptions,
  withFields,
} from '../../selections/control/terms.ts';
import type { BulkOptions, BulkReport } from '../api/changes.ts';
import { describeCounts, describeReport, outcomeOfReport, reportSchema } from './report-text.ts';

const common = {
  ...timeOptions,
  dryRun: option('--dry-run', 'change nothing, and say what would be changed or skipped', flag),
  perSecond: option('--per-second <n>', 'the most items to change in a second (default 100)', numberFrom(0.1)),
  wait: overHttp(option('--no-wait', 'return as soon as the change is stored', flag), {
    help: 'false replies as soon as the change is stored',
  }),
};
type Common = Input<typeof common> & { readonly where: Where };

const ofRuns = requiredOption('--where <terms...>', 'all runs that match, as in kind=payment state=failed', runTerms);
const ofAgents = requiredOption('--where <terms...>', "all agents that match: kind=order 'state.cents<0'", agentTerms);
const ofTasks = requiredOption('--where <terms...>', 'all tasks that match: queue=mail input.tenant=acme', taskTerms);
const ofSchedules = requiredOption(
  '--where <terms...>',
  "all schedules, alarms and delayed messages that match: type=alarm 'everyMs<5000'",
  scheduleTerms,
);
const includeOwed = option('--include-owed', 'also delete owed messages, which then never take effect', flag);

function optionsFor(
  { signal, operator, reason, client, onProgress: tell }: WatchedContext,
  perSecond: number | undefined,
): BulkOptions {
  const onProgress = tell && ((report: BulkReport) => tell(describeCounts(report)));
  if (client === undefined) return { signal, by: operator, reason, onProgress };
  const most = client.limits.requestsPerSecond;
  if (perSecond !== undefined && perSecond > most)
    throw notGranted(`This token allows ${most} requests a second. Lower --per-second.`);
  return { signal, by: operator, reason, subject: client.subject, perSecond: perSecond ?? Math.min(most, 100) };
}

/** The reasons of failures quote what the application has thrown. Only a client that manages the change gets them. */
function withoutErrors(client: Principal, report: BulkReport): BulkReport {
  if (client.may({ verb: 'manage', resource: 'runs', name: report.id ?? allNames })) return report;
  const reason = 'it has failed on the server';
  const groups = report.groups.map((group) => (group.outcome === 'failed' ? { ...group, reason } : group));
  return { ...report, groups, problem: report.problem && reason };
}

function bulkOperation<Own extends Fields>(
  { input, ...declared }: Pick<Operation<Own>, 'name' | 'summary' | 'access' | 'input' | 'largeField'>,
  change: (
    mesh: Mesh,
    where: Where,
    options: BulkOptions & Omit<Input<Own>, 'where' | 'by'>,
    given: Input<Own>,
    context: OperationContext,
  ) => Promise<BulkReport>,
): Operation {
  return attributed(
    operation<Own, BulkReport>({
      ...declared,
      reply: reportSchema,
      input: { ...input, ...common },
      run(mesh, given, context) {
        const { where, since, until, ...rest } = given as unknown as Common;
        const options = { ...rest, ...optionsFor(context, rest.perSecond) } as BulkOptions & Input<Own>;
        return change(mesh, withFields(where, { since, until }), options, given, context);
      },
    }),
  );
}

const onRuns = (verb: 'cancel' | 'rerun' | 'pause' | 'resume' | 'delete', own: Fields = {}): Operation =>
  bulkOperation(
    {
      name: `workflows ${verb}-each`,
      summary: `${verb} all runs that match, oldest first`,
      access: managingAllRuns,
      input: { where: ofRuns, ...own },
    },
    ({ workflows }, where, options) => workflows.select(where)[verb](options),
  );

const onAgents = (verb: 'pause' | 'unpause' | 'delete', name: string, summary: string, own: Fields = {}): Operation =>
  bulkOperation(
    { name, summary, access: 'administration', input: { where: ofAgents, ...own } },
    ({ agents }, where, options) => agents.select(where)[verb](options),
  );

const calling = {
  shownTo: withoutErrors,
  help: '`read` and `call` on all `agents` that begin with the term `prefix`, and `serve` on them for `state`',
  confine<Asked extends { readonly where: Where }>(asked: Asked): Asked {
    if (needsOfAgents('call', asked.where)[0].name?.includes('/')) return asked;
    throw notGranted(
      'Each kind decides which actions are open to clients. Add a prefix within one kind, as in prefix=order/.',
    );
  },
  needs: ({ where, action }: { readonly where: Where; readonly action: string }): [Need, ...Need[]] => [
    ...needsOfAgents('read', where),
    ...needsOfAgents('call', where).map((need) => ({ ...need, part: action })),
  ],
};

const bulkOnAgents: readonly Operation[] = [
  bulkOperation(
    {
      name: 'agents call-each',
      summary: 'call an action of all agents that match, also sleeping ones, once each',
      access: calling,
      largeField: 'input',
      input: {
        action: argument('<action>', 'the name of the action', text),
        input: argument('[input]', 'JSON, or plain text', json),
        where: ofAgents,
        key: option('--key <text>', 'sets this call apart from earlier ones with the same action and input', text),
      },
    },
    ({ agents }, where, { action, input, ...options }) => agents.select(where).call(action, input, options),
  ),
  onAgents('pause', 'agents pause', 'pause a kind or some agents: calls are stored, and wait'),
  onAgents('unpause', 'agents unpause', 'let a paused kind or paused agents go on'),
  onAgents('delete', 'agents delete-each', 'delete all agents that match', {
    keepDocuments: option('--keep-documents', "leave the agents' documents", flag),
    includeOwed,
  }),
];

const approving = bulkOperation(
  {
    name: 'workflows approve-each',
    summary: 'answer all open approvals that match',
    access: {
      help: '`manage` and `approve` on all `runs`',
      confine: managingAllRuns.confine,
      needs: (): [Need, Need] => [...managingAllRuns.needs(), { verb: 'approve', resource: 'runs', name: allNames }],
    },
    input: { where: ofRuns, ...decisionFields },
  },
  ({ workflows }, where, { reject: _, note: __, ...options }, given, context) =>
    workflows.select(where).approve(decisionOf(given, context), options),
);

const onTasks = (verb: 'retry' | 'cancel' | 'delete', summary: string): Operation =>
  bulkOperation(
    { name: `tasks ${verb}-each`, summary, access: managingQueues, input: { where: ofTasks } },
    ({ tasks }, where, options) => tasks.select(where)[verb](options),
  );

const bulkOnTasks: readonly Operation[] = [
  onTasks('retry', 'retry all failed tasks that match'),
  onTasks('cancel', 'cancel all tasks that match'),
  onTasks('delete', 'delete all ended tasks that match'),
  bulkOperation(
    {
      name: 'tasks answer-each',
      summary: 'answer the open questions of all tasks that match',
      access: managingQueues,
      input: { answer: argument('<answer>', 'JSON, or plain text', json), where: ofTasks },
    },
    ({ tasks }, where, { answer, ...options }) => tasks.select(where).answer(answer, options),
  ),
];

const onSchedules = (verb: 'pause' | 'resume' | 'delete'): Operation =>
  bulkOperation(
    {
      name: `schedules ${verb}-each`,
      summary: `${verb} all ${verb === 'delete' ? 'schedules, alarms and delayed messages' : 'schedules and alarms'} that match`,
      access: 'administration',
      input: { where: ofSchedules },
    },
    ({ schedules }, where, options) => schedules.select(where)[verb](options),
  );

const bulkOnRuns: readonly Operation[] = [
  approving,
  onRuns('cancel'),
  onRuns('rerun', {
    askAgain: option('--ask-again', 'repeat the last rounds, votes or auctions that lacked answers', flag),
    newKeys: option('--new-keys', 'give all steps new idempotency keys, which may repeat an effect', flag),
    again: option('--again', 'also rerun the reruns of earlier bulk changes', flag),
    from: option(
      '--from <step>',
      'the first step to run again: its name, or for one run its number (default: the one that failed)',
      text,
    ),
  }),
  onRuns('pause', { whole: option('--whole', 'pause the workflow itself, so that new runs wait too', flag) }),
  onRuns('resume', { whole: option('--whole', 'end the pause of the workflow itself', flag) }),
  onRuns('delete', {
    keepKeys: option('--keep-keys', 'keep the runs that have an idempotency key', flag),
    includeOwed,
  }),
  operation({
    name: 'workflows progress',
    access: { ...needs('read', 'runs', 'id'), shownTo: withoutErrors },
    reply: reportSchema,
    isReading: true,
    summary: 'show what a bulk change has done, skipped and failed to do',
    input: { id: argument('<id>', 'the id of the change', text), timeoutMs: timeout() },
    run: ({ workflows }, { id, ...options }, { signal }) => workflows.progress(id, { ...options, signal }),
    text: describeReport,
    outcome: outcomeOfReport,
  }),
];

export const bulkChanges: readonly CommandGroup[] = [
  { name: 'agents', section: 'agents', operations: bulkOnAgents },
  { name: 'workflows', section: 'workflows', operations: bulkOnRuns },
  { name: 'tasks', section: 'work', operations: bulkOnTasks },
  { name: 'schedules', section: 'work', operations: (['pause', 'resume', 'delete'] as const).map(onSchedules) },
];

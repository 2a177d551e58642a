/**
 * The operations that change selected runs and agents. A client's grant is checked once, and must cover all that its
 * terms could match. `cli/commands/bulk.ts` has their commands.
 */

import type { Need } from '../../../base/access/access.ts';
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
import { attributed } from '../../../control/logged.ts';
import {
  type Fields,
  type Input,
  needs,
  type Operation,
  type OperationContext,
  operation,
} from '../../../control/operation.ts';
import type { Mesh } from '../../../node/mesh.ts';
import { managingAllRuns, needsOfAgents } from '../../selections/control/needs.ts';
import { agentTerms, runTerms, timeOptions, withFields } from '../../selections/control/terms.ts';
import type { BulkOptions, BulkReport } from '../api/changes.ts';
import { describeReport, outcomeOfReport, reportSchema } from './report-text.ts';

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
const includeOwed = option('--include-owed', 'also delete owed messages, which then never take effect', flag);

function optionsFor(
  { signal, operator, reason, client }: OperationContext,
  perSecond: number | undefined,
): BulkOptions {
  if (client === undefined) return { signal, by: operator, reason };
  const most = client.limits.requestsPerSecond;
  if (perSecond !== undefined && perSecond > most)
    throw notGranted(`This token allows ${most} requests a second. Lower --per-second.`);
  return { signal, by: operator, reason, subject: client.subject, perSecond: perSecond ?? Math.min(most, 100) };
}

function bulkOperation<Own extends Fields>(
  { input, ...declared }: Pick<Operation<Own>, 'name' | 'summary' | 'access' | 'input' | 'largeField'>,
  change: (mesh: Mesh, where: Where, options: BulkOptions & Omit<Input<Own>, 'where'>) => Promise<BulkReport>,
): Operation {
  return attributed(
    operation<Own, BulkReport>({
      ...declared,
      reply: reportSchema,
      input: { ...input, ...common },
      run(mesh, given, context) {
        const { where, since, until, ...rest } = given as unknown as Common;
        const options = { ...rest, ...optionsFor(context, rest.perSecond) } as BulkOptions & Input<Own>;
        return change(mesh, withFields(where, { since, until }), options);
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

export const bulkOnAgents: readonly Operation[] = [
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

export const bulkOnRuns: readonly Operation[] = [
  onRuns('cancel'),
  onRuns('rerun', {
    askAgain: option('--ask-again', 'repeat the last rounds, votes or auctions that lacked answers', flag),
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
    access: needs('read', 'runs', 'id'),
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
];

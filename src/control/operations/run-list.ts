/** `workflows list`, and the table of runs. */

import { originOf } from '../../base/reporting/error-group.ts';
import { printable } from '../../base/reporting/printable.ts';
import { hiddenWorkflow, nameOfWorkflow } from '../../base/reporting/run-names.ts';
import { explainThrown } from '../../base/thrown.ts';
import type { Mesh } from '../../node/mesh.ts';
import { visibleCalls } from '../access/guard.ts';
import { listingRuns } from '../access/owned-work.ts';
import { flag, oneOf, option, text, timeout, wholeFrom } from '../field.ts';
import { preview } from '../json.ts';
import { operation, type Reader } from '../operation.ts';
import { delayOf, queuedBehind, type Status, shownState } from '../overview/runs.ts';
import * as replies from '../replies.ts';
import { ago, paint, paintState, table } from '../text.ts';
import { lacking, without } from './listing.ts';

export const runList = operation({
  name: 'workflows list',
  help: `
A durable call that is shown as 'queued' counts as 'waiting' for --state and
--json.`,
  access: {
    ...listingRuns,
    help: "`read` on `workflows` for the client's own runs, on `agents` for the calls of `agent`, or on all `runs`",
  },
  reply: replies.list(replies.run),
  isReading: true,
  summary: 'list the runs, newest first, and what they wait for',
  isDefault: true,
  input: {
    workflow: option('--workflow <name>', 'only runs of this workflow', text),
    agent: option('--agent <id>', 'only the durable calls of this agent: KIND/KEY', text),
    open: option('--open', 'only runs that have not ended', flag),
    owed: option('--owed', 'only messages that have failed or that a ban has ended, and were not run again', flag),
    subject: option(
      '--subject <id>',
      "only the workflows that this user has started; with --owed, the user's messages",
      text,
    ),
    state: option(
      '--state <state>',
      'only waiting, running, paused, stuck, undoing, done, failed or cancelled',
      oneOf('waiting', 'running', 'paused', 'stuck', 'undoing', 'done', 'failed', 'cancelled'),
    ),
    limit: option('--limit <n>', 'maximum number of runs (default 100)', wholeFrom(1)),
    without,
    timeoutMs: timeout(),
  },
  async run(mesh, { without: homes, ...options }, { signal, client }) {
    // An error may quote what a client must not see.
    const withFailures = client === undefined;
    const list = (more?: object) =>
      lacking(homes, (onAbsent) => listRuns(mesh.workflows, { ...options, ...more, withFailures, signal, onAbsent }));
    const { agent, limit } = options;
    const runs = await (client && agent ? visibleCalls(mesh.access.gate, client, { agent, limit }, list) : list());
    // Its grant may lack some of a subject's own runs.
    return runs.filter(({ id: name }) => client?.may({ verb: 'read', resource: 'runs', name }) ?? true);
  },
  text: describeRuns,
});

export function describeRuns(runs: readonly Status[], { nameOf }: Reader): string {
  if (runs.length === 0) return `${paint.dim('There are no runs of workflows.')}\n`;
  const rows = runs.map((run) => [
    run.id,
    nameOfWorkflow(run.workflow),
    paintState(shownState(run)),
    String(run.steps),
    run.node === undefined ? '' : nameOf(run.node),
    ago(run.startedAt, run.endedAt ?? Date.now()),
    describeDelay(run),
    run.failure === undefined ? '' : preview(explainThrown(originOf(run.failure)), 120),
  ]);
  // Runs that wait for the same workflow have similar reasons. A call behind a listed one has the reason of that.
  const listed = new Set(runs.map((run) => run.id));
  // In a deadlock every run waits for another, so a lock or a call gives its own reason.
  const isExplained = ({ delay }: Status): boolean =>
    (delay?.kind === 'queued' || delay?.kind === 'child') && listed.has(`${delay.run}`);
  const troubled = runs.filter((run) => (run.delay?.needsRepair ?? run.reason) && !isExplained(run));
  const halted = new Map(troubled.map((run) => [`${run.state} ${run.workflow}`, `${delayOf(run)}`]));
  const reasons = [...halted.values()].map((reason) => `${paint.yellow(printable(reason))}\n`);
  const error = runs.some(({ failure }) => failure) ? 'ERROR' : '';
  return table(['RUN', 'WORKFLOW', 'STATE', 'STEPS', 'NODE', 'FOR', 'WAITS FOR', error], rows) + reasons.join('');
}

type Listing = NonNullable<Parameters<Mesh['workflows']['list']>[0]>;

/** Also takes `workflow` as the tables print it. */
async function listRuns(all: Mesh['workflows'], options: Listing): Promise<readonly Status[]> {
  const runs = await all.list(options);
  const workflow = options.workflow && hiddenWorkflow(options.workflow);
  return runs.length > 0 || workflow === options.workflow ? runs : all.list({ ...options, workflow });
}

/** The reasons of runs that need repair are too long for a cell, and follow the table. */
function describeDelay(run: Status): string {
  if (run.rerunAs !== undefined) return `nothing: run again as ${run.rerunAs}`;
  if (run.isOwed) return 'a rerun, or its deletion';
  const awaited = run.delay?.kind === 'call' || run.delay?.kind === 'lock' ? run.delay.run : undefined;
  const inWords = run.delay?.needsRepair === false ? delayOf(run) : awaited;
  const all = [run.waitsFor.map(describeWait).join(', '), inWords && printable(preview(inWords, 120))];
  return queuedBehind(run) ?? all.filter(Boolean).join('; ');
}

function describeWait({ id: question, kind, name }: Status['waitsFor'][number]): string {
  return kind === 'approval' && question !== undefined ? `${kind} ${name} (${question})` : `${kind} ${name}`;
}

/** `workflows tree`: who has asked whom in a chain of calls. */

import { duration } from '../../../base/reporting/figures.ts';
import { printable } from '../../../base/reporting/printable.ts';
import { nameOfWorkflow } from '../../../base/reporting/run-names.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import { option, timeout, wholeFrom } from '../../../control/field.ts';
import { preview } from '../../../control/json.ts';
import { needs, operation } from '../../../control/operation.ts';
import { lacking, without } from '../../../control/operations/listing.ts';
import { id } from '../../../control/operations/runs.ts';
import * as replies from '../../../control/replies.ts';
import { quote } from '../../../control/shell/join-line.ts';
import { paint, paintState, table } from '../../../control/text.ts';
import type { RunInTree, RunTree } from '../api/chains.ts';

/** Deeper runs show their level as a number, so that a long loop stays on the screen. */
const maxIndent = 12;

const runTree = operation({
  name: 'workflows tree',
  access: { ...needs('manage', 'runs', 'id'), help: '`manage` on `runs` for `id`. The tree has only such runs' },
  reply: replies.runTree,
  isReading: true,
  summary: 'show who asked whom in the chain of a run, with times and failures',
  input: {
    id,
    limit: option('--limit <n>', 'maximum number of runs (default 200, at most 5000)', wholeFrom(1)),
    without,
    timeoutMs: timeout(),
  },
  run({ workflows }, { id: wanted, without: homes, ...options }, { signal, client }) {
    const isVisible = client && ((name: string) => client.may({ verb: 'manage', resource: 'runs', name }));
    return lacking(homes, (onAbsent) => workflows.tree(wanted, { ...options, signal, onAbsent, isVisible }));
  },
  text: describeTree,
});

export const chains: CommandGroup = { name: 'workflows', section: 'workflows', operations: [runTree] };

function describeTree({ origin, runs, hasMore, isStopped }: RunTree): string {
  const since = Math.min(...runs.map(({ startedAt }) => startedAt));
  const rows = runs.map((run) => [
    indentOf(run.level) + nameOfWorkflow(run.workflow),
    paintState(run.state),
    `+${duration(run.startedAt - since)}`,
    run.endedAt === undefined ? '' : duration(Math.max(0, run.endedAt - run.startedAt)),
    run.id,
    detailsOf(run),
  ]);
  const listing = origin === undefined ? '' : `, or list all: quorate workflows list origin=${quote(origin)}`;
  const notes = [
    origin !== undefined &&
      runs.every((run) => run.id !== origin) &&
      `The chain began with ${origin}, which is not shown.`,
    hasMore && `Later runs are left out. Raise --limit${listing}`,
    isStopped && 'The chain was stopped, so its new runs are cancelled.',
  ].flatMap((note) => (note ? `${paint.yellow(printable(note))}\n` : []));
  return table(['CALL', 'STATE', 'ASKED', 'TOOK', 'RUN', 'DETAILS'], rows) + notes.join('');
}

function indentOf(level: number): string {
  if (level > maxIndent) return `${'  '.repeat(maxIndent)}${level}: `;
  return level === 0 ? '' : `${'  '.repeat(level - 1)}└ `;
}

function detailsOf({ level, askedBy, rerunOf, error }: RunInTree): string {
  const gap = level === 0 && askedBy && `asked by ${askedBy}, which has expired or is left out`;
  return printable([rerunOf && 'a rerun', gap, error && preview(error, 120)].filter(Boolean).join('; '));
}

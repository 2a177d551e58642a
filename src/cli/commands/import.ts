/** `quorate import` and `quorate agents import`, which read a file and send it to a node in batches. */
import { randomUUID } from 'node:crypto';
import { printable } from '../../base/reporting/printable.ts';
import { argument, text } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import type { Fields, Input, Operation } from '../../control/operation.ts';
import { chooseNode } from '../../control/shell/running-node.ts';
import { paint, plural } from '../../control/text.ts';
import type { ImportLoss, ImportProblem, ImportReport } from '../../features/transfer/api/import.ts';
import type { CliCommand, CommandContext } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { readLines } from '../input.ts';
import { showProgress } from '../progress.ts';

const maxShownLosses = 20;

const help = `
Each agent is replaced whole, between two of its actions. So it loses the lists,
alarms and state that its line lacks. A dry run names those. What has changed
since its line was exported is left alone, unless that comes from the archive.
A line that fails is named, the others go in, and the exit code is 1. It is safe
to repeat an import.
  quorate agents import orders.jsonl --dry-run
  quorate agents export kind=order --at "2 hours ago" | quorate agents import`;

export function importCommands({ summary, input: { lines: _, importId: __, ...options } }: Operation): CliCommand[] {
  const file = argument('[file]', 'the lines of an export, also with gzip (default: standard input)', text);
  return ['import', 'agents import'].map((name) => ({ name, summary, help, input: { file, ...options }, run }));
}

async function run({ file = '-', ...options }: Input<Fields>, context: CommandContext): Promise<number> {
  const { terminal, interrupted, json, node } = context;
  const { importLines } = await import('../../features/transfer/control/import-reading.ts');
  const { sendingBy } = await import('../../features/transfer/control/import-remote.ts');
  using client = (await chooseNode(node, { mustBeNamed: false })).client;
  const importId = randomUUID();
  const tell = (value: object, words: string): void => terminal.err(`${json ? toJson(value) : words}\n`);
  let sent = 0;
  // Before the first batch, the command only waits for its input, which may be an export with its own progress.
  using _ = showProgress(context, () =>
    sent === 0 ? undefined : { progress: { lines: sent }, words: `${plural(sent, 'line')} so far.` },
  );
  const send = sendingBy(async (lines) => {
    sent += lines.length;
    return (await client.request('import', { ...options, importId, lines }, interrupted)) as unknown as ImportReport;
  });
  const onProblem = (problem: ImportProblem): void => tell({ problem }, describeProblem(problem));
  const isDry = options['dryRun'] === true;
  try {
    const report = await importLines(eachLine(String(file), context), { send, onProblem, signal: interrupted });
    terminal.out(`${json ? toJson(report) : describe(report, isDry)}\n`);
    return report.failed === 0 ? exitCodes.ok : exitCodes.failure;
  } catch (error) {
    const words = `Up to ${plural(sent, 'line')} may have gone in. Import the same lines again to go on.`;
    if (sent > 0 && !isDry) tell({ progress: { lines: sent } }, words);
    throw error;
  }
}

async function* eachLine(file: string, context: CommandContext): AsyncGenerator<string, void> {
  for await (const lines of readLines(file, context)) yield* lines;
}

const describeProblem = ({ line, name, message }: ImportProblem): string =>
  printable(`Line ${line}${name === undefined ? '' : ` (${name})`}: ${message.replace(/\s*\n\s*/g, ' ')}`);

function describeLoss({ line, name, state, input, lists, alarms }: ImportLoss): string {
  const parts = [
    state && 'its state',
    input && 'its input',
    ...lists.map((list) => `the list '${list}'`),
    ...alarms.map((alarm) => `the alarm '${alarm}'`),
  ];
  return printable(`  Line ${line} (${name}): ${parts.filter(Boolean).join(', ')}`);
}

function describeLosses({ withLosses, losses }: ImportReport, isDry: boolean): string[] {
  if (withLosses === 0) return [];
  const shown = losses.slice(0, maxShownLosses).map(describeLoss);
  return [
    paint.yellow(
      `${isDry ? 'Would drop' : 'Dropped'} from ${plural(withLosses, 'agent')}, because the lines lack them:`,
    ),
    ...shown,
    ...(withLosses > shown.length ? [`  and ${withLosses - shown.length} more. --json lists the first 1,000.`] : []),
    ...(isDry ? ["To keep them, edit the whole lines that 'quorate agents export' writes."] : []),
  ];
}

function describe(report: ImportReport, isDry: boolean): string {
  const { created, replaced, unchanged, repeated, erased, failed, overdueAlarms } = report;
  const notes = [
    `${isDry ? 'Dry run, nothing was changed' : 'Imported'}: ${created} created, ${replaced} replaced, ${unchanged} the same already.`,
    ...describeLosses(report, isDry),
    repeated > 0 &&
      `Left alone: ${plural(repeated, 'agent')} imported before, and changed since. --force replaces them.`,
    erased > 0 && `Left out: ${plural(erased, 'line')} of users who were erased after the export.`,
    overdueAlarms > 0 && `Overdue: ${plural(overdueAlarms, 'alarm')}, to ring at once.`,
    failed > 0 && paint.red(`Not complete: ${plural(failed, 'problem')}. After a fix, import the same file again.`),
  ];
  return notes.filter(Boolean).join('\n');
}

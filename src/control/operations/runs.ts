/** What the operations on workflow runs share: reading a run, and describing it. */
import { QuorateError } from '../../base/errors.ts';
import { duration } from '../../base/reporting/figures.ts';
import { printable } from '../../base/reporting/printable.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import { explainThrown, type Thrown, thrownIn } from '../../base/thrown.ts';
import { argument, text } from '../field.ts';
import { plainValue, preview, toJson } from '../json.ts';
import type { Reader } from '../operation.ts';
import { act, approvalsOf } from '../overview/actions.ts';
import { errorLines } from '../overview/excerpts.ts';
import { delayOf, type Run, type Status, shownState, type WaitOptions } from '../overview/runs.ts';
import { paint, paintState, plural, table } from '../text.ts';
import { omitted } from './listing.ts';

export type Step = Awaited<ReturnType<Run['steps']>>[number];
type Event = Awaited<ReturnType<Run['history']>>[number];
type Wait = Status['waitsFor'][number];

export const id = argument('<id>', 'the id of the run', text);

/** The longest question that is printed, in characters. */
const maxQuestion = 40_000;

/** Returns the step with this number. Throws `NOT_FOUND`. */
export async function oneStep(run: Run, number: number, options: Parameters<Run['steps']>[0]): Promise<Step> {
  const [step] = await run.steps({ ...options, last: 1, before: number + 1 });
  if (step?.number === number) return step;
  const { command } = act('List', 'workflows steps', { id: run.id });
  throw new QuorateError('NOT_FOUND', `Run '${run.id}' has no step ${number}. To list them: ${command}`, {
    id: run.id,
  });
}

/** Adds to the refusal of an approval what the run asks now, and the commands that answer that. */
export async function withCommands(
  refusal: QuorateError,
  run: Run,
  isRejection: boolean,
  waitOptions: WaitOptions,
): Promise<QuorateError> {
  const { waitsFor } = await run.status({ largeValues: false, ...waitOptions });
  const lines = waitsFor
    .filter(({ kind }) => kind === 'approval')
    .flatMap((wait) => [
      printable(`It now asks ${wait.name}${askedIn(run.id, wait)}`),
      `  ${approvalsOf(run.id, wait)[isRejection ? 1 : 0].command}`,
    ]);
  return new QuorateError(refusal.code, [refusal.message, ...lines].join('\n'), refusal.data);
}

function askedIn(run: string, { question, omittedBytes }: Wait): string {
  const json = question === undefined ? '' : toJson(question);
  if (omittedBytes === undefined && json.length <= maxQuestion) return json && `: ${json}`;
  const { command } = act('Show', 'workflows show', { id: run }, { flags: { last: '1', json: true } });
  return `: ${preview(json, maxQuestion)} (too long to print; read it with ${command})`;
}

export function describeRun(status: Status & { readonly error?: Thrown | undefined }, { nameOf }: Reader): string {
  const {
    id: run,
    workflow,
    steps,
    node,
    waitsFor,
    error,
    parent,
    continued,
    rerunOf,
    rerunAs,
    caller,
    sent = [],
  } = status;
  const reason = delayOf(status);
  const where = node === undefined ? '' : ` on ${nameOf(node)}`;
  const relatives = [
    parent && `child of ${parent}`,
    caller && `called by ${caller}`,
    status.topic && `for an item of the topic ${status.topic}`,
    status.askedBy !== (parent ?? caller) && status.askedBy && `asked by ${status.askedBy}`,
    continued > 0 && `continued as new ${plural(continued, 'time')}`,
    rerunOf && `rerun of ${rerunOf}`,
    rerunAs && `run again as ${rerunAs}`,
    status.isOwed && 'owed until it is run again or deleted',
  ].filter(Boolean);
  const lines = [
    `${paint.bold(run)} (${nameOfWorkflow(workflow)}) is ${paintState(shownState(status))}${where}, ${plural(steps, 'step')} done`,
    ...(relatives.length === 0 ? [] : [`  ${relatives.join(', ')}`]),
    ...(status.origin === undefined ? [] : [`  at depth ${status.depth} of the chain of ${status.origin}`]),
    ...sent.map((message) => `  sent ${message}`),
    ...(reason === undefined
      ? []
      : [`  ${status.delay?.needsRepair === false ? printable(reason) : paint.yellow(printable(reason))}`]),
    ...(error === undefined ? [] : errorLines(error).map((line) => `  ${line}`)),
  ];
  for (const wait of waitsFor) {
    lines.push(`  waits for the ${wait.kind} ${paint.yellow(wait.name)}${askedIn(run, wait)}`);
    if (wait.kind === 'approval') lines.push(paint.dim(`    ${approvalsOf(run, wait)[0].command}`));
  }
  return `${lines.join('\n')}\n`;
}

/** The events whose value is an error. */
const failures: readonly Event['what'][] = ['failed', 'failing', 'notUndone'];

export function describeEvent(event: Event, since: number, { nameOf }: Reader): string {
  const { at, what, node, name, tries = 1, value, omittedBytes } = event;
  const isError = failures.includes(what) || (what === 'ended' && name === 'failed');
  const facts = [
    name ?? (['taken', 'lost', 'left'].includes(what) ? nameOf(node) : ''),
    tries > 1 ? `(try ${tries})` : '',
    value === undefined ? '' : paint.dim(isError ? explainThrown(thrownIn(value)) : toJson(value).slice(0, 120)),
    omittedBytes === undefined ? '' : omitted(omittedBytes),
  ].filter((fact) => fact !== '');
  return `  ${((at - since) / 1_000).toFixed(3).padStart(10)} s  ${what.padEnd(9)} ${facts.join(' ')}\n`;
}

export function describeSteps(steps: readonly Step[]): string {
  if (steps.length === 0) return `${paint.dim('The run has no steps yet.')}\n`;
  const since = steps.reduce((earliest, { startedAt }) => Math.min(earliest, startedAt), Number.POSITIVE_INFINITY);
  const rows = steps.map((step) => {
    const { number, kind, name, state, startedAt, endedAt = Date.now(), tries = 1 } = step;
    return [
      String(number),
      kind === 'step' || kind === name ? name : `${kind} ${name}`,
      paintState(state),
      `+${duration(startedAt - since)}`,
      duration(Math.max(0, endedAt - startedAt)),
      tries > 1 ? String(tries) : '',
      detailsOf(step),
    ];
  });
  return table(['#', 'STEP', 'STATE', 'BEGAN', 'TOOK', 'TRIES', 'DETAILS'], rows);
}

function detailsOf({ state, result, error, child, omittedBytes }: Step): string {
  const value = result === undefined ? (omittedBytes ? omitted(omittedBytes) : '') : preview(toJson(result), 60);
  const said =
    error === undefined || state === 'done' || state === 'undone' ? value : preview(explainThrown(error), 300);
  return child === undefined ? said : `${child} ${said}`;
}

export function describeStep({ kind, name, state, tries, child, input, result, error, omittedBytes }: Step): string {
  const failure = error && errorLines(error).join(`\n${' '.repeat(9)}`);
  const size = omittedBytes && omitted(omittedBytes);
  return labelled({ [kind]: name, state, tries, run: child, input, result, error: failure, omitted: size });
}

/** Formats each field that has a value as a line that begins with its name. */
export const labelled = (fields: Readonly<Record<string, unknown>>): string =>
  Object.entries(fields)
    .map(([label, value]) => (value === undefined ? '' : `${paint.dim(label.padEnd(8))} ${plainValue(value)}\n`))
    .join('');

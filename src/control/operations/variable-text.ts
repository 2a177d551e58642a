/** Formats variables as text. */

import { brakeInWords, brakesAndFloors } from '../../base/reporting/brakes.ts';
import { figure } from '../../base/reporting/figures.ts';
import { printable } from '../../base/reporting/printable.ts';
import type { Value } from '../../base/value.ts';
import type { Mesh } from '../../node/mesh.ts';
import { plainValue } from '../json.ts';
import type { Reader } from '../operation.ts';
import { type Learning, standingHeadings, standingRows, withUnit } from '../overview/standings.ts';
import { measureHeadings, measureRows } from '../overview/variable-measures.ts';
import { few, paint, plural, table } from '../text.ts';

type Variables = Mesh['variables'];
type Announced = ReturnType<Variables['announced']>[number];
type Observed = ReturnType<Variables['observe']>;
type Explanation = ReturnType<Observed['explain']>;
type Write = Awaited<ReturnType<ReturnType<Variables['adopt']>['set']>>;

export type BrakesAnswer = Awaited<ReturnType<Observed['pin']>>;

/** The definition of an announced variable, or of one that is local to this node. */
export type VariableDefinition = Omit<Announced, 'scope' | 'terms'> & {
  readonly scope: 'node' | 'zone' | 'cluster';
  readonly terms: Readonly<Record<string, Value>>;
};

export interface VariableRow extends VariableDefinition {
  /** Undefined if this node cannot compute the value. `obstacle` then gives the reason. */
  readonly value: Value;
  readonly source: Explanation['source'] | undefined;
  readonly version: number;
  /** Set if this node shows its own definition, whose version is not `definedVersion`. */
  readonly shownVersion?: number;
  readonly agreed: Observed['agreed'];
  /** The number of counted contributions, or of trials. `ignored` is the number of the others. */
  readonly contributions: number;
  readonly ignored: number;
  readonly brakes?: Explanation['brakes'];
  readonly floors?: Explanation['floors'];
  /** Why this node's own definition is not in effect. */
  readonly conflict: string | undefined;
}

export interface VariableAnswer {
  readonly variable: VariableRow;
  readonly explanation: Explanation;
}

export interface WriteAnswer extends Write {
  readonly name: string;
  /** True if the write is the agreed value, with `version` as its version. False if it is one contribution. */
  readonly isAgreed: boolean;
  /** Whether this node adopted the variable for this write. */
  readonly adopted: boolean;
  /** Set if the variable learns, so that the write has deleted its trials. */
  readonly learns?: boolean;
}

const maxNamed = 3;
const maxContexts = 20;
const maxValueLength = 60;

const shownValue = ({ value, terms }: VariableRow): string => withUnit(plainValue(value), terms['unit']);

function short(text: string): string {
  return text.length <= maxValueLength ? text : `${text.slice(0, maxValueLength - 1)}…`;
}

function names(nodes: readonly string[], { self, nameOf }: Reader): string {
  const ordered = [...nodes].sort((a, b) => Number(b === self) - Number(a === self));
  return few(
    ordered.map((node) => (node === self ? 'this node' : nameOf(node))),
    maxNamed,
  );
}

export function describeVariables(rows: readonly VariableRow[], reader: Reader): string {
  if (rows.length === 0) return `${paint.dim('No live node announces a variable.')}\n`;
  const cells = rows.map((row) => [
    paint.bold(row.name),
    row.kind,
    row.obstacle === undefined || row.here !== undefined ? short(shownValue(row)) : '–',
    short(row.sync === 'strong' ? 'strong' : row.rule),
    row.zone === undefined ? row.scope : `zone ${row.zone}`,
    row.ignored === 0 ? `${row.contributions}` : paint.yellow(`${row.contributions} (${row.ignored} ignored)`),
    names(row.definedBy, reader) || paint.dim('no live node'),
  ]);
  const headings = ['VARIABLE', 'KIND', 'VALUE', 'RULE', 'SCOPE', 'CONTRIBUTE', 'DEFINED BY'];
  return `${table(headings, cells)}${rows.map((row) => remarks(row, reader)).join('')}`;
}

/** Formats a variable's brakes, its conflicts, its other versions, and the reason why this node cannot show it. */
function remarks(row: VariableRow, { nameOf }: Reader): string {
  const { name } = row;
  const lines = row.conflicts.map(({ node, difference }) => {
    const fields = difference.map(({ field, stands, differs }) => `${field} is ${stands}, there ${differs}`).join('; ');
    return paint.yellow(`! ${name}: ${nameOf(node)} defines it differently, and does not count: ${fields}`);
  });
  if (row.brakes) lines.push(paint.yellow(`${name}: ${printable(brakesAndFloors(row).map(brakeInWords).join(', '))}`));
  if (row.otherVersions.length > 0) {
    const shown = row.shownVersion ?? row.definedVersion;
    const others = [row.definedVersion, ...row.otherVersions].filter((version) => version !== shown);
    lines.push(paint.dim(`${name}: shown is version ${shown}; there is also ${others.join(', ')}`));
  }
  if (row.here === undefined && row.obstacle !== undefined) {
    lines.push(paint.dim(`${name}: ${row.obstacle}`));
  }
  return lines.map((line) => `${line}\n`).join('');
}

/** Formats the value, and how it was computed. */
export function describeExplanation(
  { variable, explanation }: VariableAnswer,
  reader: Reader,
  { context }: { readonly context?: string },
): string {
  const { self, nameOf } = reader;
  const within = context === undefined ? '' : ` in the context ${printable(context)}`;
  const head = `${paint.bold(variable.name)} is ${paint.bold(shownValue(variable))}${within}\n`;
  const named = (node: string): string => (node === self ? `${nameOf(node)} (this node)` : nameOf(node));
  const lines = [head, `${paint.dim(explanation.summary)}\n`];
  if (explanation.verdict) lines.unshift(`${printable(explanation.verdict.summary)}\n`);
  if (explanation.learnt) lines.push(describeLearning(explanation.learnt, explanation.verdict, variable, context));
  if (explanation.retired?.length) {
    lines.push(`${paint.dim(`Retired: ${few(explanation.retired.toReversed().map(printable), maxContexts)}`)}\n`);
  }
  if (explanation.measures) {
    const headings = measureHeadings.map((heading) => heading.toUpperCase());
    lines.push(table(headings, measureRows(explanation.measures)));
  }
  if (explanation.counted.length > 0) {
    const rows = explanation.counted.map(({ node, value, weight, performance, share }) => [
      named(node),
      short(plainValue(value)),
      String(weight),
      performance === undefined ? '–' : performance.toFixed(2),
      `${(share * 100).toFixed(1)} %`,
    ]);
    lines.push(table(['NODE', 'VALUE', 'WEIGHT', 'PERFORMANCE', 'SHARE'], rows));
  }
  for (const { node, reason } of explanation.ignored) {
    lines.push(`${paint.yellow(`ignored ${named(node)}: ${reason}`)}\n`);
  }
  // The summary has named the brakes.
  return `${lines.join('')}${remarks({ ...variable, brakes: undefined }, reader)}${describeWarnings(explanation.warnings)}`;
}

function describeLearning(
  learnt: Learning,
  verdict: Explanation['verdict'],
  { terms }: VariableRow,
  context: string | undefined,
): string {
  const headings = standingHeadings(verdict).map((heading) => heading.toUpperCase());
  const notes = [`The ${learnt.goal} mean is best.`];
  if (context !== undefined && !learnt.contexts.includes(context))
    notes.push('This context has no ratings of its own, so the table shows all contexts.');
  if (learnt.contexts.length > 0) notes.push(`See one context with --context: ${few(learnt.contexts, maxContexts)}`);
  return `${table(headings, standingRows(learnt, terms['unit'], verdict))}${paint.dim(notes.join(' '))}\n`;
}

const describeWarnings = (warnings: readonly string[] = []): string =>
  warnings.map((warning) => `${paint.yellow(`! ${printable(warning)}`)}\n`).join('');

export function describeVerdict({ summary, value, rivals }: NonNullable<Explanation['verdict']>): string {
  const rows = rivals.map(({ value: rival, isBeaten, lead, interval }) => [
    short(plainValue(rival)),
    isBeaten ? 'yes' : 'no',
    lead === undefined ? '–' : figure(lead),
    interval?.map(figure).join(' to ') ?? '–',
  ]);
  const headings = ['VALUE', 'BEATEN', `BEHIND ${short(printable(plainValue(value)))} BY`, '95 % INTERVAL'];
  return `${printable(summary)}\n${rows.length === 0 ? '' : table(headings, rows)}`;
}

export function describeBrakes({ warnings, ...status }: BrakesAnswer): string {
  const lines = brakesAndFloors(status).map((brake) => `${printable(brakeInWords(brake))}\n`);
  return `${lines.join('') || 'no brakes\n'}${describeWarnings(warnings)}`;
}

const whyNotCounted = {
  overruled: "the trial began before the latest 'variables coordinate'",
  removed: 'the definition on this node does not allow its value',
};

export function describeRating(result: Awaited<ReturnType<Observed['rate']>>): string {
  return `${result.counted ? 'counted' : paint.yellow(`not counted: ${whyNotCounted[result.reason]}`)}\n`;
}

export function describeWrite(answer: WriteAnswer): string {
  const { name, value, version, isAgreed, acknowledged, unacknowledged, adopted } = answer;
  const done = isAgreed
    ? `${paint.green('agreed')}: ${name} is ${plainValue(value)}, version ${version}`
    : `this node contributes ${plainValue(value)} to ${name}`;
  const lines = [done];
  if (answer.learns) {
    lines.push(
      paint.yellow('  Its trials are deleted, so every value without a brake is tried afresh, also a harmful one.'),
      "  To keep traffic from a value, use 'quorate variables disable', 'cap' or 'pin'.",
    );
  }
  if (acknowledged.length > 0) {
    const agents = acknowledged.slice(0, 20).join(', ');
    lines.push(paint.dim(`  acknowledged by ${plural(acknowledged.length, 'agent')}: ${agents}`));
  }
  for (const { agent, reason } of unacknowledged) {
    lines.push(`  ${paint.yellow(`not acknowledged by ${agent}: ${reason}`)}`);
  }
  if (adopted)
    lines.push(paint.dim(`  This node takes part in it from now on. To undo that: quorate variables withdraw ${name}`));
  return `${lines.join('\n')}\n`;
}

interface Seen {
  readonly value: unknown;
  readonly previous?: unknown;
  readonly at: number;
}

/** Formats a watched change, or the initial value. */
export function describeChange({ at, value, ...change }: Seen): string {
  const was = 'previous' in change ? paint.dim(` (was ${plainValue(change.previous)})`) : '';
  return `${paint.dim(new Date(at).toLocaleTimeString())} ${plainValue(value)}${was}\n`;
}

/** Formats tables, numbers and times, with colours if the output is a terminal that supports them. */

import { stripVTControlCharacters, styleText } from 'node:util';
import { byteSize, duration, figure, inDays } from '../base/reporting/figures.ts';
import type { Finding } from '../base/reporting/finding.ts';
import type { StorageSummary } from '../base/reporting/storage-summary.ts';
import type { Mesh } from '../node/mesh.ts';

const style =
  (format: Parameters<typeof styleText>[0]) =>
  (text: string): string =>
    styleText(format, text);

/** Adds colours only where standard output is a terminal. Follows NO_COLOR and FORCE_COLOR. */
export const paint = {
  bold: style('bold'),
  dim: style('dim'),
  red: style('red'),
  yellow: style('yellow'),
  green: style('green'),
  cyan: style('cyan'),
} as const;

const goodStates = ['alive', 'healthy', 'closed', 'ok', 'running', 'done'];
const doubtfulStates = [
  'suspect',
  'degraded',
  'halfOpen',
  'warning',
  'starting',
  'waiting',
  'paused',
  'undoing',
  'retrying',
];

/** Colours the state of a member, an agent, a breaker or a monitor. */
export function paintState(state: string): string {
  if (goodStates.includes(state)) return paint.green(state);
  if (doubtfulStates.includes(state)) return paint.yellow(state);
  return ['left', 'withdrawn', 'undone', 'queued'].includes(state) ? paint.dim(state) : paint.red(state);
}

/** Formats a table whose columns are as wide as their widest cell. Cells may contain colour codes. */
export function table(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const widthOf = (cell = ''): number => stripVTControlCharacters(cell).length;
  const widths = headings.map((heading, column) =>
    rows.reduce((widest, row) => Math.max(widest, widthOf(row[column])), heading.length),
  );
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, column) => cell + ' '.repeat((widths[column] ?? 0) - widthOf(cell)))
      .join('  ')
      .trimEnd();
  return `${[paint.dim(line(headings)), ...rows.map(line)].join('\n')}\n`;
}

/** Returns the display name of a node. */
export type NameOf = (node: string) => string;

/** Formats a count with its noun: "1 batch", "1,200 batches". */
export function plural(count: number, noun: string): string {
  const many = noun.endsWith('ch') ? `${noun}es` : `${noun}s`;
  return `${count.toLocaleString('en-US')} ${count === 1 ? noun : many}`;
}

/** Lists the first `most` items, followed by the number of remaining ones. */
export function few(items: readonly string[], most: number): string {
  const more = items.length > most ? [`${items.length - most} more`] : [];
  return [...items.slice(0, most), ...more].join(', ');
}

export function ago(sinceMs: number, nowMs: number): string {
  const seconds = Math.max(0, Math.round((nowMs - sinceMs) / 1000));
  if (seconds < 120) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 120 ? `${minutes} min` : `${Math.round(minutes / 60)} h`;
}

export function milliseconds(value: number | undefined): string {
  if (value === undefined) return '–';
  return value < 10 ? `${value.toFixed(1)} ms` : `${Math.round(value)} ms`;
}

type Limits = ReturnType<Mesh['infrastructure']['status']>['limiters'];

/** Formats how much of a limit's total all nodes together have spent or reserved. */
export function usedOf(total: Limits[number]['total']): string {
  if (total === undefined) return '';
  const zone = total.timeZone === undefined ? '' : ` in ${total.timeZone}`;
  return `${figure(total.spent + total.reserved)} of ${figure(total.tokens)} this ${total.per}${zone}`;
}

/** Formats the use of the storage: "3.2 GiB of 50 GiB (6 %, full in about 412 days)". */
export function inUse({ usedBytes, quotaBytes, fullInDays }: StorageSummary): string {
  const forecast = fullInDays ? `, full ${inDays(fullInDays)}` : '';
  return `${byteSize(usedBytes)} of ${byteSize(quotaBytes)} (${Math.round((100 * usedBytes) / quotaBytes)} %${forecast})`;
}

/** Formats a remaining wait in seconds, rounded up. */
export function seconds(ms: number): string {
  return ms < 10_000 ? `${(Math.ceil(ms / 100) / 10).toFixed(1)} s` : `${Math.ceil(ms / 1000)} s`;
}

/** Formats the time until `at`, by this machine's clock. */
export const until = (at: number): string => duration(Math.max(0, at - Date.now()));

export function describeFinding({ check, level, found, advice, since }: Finding): string {
  const sign = { ok: paint.green('✓'), warn: paint.yellow('!'), fail: paint.red('✗') }[level];
  return `${sign} ${check.padEnd(10)} ${found}${since === undefined ? '' : paint.dim(` (for ${ago(since, Date.now())})`)}\n${advice === undefined ? '' : `${' '.repeat(13)}${paint.dim('→')} ${advice}\n`}`;
}

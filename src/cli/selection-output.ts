/** Prints a selection as a table, JSON, CSV or counts, and then says what it has left out. */

import { homesInWords } from '../base/absent-homes.ts';
import { leftOutInWords, otherHomes, type SiteLeftOut } from '../base/links/left-out.ts';
import type { Vocabulary } from '../base/selection/conditions.ts';
import { maxSelected } from '../base/selection/conditions.ts';
import type { Value } from '../base/value.ts';
import { cellsOf, csvRow } from '../control/columns.ts';
import { preview, toJson } from '../control/json.ts';
import { given, type Reader } from '../control/operation.ts';
import { quote } from '../control/shell/join-line.ts';
import { readable } from '../control/shell/readable.ts';
import { chooseNode } from '../control/shell/running-node.ts';
import { paint, plural, table } from '../control/text.ts';
import type { WithAbsent } from '../features/selections/control/operations.ts';
import type { SelectedItem, SelectionCount, SelectionPage, UnreadableItems, Where } from '../index.ts';
import type { CommandContext } from './command.ts';
import { exitCodes } from './exit-codes.ts';
import { ProgressLines } from './progress.ts';

/** How the items of one sort are asked for and shown. */
export interface View<Item extends SelectedItem> {
  readonly noun: string;
  readonly vocabulary: Vocabulary;
  /** Further input of the operation that reads a page. */
  readonly pageInput: object;
  readonly codeIfEmpty: number;
  table(items: readonly Item[], reader: Reader): string;
  json(page: WithAbsent<SelectionPage<Item>>): readonly unknown[];
}

export interface Shown {
  readonly count?: boolean;
  readonly countBy?: readonly string[];
  readonly fields?: readonly string[];
  readonly csv?: boolean;
  readonly after?: string;
  readonly limit?: number;
  /** The homes whose absence is not a failure. */
  readonly without?: readonly string[];
  readonly timeoutMs?: number;
}

interface Job<Item extends SelectedItem> extends Shown, Pick<CommandContext, 'terminal' | 'json'> {
  readonly view: View<Item>;
  readonly reader: Reader;
  readonly progress: ProgressLines;
  ask<Reply>(verb: 'select' | 'count', input: object): Promise<Reply>;
  /** Tells what the output lacks: in words, or with `--json` as data. */
  note(text: string, data?: object): void;
}

export const usualLimit = 100;
const maxCellLength = 200;

/** Resolves with the exit code. */
export async function showSelection<Item extends SelectedItem>(
  view: View<Item>,
  where: Where,
  shown: Shown,
  context: CommandContext,
): Promise<number> {
  const { terminal, json, interrupted } = context;
  const { count, countBy, csv, without, timeoutMs } = shown;
  using client = (await chooseNode(context.node)).client;
  const absent = new Set<string>();
  const leftOut = new Map<string, SiteLeftOut>();
  const unreadable: UnreadableItems[] = [];
  using progress = new ProgressLines(context);
  const job: Job<Item> = {
    progress,
    ...shown,
    view,
    terminal,
    json,
    reader: { self: client.greeting.node, nameOf: client.nameOf },
    async ask<Reply>(verb: string, more: object) {
      const input = given({ where, timeoutMs, ...more }) as Record<string, Value>;
      const name = `${view.vocabulary.sort} ${verb}`;
      const asked = verb === 'count' ? progress.request(client, name, input) : client.request(name, input, interrupted);
      const reply = (await asked) as WithAbsent<Reply> & Pick<SelectionCount, 'unreadable'>;
      if (reply.unreadable !== undefined) unreadable.push(reply.unreadable);
      for (const home of reply.absent ?? []) absent.add(home);
      for (const why of reply.sitesLeftOut ?? []) leftOut.set(why.site, why);
      return reply;
    },
    // Programs read JSON, CSV and a bare number, so notes on those go to standard error.
    note(text, data) {
      if (!json) terminal[csv || count ? 'err' : 'out'](`${paint.dim(readable(text))}\n`);
      else if (data !== undefined) terminal.err(`${toJson(data)}\n`);
    },
  };
  const code = await (count || countBy ? showCount(job) : showItems(job));
  for (const { count: all, items } of unreadable) {
    if (json) job.note('', { unreadable: { count: all, items } });
    for (const { id, error } of items) job.note(`Left out: ${id} cannot be read. ${error}`);
    if (all > items.length) job.note(`Left out: ${plural(all - items.length, `further unreadable ${view.noun}`)}.`);
  }
  if (absent.size === 0) return unreadable.length === 0 ? code : exitCodes.failure;
  const homes = [...absent];
  const sitesLeftOut = [...leftOut.values()];
  const silent = otherHomes(homes, sitesLeftOut);
  if (json) job.note('', { absent: homes, ...(leftOut.size > 0 && { sitesLeftOut }) });
  if (silent.length > 0)
    job.note(`The validators of ${homesInWords(silent)} did not answer, so ${view.noun}s may be missing.`);
  for (const line of leftOutInWords(sitesLeftOut)) job.note(`Left out. ${line}`);
  return unreadable.length === 0 && homes.every((home) => without?.includes(home)) ? code : exitCodes.failure;
}

async function showCount<Item extends SelectedItem>({
  view,
  countBy: by,
  csv,
  limit,
  json,
  terminal,
  ask,
  note,
}: Job<Item>): Promise<number> {
  const counted = await ask<SelectionCount>('count', { by, limit });
  const { total, groups, others, isExact } = counted;
  if (json || by === undefined) {
    terminal.out(`${json ? toJson(counted) : total}\n`);
    return exitCodes.ok;
  }
  const headings = ['count', ...by, 'example'];
  const rows = groups.map(({ count, values, example }) =>
    withDates(view, headings, [count, ...by.map((field) => values[field]), example]),
  );
  terminal.out(csv ? [headings, ...rows].map(csvRow).join('') : tableOf(headings, rows));
  note(`${plural(total, view.noun)} in all.`);
  if (others > 0) note(`Smaller groups have ${plural(others, view.noun)}. To see more groups, raise --limit.`);
  if (!isExact)
    note('The counts may be too low, as items were left out or the groups were too many. Narrow the terms.');
  return exitCodes.ok;
}

async function showItems<Item extends SelectedItem>(job: Job<Item>): Promise<number> {
  const { view, fields, csv, json, terminal, limit = csv ? Number.POSITIVE_INFINITY : usualLimit } = job;
  // A table needs all its rows for the widths of its columns. The other forms are printed page by page.
  const held: Item[] = [];
  const valuesOf = (item: Item): unknown[] =>
    (fields ?? []).map((field) =>
      item.fields && field in item.fields ? item.fields[field] : cellsOf(item, [field])[0],
    );
  const rowOf = (item: Item) => withDates(view, fields ?? [], valuesOf(item));
  const objectOf = (item: Item) => Object.fromEntries(valuesOf(item).map((cell, at) => [fields?.[at], cell]));
  let header = csvRow(fields ?? []);
  let [after, found] = [job.after, 0];
  do {
    const range = { after, limit: Math.min(limit - found, maxSelected) };
    const page = await job.ask<SelectionPage<Item>>('select', { ...view.pageInput, ...range });
    if (csv) terminal.out(header + page.items.map(rowOf).map(csvRow).join(''));
    else if (!json) held.push(...page.items);
    else for (const line of fields ? page.items.map(objectOf) : view.json(page)) terminal.out(`${toJson(line)}\n`);
    await terminal.drained?.();
    header = '';
    after = page.next;
    found += page.items.length;
    job.progress.set(`${plural(found, view.noun)} found`);
  } while (after !== undefined && found < limit);
  if (held.length > 0) terminal.out(fields ? tableOf(fields, held.map(rowOf)) : view.table(readable(held), job.reader));
  if (after !== undefined)
    job.note(`More ${view.noun}s may match. For the next page, add: --after ${quote(after)}`, { next: after });
  if (found === 0) job.note(`No ${view.noun} matches.`);
  return found === 0 ? view.codeIfEmpty : exitCodes.ok;
}

function withDates(
  { vocabulary }: Pick<View<never>, 'vocabulary'>,
  fields: readonly string[],
  cells: readonly unknown[],
): unknown[] {
  const isTime = (at: number): boolean => vocabulary.fields[fields[at] as string] === 'time';
  return cells.map((cell, at) => (typeof cell === 'number' && isTime(at) ? new Date(cell).toJSON() : cell));
}

function tableOf(headings: readonly string[], rows: readonly (readonly unknown[])[]): string {
  if (rows.length === 0) return '';
  // An id must stay whole, to be copied.
  const cellOf = (cell: unknown): string => (typeof cell === 'string' ? cell : preview(cell ?? '-', maxCellLength));
  return table(
    headings.map((heading) => heading.toUpperCase()),
    readable(rows.map((row) => row.map(cellOf))),
  );
}

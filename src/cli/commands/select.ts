/**
 * The commands that list runs, agents, tasks and schedules. A line that their own operations can answer goes to those, which
 * also search linked sites. Every other line is a selection.
 */

import * as v from 'valibot';
import { attempt } from '../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { fieldProblem, type Vocabulary } from '../../base/selection/conditions.ts';
import { comparisonsOf } from '../../base/selection/criteria.ts';
import { ofAgents, ofRegistry, ofRuns, onlyForTerms } from '../../base/selection/vocabularies.ts';
import { readTerm, splitTerms } from '../../base/terms.ts';
import { checkColumns, columnOptions } from '../../control/columns.ts';
import { parseTerms } from '../../control/criteria-syntax.ts';
import { argument, flag, names, option, wholeFrom } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import { maxListed } from '../../control/operations/listing.ts';
import { describeRuns, runList } from '../../control/operations/run-list.ts';
import { describeAgents, search } from '../../control/operations/search.ts';
import { paint, plural } from '../../control/text.ts';
import { oldestFirst, paging } from '../../features/selections/control/operations.ts';
import { agentTerms, runTerms, timeOptions, withFields } from '../../features/selections/control/terms.ts';
import type { SelectedAgent, SelectedRun } from '../../index.ts';
import { type CommandContext, command } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { asking } from '../operation-command.ts';
import { type Shown, showSelection, usualLimit, type View } from '../selection-output.ts';

export const selectionOptions = {
  ...timeOptions,
  count: option('--count', 'print only how many match', flag),
  countBy: option('--count-by <fields>', 'count by the values of these fields, the largest group first', names),
  ...columnOptions,
  limit: option('--limit <n>', 'maximum number of rows (default 100; --fields with --csv prints all)', wholeFrom(1)),
};

export const hasOnly = (input: object, fields: object): boolean => Object.keys(input).every((field) => field in fields);

export function refuse(text: string): never {
  throw new QuorateError('INVALID_ARGUMENT', text);
}

export function checkShown(
  shown: Shown & { readonly oldestFirst?: boolean },
  json: boolean,
  vocabulary: Vocabulary,
): void {
  const { count, countBy, fields, csv, after, limit } = shown;
  if (csv && json) refuse('--csv and --json are two forms of output. Choose one.');
  if ((count || countBy) && (fields || after || shown.oldestFirst))
    refuse('A count lists nothing, so leave out --fields, --after and --oldest-first.');
  if (count && !countBy && (csv || limit)) refuse('--count prints one number, so leave out --csv and --limit.');
  const known = Object.keys(vocabulary.fields).filter((field) => !onlyForTerms.includes(field));
  if (!countBy) checkColumns(shown, known);
}

/** Returns the fields that a page has only on request. */
export function loadedOf(fields: readonly string[] = []): readonly string[] | undefined {
  const loaded = fields.filter((field) => /^(input|approval|question|askedAt)(\.|$)/.test(field));
  return loaded.length === 0 ? undefined : loaded;
}

export const listRuns = command({
  name: runList.name,
  summary: runList.summary,
  isDefault: true,
  help: `${runList.help}

  quorate workflows list kind=payment state=failed 'error~timed out'
  quorate workflows list state=failed --since 1h --count-by error,release
  quorate workflows list site=true state=stuck --count-by home
  quorate workflows list approval=refund input.tenant=acme --count
  quorate workflows list agent=order/17 --fields id,state,startedAt --csv`,
  input: {
    where: argument('[terms...]', `conditions on ${Object.keys(ofRuns.fields).join(', ')}`, runTerms),
    ...runList.input,
    ...selectionOptions,
    oldestFirst,
    after: paging.after,
  },
  run(input, context) {
    if (hasOnly(input, runList.input)) return listNewest(input, context);
    checkShown(input, context.json, ofRuns);
    const { where = 'all', workflow, agent, open, owed, state, since, until } = input;
    if (input.subject !== undefined) refuse('--subject is only for a plain list. Write the term subject=ID instead.');
    const view: View<SelectedRun> = {
      noun: 'run',
      vocabulary: ofRuns,
      pageInput: { oldestFirst: input.oldestFirst, fields: loadedOf(input.fields) },
      codeIfEmpty: exitCodes.ok,
      table: describeRuns,
      json: ({ items }) => items,
    };
    return showSelection(view, withFields(where, { workflow, agent, open, owed, state, since, until }), input, context);
  },
});

/** The operation's reply is a plain list, so one more run is asked for, which shows whether that is whole. */
async function listNewest({ limit = usualLimit, ...input }: Shown, context: CommandContext): Promise<number> {
  const asked = limit < maxListed ? limit + 1 : limit;
  let hasMore = false;
  const cut: typeof runList = {
    ...runList,
    text: (runs, reader) => describeRuns(runs.slice(0, limit), reader),
    json: (runs) => runs.slice(0, limit),
  };
  const code = await asking(cut, (runs) => {
    hasMore = (runs as readonly unknown[]).length === asked;
  }).run({ ...input, limit: asked }, context);
  const note = `Only the newest ${plural(limit, 'run')}: more match. Raise --limit, add --count, or add 'all' for pages.`;
  if (hasMore) context.terminal.err(`${context.json ? toJson({ hasMore }) : paint.dim(note)}\n`);
  return code;
}

/** The words as they were typed, because a search and a selection read them by different rules. */
const typedTerms = {
  schema: v.array(v.string()),
  parse: (...words: string[]) => words,
  piped: (all: string) => [agentTerms.piped?.(all), all.trim() === '' ? [''] : []].flat(),
};

/** Returns whether the terms name only fields of the registry, and have no quotes and no sign of a slip. */
function isSearch(words: readonly string[]): boolean {
  const isPlain = (word: string): boolean => {
    const term = readTerm(word);
    if (term === undefined) return true;
    if (term.path.startsWith('custom.')) return !/(^|,)["']/.test(term.typed);
    return splitTerms(word).length === 1 && !/(^|,)([=<>~!"']|$)/.test(term.typed);
  };
  const read = () => comparisonsOf(parseTerms(words) ?? {}, (path) => fieldProblem(ofRegistry, path));
  return words.every(isPlain) && attempt(read, isQuorateError) !== undefined;
}

export const searchAgents = command({
  name: search.name,
  summary: search.summary,
  help: `${search.help}
  quorate agents search kind=order 'state.cents<0' --count
  quorate agents search kind=order --fields id,state.cents --csv`,
  input: {
    ...search.input,
    where: argument('[terms...]', `${search.input.where.help}; also key, savedAt and state.*`, typedTerms),
    ...selectionOptions,
  },
  run({ where: words = [], ...input }, context) {
    if (hasOnly(input, search.input) && isSearch(words))
      return asking(search).run({ ...input, where: parseTerms(words) }, context);
    checkShown(input, context.json, ofAgents);
    const where = v.parse(agentTerms.schema, agentTerms.parse(...words) ?? 'all');
    const { prefix, home, since, until } = input;
    const view: View<SelectedAgent> = {
      noun: 'agent',
      vocabulary: ofAgents,
      pageInput: { fields: input.fields },
      codeIfEmpty: exitCodes.noMatch,
      table: describeAgents,
      json: ({ items, ...rest }) => [{ agents: items, indexing: [], ...rest }],
    };
    return showSelection(view, withFields(where, { prefix, home, since, until }), input, context);
  },
});

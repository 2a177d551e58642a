/** The commands of bulk changes. They print progress to standard error, and the report to standard output. */

import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { pause, realClock } from '../../base/runtime/clock.ts';
import { readTerm } from '../../base/terms.ts';
import { isUnderWay } from '../../base/under-way.ts';
import { argument, type Field, option } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import { checkInput, type Fields, type Input, type Operation } from '../../control/operation.ts';
import { readable } from '../../control/shell/readable.ts';
import { chooseNode } from '../../control/shell/running-node.ts';
import { paint } from '../../control/text.ts';
import type { BulkReport } from '../../features/bulk/api/changes.ts';
import { bulkChanges } from '../../features/bulk/control/operations.ts';
import {
  describeControls,
  describeCounts,
  describeReport,
  outcomeOfReport,
} from '../../features/bulk/control/report-text.ts';
import type { Value } from '../../index.ts';
import type { CliCommand, CommandContext } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { ProgressLines } from '../progress.ts';

const pollMs = 250;

const refused = (why: string): QuorateError => new QuorateError('INVALID_ARGUMENT', why);

/** A failure to read the progress must not look like the end of the change. */
function withChange(error: unknown, id: string): unknown {
  if (!isQuorateError(error) || error.code === 'NOT_FOUND') return error;
  const message = `${error.message} The change is stored. ${describeControls(id)}`;
  return new QuorateError(error.code, message, { ...error.data, id }, { cause: error.cause });
}

async function runChange({ name }: Operation, input: Input<Fields>, context: CommandContext): Promise<number> {
  const { node, terminal, json, interrupted } = context;
  using client = (await chooseNode(node)).client;
  const begin = async (): Promise<BulkReport> => {
    using progress = new ProgressLines(context);
    return (await progress.request(client, name, { ...(input as Record<string, Value>), wait: false })) as BulkReport;
  };
  let report = await begin();
  const { id = '' } = report;
  let shown: string | undefined;
  while (input['wait'] !== false && isUnderWay(report)) {
    const { problem } = readable(report);
    const counts = describeCounts(report) + (problem === undefined ? '' : `. ${problem}`);
    if (!json && counts !== shown)
      terminal.err(`${paint.dim(shown === undefined ? `The change has begun. ${describeControls(id)}` : counts)}\n`);
    shown = counts;
    await pause(realClock, pollMs, interrupted);
    report = (await client.request('workflows progress', { id }, interrupted).catch((error: unknown) => {
      throw withChange(error, id);
    })) as unknown as BulkReport;
  }
  terminal.out(json ? `${toJson(report)}\n` : describeReport(readable(report)));
  return exitCodes[outcomeOfReport(report) ?? 'ok'];
}

const optionalWhere = ({ input: { where } }: Operation): Field =>
  option('--where <terms...>', (where as Field).help, where as Field);

export const callEach = (operation: Operation): CliCommand => ({
  ...operation,
  help: `
An agent gets the same action and input only once, however often you repeat
this. For a second call, add a new --key.

  quorate agents call-each repair '{"cents": 0}' --where kind=order --dry-run`,
  run: (input, context) => runChange(operation, input, context),
});

/** `agents pause` and `agents unpause` take their terms with or without `--where`. */
export const pauseAgents = (operation: Operation): CliCommand => ({
  ...operation,
  help: `
If the only term is 'kind', this also covers the future agents of that kind.

  quorate ${operation.name} kind=payment
  quorate ${operation.name} id=payment/7`,
  input: {
    terms: argument('[terms...]', 'the same as --where', optionalWhere(operation)),
    ...operation.input,
    where: optionalWhere(operation),
  },
  arrange({ terms, where, ...typed }) {
    const words = [terms ?? [], where ?? []].flat() as string[];
    if (words.length === 0) throw refused('Which agents? Give terms, such as kind=payment or id=payment/7.');
    return { ...typed, where: words };
  },
  run: (input, context) => runChange(operation, input, context),
});

const isArgument = ({ usage }: Field): boolean => !usage.startsWith('--');

/** Adds `--where` to a command that changes one item, if there is an operation that changes many. */
export function withWhere(single: CliCommand): CliCommand {
  const bulk = bulkChanges.flatMap(({ operations }) => operations).find(({ name }) => name === `${single.name}-each`);
  if (bulk === undefined) return single;
  const words = Object.entries(single.input).filter(([, field]) => isArgument(field));
  /** The arguments that name the item, which `--where` replaces. */
  const naming = words.filter(([name]) => !(name in bulk.input));
  const optional = ([name, field]: (typeof words)[number]) => {
    const help = name in bulk.input ? field.help : `${field.help}; leave it out with --where`;
    return [name, field.isRequired ? argument(`[${field.usage.slice(1, -1)}]`, help, field) : field] as const;
  };
  const fields: Fields = {
    ...single.input,
    ...bulk.input,
    ...Object.fromEntries(words.map(optional)),
    where: optionalWhere(bulk),
  };
  return {
    ...single,
    input: fields,
    arrange({ wait, ...given }) {
      // Commander gives `--no-wait` a default, and a list an empty one. Neither was typed.
      const typed = Object.fromEntries(
        Object.entries(given).filter(([, word]) => !Array.isArray(word) || word.length > 0),
      );
      const filled = words.filter(([name]) => typed[name] !== undefined);
      const shared = words.filter(([name]) => name in bulk.input);
      // In `tasks answer yes --where …`, the first word is the answer.
      if (typed['where'] !== undefined && filled.length === shared.length) {
        const moved = filled.map(([name], at) => [shared[at]?.[0], typed[name]] as const);
        for (const [name] of filled) delete typed[name];
        Object.assign(typed, Object.fromEntries(moved));
      }
      return { ...typed, ...(!wait && { wait }) };
    },
    check(input) {
      const isBulk = 'where' in input;
      const stray = Object.keys(input).find((name) => !(name in (isBulk ? bulk : single).input));
      const word =
        stray &&
        (stray.startsWith('id') ? 'An id' : fields[stray]?.usage.replace(/ .*/, '').replace(/^\[(\w+).*/, 'The $1'));
      if (word) throw refused(`${word} ${isBulk ? 'cannot be combined with' : 'needs'} --where. Nothing was changed.`);
      const missing = naming.filter(([name, { isRequired }]) => isRequired && !isBulk && !(name in input));
      const wanted = missing.map(([name, { usage }]) => (name === 'id' ? 'an id' : usage)).join(' and ');
      if (wanted) throw refused(`Give ${wanted}, or --where with terms.`);
      checkInput(isBulk ? bulk : single, input);
    },
    run(input, context) {
      if ('where' in input) return runChange(bulk, input, context);
      // An id may look like a term, so this is not refused.
      if (!context.json && readTerm(String(input[naming[0]?.[0] ?? ''])))
        context.terminal.err(`${paint.yellow('This is taken as an id. For a term, put --where before it.')}\n`);
      return single.run(input, context);
    },
  };
}

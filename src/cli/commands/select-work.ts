/** `quorate tasks list`, `tasks questions` and `schedules list`. Without terms or counts, their own operations answer. */

import { ignoring } from '../../base/catching.ts';
import { isQuorateError } from '../../base/errors.ts';
import { originOf } from '../../base/reporting/error-group.ts';
import { duration } from '../../base/reporting/figures.ts';
import { fieldProblem, type Vocabulary, type Where } from '../../base/selection/conditions.ts';
import { ofSchedules, ofTasks } from '../../base/selection/vocabularies.ts';
import { readTerm } from '../../base/terms.ts';
import { explainThrown } from '../../base/thrown.ts';
import { argument, type Field, type Kind } from '../../control/field.ts';
import { preview } from '../../control/json.ts';
import type { Fields, Input, Operation, Typed } from '../../control/operation.ts';
import { chooseNode } from '../../control/shell/running-node.ts';
import { ago, paintState, table } from '../../control/text.ts';
import { paging } from '../../features/selections/control/operations.ts';
import { scheduleTerms, taskTerms, withFields } from '../../features/selections/control/terms.ts';
import type { SelectedItem, SelectedSchedule, SelectedTask, Value } from '../../index.ts';
import type { CliCommand } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { asking } from '../operation-command.ts';
import { type Shown, showSelection, type View } from '../selection-output.ts';
import { checkShown, hasOnly, loadedOf, refuse, selectionOptions } from './select.ts';

interface Listing<Item extends SelectedItem> extends Pick<View<Item>, 'noun' | 'vocabulary' | 'table' | 'codeIfEmpty'> {
  readonly terms: Kind<Where>;
  readonly examples: readonly string[];
  /** The fields of the operation that a selection has no use for, each with what to write instead. */
  readonly replaced: Readonly<Record<string, string>>;
  /** Returns the conditions that the operation's own fields stand for. */
  fieldsOf(input: Input<Fields>): Record<string, Value>;
}

function withTerms<Item extends SelectedItem>(own: Operation, listing: Listing<Item>): CliCommand {
  const { vocabulary, terms, examples, replaced } = listing;
  const where = argument('[terms...]', `conditions on ${Object.keys(vocabulary.fields).join(', ')}`, terms);
  // The plain list has its own meaning of --limit, and its own maximum.
  const limit = (own.input['limit'] ?? selectionOptions.limit) as Field;
  return {
    ...own,
    help: `${own.help ?? ''}\n\n${examples.map((line) => `  quorate ${own.name} ${line}`).join('\n')}`.replace(
      /^\n\n/,
      '\n',
    ),
    input: { ...own.input, where, ...selectionOptions, limit, after: paging.after },
    run(input, context) {
      if (hasOnly(input, own.input)) return asking(own).run(input, context);
      const shown = input as Shown;
      checkShown(shown, context.json, vocabulary);
      for (const [field, instead] of Object.entries(replaced))
        if (field in input) refuse(`--${field} is only for a plain list. Write ${instead} instead.`);
      const { where: given = 'all', since, until } = input as Record<string, Value>;
      const view: View<Item> = {
        ...listing,
        pageInput: { fields: loadedOf(shown.fields) },
        json: ({ items }) => items,
      };
      return showSelection(
        view,
        withFields(given as Where, { ...listing.fieldsOf(input), since, until }),
        shown,
        context,
      );
    },
  };
}

const ofQueues = {
  noun: 'task',
  vocabulary: ofTasks,
  terms: taskTerms,
  table: describeTasks,
  replaced: { scope: "the queue's full name, zone/HOME/NAME," },
};

export function listTasks(own: Operation): CliCommand {
  const listing = withTerms(own, {
    ...ofQueues,
    codeIfEmpty: exitCodes.noMatch,
    examples: ['queue=mail state=ready --count-by input.tenant', 'state=failed --count-by queue,error'],
    fieldsOf: ({ queue, state }) => ({ queue, state }) as Record<string, Value>,
  });
  return {
    ...listing,
    arrange(typed) {
      const { queue, where, ...flags } = typed;
      const isSelection = Boolean(where?.toString()) || Object.keys(flags).some((flag) => isNew(own, typed, flag));
      if (typeof queue !== 'string' || !isSelection || !isTerm(queue, ofTasks, true)) return typed;
      return { ...flags, where: [queue, ...(where as string[])] };
    },
    async run(input, context) {
      const { queue, ...flags } = input;
      const mayBeTerm = typeof queue === 'string' && hasOnly(input, own.input) && isTerm(queue, ofTasks, false);
      const isQueue = !mayBeTerm || (await hasTasks(input as Record<string, Value>, context));
      return listing.run(isQueue ? input : { ...flags, where: [queue] }, context);
    },
  };
}

/** If the node refuses, the word is tried as a term, and the selection reports its own error. */
async function hasTasks(
  { queue, scope, timeoutMs }: Record<string, Value>,
  { node, interrupted }: Parameters<CliCommand['run']>[1],
): Promise<boolean> {
  using client = (await chooseNode(node)).client;
  const asked = client.request('tasks list', { queue, scope, timeoutMs, limit: 1 }, interrupted);
  const found = await asked.catch(ignoring(isQuorateError));
  return Array.isArray(found) && found.length > 0;
}

const isNew = (own: Operation, typed: Typed, flag: string): boolean =>
  typed[flag] !== undefined && !(flag in own.input);

/** A queue may have any name. So a word that stands alone can be a term only if it names a field. */
function isTerm(word: string, vocabulary: Vocabulary, isSelection: boolean): boolean {
  const term = readTerm(word);
  if (isSelection) return term !== undefined || /^(all$|[[{])/.test(word);
  if (term === undefined) return false;
  return /^(since|until)$/.test(term.path) || fieldProblem(vocabulary, term.path.split('.')) === undefined;
}

export const listQuestions = (own: Operation): CliCommand =>
  withTerms(own, {
    ...ofQueues,
    codeIfEmpty: exitCodes.ok,
    examples: ['--count-by queue,question', 'input.tenant=acme'],
    fieldsOf: () => ({ state: 'asking' }),
  });

export const listSchedules = (own: Operation): CliCommand =>
  withTerms(own, {
    noun: 'item',
    vocabulary: ofSchedules,
    terms: scheduleTerms,
    table: describeSchedules,
    codeIfEmpty: exitCodes.ok,
    examples: ['type=alarm --count-by kind,name,everyMs', 'type=message action=charge input.plan=old'],
    replaced: { prefix: 'a term such as name~TEXT' },
    fieldsOf: ({ stalled }) => ({ state: stalled ? 'stalled' : undefined }),
  });

function describeTasks(tasks: readonly SelectedTask[]): string {
  const rows = tasks.map(({ queue, key, state, changedAt, failure, question, questionId }) => {
    const said = question === undefined ? failure && explainThrown(originOf(failure)) : `(${questionId}) ${question}`;
    return [queue, key, paintState(state), ago(changedAt, Date.now()), said === undefined ? '' : preview(said, 120)];
  });
  return table(['QUEUE', 'TASK', 'STATE', 'SINCE', 'DETAILS'], rows);
}

function describeSchedules(all: readonly SelectedSchedule[]): string {
  const rows = all.map(({ type, name, from, state, agent, action, workflow, queue, cron, everyMs, nextAt }) => [
    type,
    name ?? `from ${from}`,
    state,
    workflow
      ? `workflow ${workflow}`
      : queue
        ? `task in ${queue}`
        : `call of ${[agent, action].filter(Boolean).join('.')}`,
    cron ?? (everyMs === undefined ? 'once' : `every ${duration(everyMs)}`),
    nextAt === undefined ? '' : (new Date(nextAt).toJSON() ?? 'never'),
  ]);
  return table(['TYPE', 'NAME', 'STATE', 'STARTS', 'WHEN', 'NEXT'], rows);
}

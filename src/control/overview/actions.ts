/** Builds the actions that the user can take, both as an operation and as the equivalent command. */
import { anyOf, termFor } from '../../base/terms.ts';
import type { Value } from '../../base/value.ts';

/** An action that the user can take: an operation with its input, and the equivalent command. */
export interface Action {
  readonly label: string;
  readonly operation: string;
  readonly input: Readonly<Record<string, Value>>;
  readonly command: string;
  /** The input field that the user must fill in. */
  readonly asks?: string;
  /** What the user must confirm first. */
  readonly warning?: string;
  /** Set for a bulk change, which has a dry run. */
  readonly change?: {
    readonly effect: string;
    /** With this, the confirmation names the number of items. */
    readonly verb?: string;
    /** What an item is, and what the report calls a changed one. Default: a run, and a word for the operation. */
    readonly noun?: string;
    readonly done?: string;
    /** What the confirmation lists in place of the terms. */
    readonly items?: readonly string[];
  };
}

/**
 * Quotes a word for a shell, and replaces control characters. Names come from other nodes, and users paste these
 * commands into a shell.
 */
function quoted(word: string): string {
  const plain = word.replace(/[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu, '?');
  return /^[\w./:@%+=,-]+$/.test(plain) ? plain : `'${plain.replaceAll("'", "'\\''")}'`;
}

/** Builds an action. `input` lists the arguments in command-line order. A flag without a value is given as true. */
export function act(
  label: string,
  operation: string,
  input: Readonly<Record<string, string>>,
  {
    asks,
    warning,
    flags = {},
  }: Pick<Action, 'asks' | 'warning'> & { readonly flags?: Readonly<Record<string, string | true>> } = {},
): Action {
  const words = [...Object.values(input), ...(asks === undefined ? [] : [asks.toUpperCase()])].map(quoted);
  const options = Object.entries(flags).flatMap(([name, value]) => [
    `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`,
    ...(value === true ? [] : [quoted(value)]),
  ]);
  // `--` keeps a name that starts with a dash from being parsed as a flag.
  const end = words.some((word) => word.startsWith('-')) ? ['--'] : [];
  return {
    label,
    operation,
    input: { ...input, ...flags },
    command: ['quorate', operation, ...options, ...end, ...words].join(' '),
    ...(asks !== undefined && { asks }),
    ...(warning !== undefined && { warning }),
  };
}

/** Returns the two answers to one question of a run. */
export function approvalsOf(
  run: string,
  question: { readonly id: string },
): readonly [approve: Action, reject: Action] {
  const input = { id: run, name: question.id };
  return [
    act('Approve', 'workflows approve', input),
    act('Reject', 'workflows approve', input, { flags: { reject: true } }),
  ];
}

/** Returns the action that answers one question of a task. */
export function answerTo(queue: string, key: string, question: string | undefined): Action {
  return act('Answer', 'tasks answer', { queue, key }, { asks: 'answer', flags: question ? { question } : {} });
}

export const cancellingOf = (id: string): Action =>
  act('Cancel', 'workflows cancel', { id }, { warning: 'Cancel the run, and undo its steps?' });

/** Builds a bulk change. `words` are those of its command before the terms. */
function change(
  action: Pick<Action, 'label' | 'operation'> & Required<Pick<Action, 'change'>>,
  words: string,
  terms: readonly string[],
  options: Action['input'] = {},
): Action {
  const command = ['quorate', words, ...terms.map(quoted)].join(' ');
  return { ...action, input: { where: terms.join(' '), ...options }, command };
}

function rerunningOf(label: string, words: NonNullable<Action['change']>, terms: readonly string[]): Action {
  const action = { label, operation: 'workflows rerun-each', change: words };
  return change(action, 'workflows rerun --dry-run --again --where', terms, { again: true });
}

/** Takes only the owed messages. Nobody has heard that they failed, so nobody has made up for them. */
export function retryingOf(terms: readonly string[]): Action {
  const effect = 'Each owed message goes on from the step that failed, oldest first. Fix the cause before you retry.';
  return rerunningOf('Retry', { effect, verb: 'Retry' }, [...terms, 'owed=true']);
}

/** What to know before the rerun of a run that is not owed. */
export const riskOfRepeating =
  'Any caller that waited got the error, and may have tried again since. The work would then be done twice.';

/** Takes the runs that `retryingOf` leaves out. */
export function repeatingOf(terms: readonly string[]): Action {
  const words = { effect: `These runs are not owed. ${riskOfRepeating}`, verb: 'Repeat' };
  return rerunningOf('Repeat for callers who got the error', words, [...terms, 'owed=false']);
}

export function stoppingOf(origin: string): Action {
  const effect = 'Its open runs are cancelled and their steps undone. So is every run that joins the chain later.';
  return change(
    { label: 'Stop the chain', operation: 'workflows cancel-each', change: { effect, verb: 'Stop it, and cancel' } },
    'workflows cancel --dry-run --where',
    [termFor('origin', origin)],
  );
}

export function pausingOf(kind: string): Action {
  const effect = 'Open runs stop before their next step. New calls are stored, and queries still answer.';
  const operation = 'agents pause';
  return change({ label: `Pause ${kind}`, operation, change: { effect } }, operation, [termFor('kind', kind)]);
}

export function unpausingOf({ kind, id }: { readonly kind: string; readonly id: string | undefined }): Action {
  const effect = 'Open runs go on, and the stored calls run in their order.';
  const operation = 'agents unpause';
  const term = id === undefined ? termFor('kind', kind) : termFor('id', id);
  return change({ label: `Unpause ${id ?? kind}`, operation, change: { effect } }, operation, [term]);
}

export function pausingWorkflow(workflow: string): Action {
  const effect = 'Open runs stop before their next step. New runs are stored, and do not begin.';
  const action = { label: `Pause ${workflow}`, operation: 'workflows pause-each', change: { effect } };
  return change(action, 'workflows pause --whole --where', [termFor('workflow', workflow)], { whole: true });
}

export function unpausingWorkflow(workflow: string): Action {
  const effect = 'Open runs go on, and the stored ones begin, oldest first.';
  const action = { label: `Unpause ${workflow}`, operation: 'workflows resume-each', change: { effect } };
  return change(action, 'workflows resume --whole --where', [termFor('workflow', workflow)], { whole: true });
}

export interface Asked {
  readonly run: string;
  readonly name: string;
  readonly since: number;
  /** Who asks what. */
  readonly words: string;
}

/** Returns the two answers to these approvals of one workflow. They reach no other run, and no later question. */
export function approvalsOfAll(workflow: string, all: readonly Asked[]): Action[] {
  const latest = new Date(Math.max(...all.map(({ since }) => since))).toISOString();
  const names = all.map(({ name }) => name);
  const terms = [termFor('workflow', workflow), anyOf('approval', names), `askedAt<=${latest}`];
  const runs = all.map(({ run }) => run);
  // The command leaves out the ids, which nobody could read there. Its dry run counts what the other terms match.
  const where = [...terms, anyOf('id', runs)].join(' ');
  const items = all.map(({ words }) => words);
  return (['Approve', 'Reject'] as const).map((verb) => {
    const reject = verb === 'Reject';
    const effect = 'Each of these questions gets that answer, and its run goes on. This cannot be undone.';
    const words = { effect, verb, items };
    const action = { label: `${verb} ${all.length}`, operation: 'workflows approve-each', change: words };
    const command = `workflows approve${reject ? ' --reject' : ''} --dry-run --where`;
    return change(action, command, terms, { where, ...(reject && { reject }) });
  });
}

const onTasks = {
  Retry: { effect: 'Each task is ready again, with new attempts. Fix the cause before you retry.', done: 'retried' },
  Cancel: { effect: 'Each task is given up, and so are those that depend on it.', done: 'cancelled' },
};

/** Changes the failed tasks that match. `latestAt` keeps out those that fail later, also for a second time. */
export function changingTasks(
  verb: keyof typeof onTasks,
  label: string,
  terms: readonly string[],
  latestAt: number,
): Action {
  const command = `tasks ${verb.toLowerCase()}`;
  const action = { label, operation: `${command}-each`, change: { ...onTasks[verb], verb, noun: 'task' } };
  const until = `until=${new Date(latestAt + 1).toISOString()}`;
  return change(action, `${command} --dry-run --where`, [...terms, 'state=failed', until]);
}

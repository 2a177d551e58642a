/** Builds the actions that the user can take, both as an operation and as the equivalent command. */
import { termFor } from '../../base/terms.ts';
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
  /** Set for a bulk change, which has a dry run. With `verb`, its confirmation names the number of runs. */
  readonly change?: { readonly effect: string; readonly verb?: string };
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

/** Builds the actions that the user can take, both as an operation and as the equivalent command. */
import type { Action } from './overview.ts';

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
    `--${name}`,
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

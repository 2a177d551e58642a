/** Translates deprecated commands and flags into today's. The help does not list them. */
import { contradiction } from '../base/deprecated.ts';
import type { QuorateError } from '../base/errors.ts';

/** The command, its deprecated flag, and today's. Each of these flags takes one value. */
const flags = [
  [['propose'], '--timeout', '--deadline'],
  [['breakers', 'trip'], '--ms', '--for'],
  [['verify'], '--name', '--mesh'],
] as const;

/** Commands that came after a release in which these words named a queue. Each needs an argument. */
const newerTaskCommands = ['get', 'delete', 'pause', 'resume', 'groups', 'limit'];
/** The flags of `tasks list` and `agents` that take a value. */
const listingFlags = ['--node', '--state', '--timeout', '--scope', '--limit', '--order'];

const isFlag = (word: string, flag: string): boolean => word === flag || word.startsWith(`${flag}=`);

function lastValue(words: readonly string[], flag: string): string | undefined {
  const at = words.findLastIndex((word) => isFlag(word, flag));
  if (at < 0) return undefined;
  return words[at] === flag ? words[at + 1] : words[at]?.slice(flag.length + 1);
}

/** Reports whether the words are only flags of a listing, with their values. */
const onlyList = (words: readonly string[]): boolean =>
  words.every(
    (word, at) =>
      ['--json', '--desc'].includes(word) || listingFlags.some((flag) => isFlag(word, flag) || words[at - 1] === flag),
  );

/** Turns `--allow A B` into `--allow A,B`. `up` has no arguments that the words could belong to. */
function withCommas(words: readonly string[]): string[] {
  const joined: string[] = [];
  for (const word of words) {
    if (joined.at(-2) === '--allow' && !word.startsWith('-')) joined.push(`${joined.pop()},${word}`);
    else joined.push(word);
  }
  return joined;
}

/** Returns the command line as it is written today, or the problem if it has a flag and its replacement in conflict. */
export function currentLine(line: readonly string[]): {
  readonly args: readonly string[];
  readonly problem?: QuorateError;
} {
  const end = line.includes('--') ? line.indexOf('--') : line.length;
  let words = line.slice(0, end);
  const [first, second = ''] = words;
  if (first === 'query') words[0] = 'agents';
  // Before `--`, it is the name of a lock.
  if (first === 'lock' && second === 'inspect' && end === line.length) words[1] = 'show';
  if (end >= line.length - 1 && onlyList(words.slice(2))) {
    if (first === 'tasks' && newerTaskCommands.includes(second)) words.splice(1, 0, 'list');
    if (words[0] === 'agents' && ['delete', 'search'].includes(second)) words[1] = `id=${second}`;
  }
  if (first === 'up') words = withCommas(words);
  for (const [command, old, now] of flags) {
    if (!command.every((word, at) => words[at] === word)) continue;
    const [before, today] = [lastValue(words, old), lastValue(words, now)];
    if (before !== undefined && today !== undefined && before !== today) {
      return { args: line, problem: contradiction(`quorate ${command.join(' ')}`, old, now) };
    }
    words = words.map((word) => (isFlag(word, old) ? now + word.slice(old.length) : word));
  }
  return { args: [...words, ...line.slice(end)] };
}

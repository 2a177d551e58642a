/** Translates deprecated commands and flags into today's. The help does not list them. */
import { contradiction } from '../base/deprecated.ts';
import type { QuorateError } from '../base/errors.ts';

/** The command, its deprecated flag, and today's. Each of these flags takes one value. */
const flags = [
  [['propose'], '--timeout', '--deadline'],
  [['breakers', 'trip'], '--ms', '--for'],
  [['verify'], '--name', '--mesh'],
] as const;

const isFlag = (word: string, flag: string): boolean => word === flag || word.startsWith(`${flag}=`);

function lastValue(words: readonly string[], flag: string): string | undefined {
  const at = words.findLastIndex((word) => isFlag(word, flag));
  if (at < 0) return undefined;
  return words[at] === flag ? words[at + 1] : words[at]?.slice(flag.length + 1);
}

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
  const [first, second] = words;
  if (first === 'query') words[0] = 'agents';
  // Before `--`, it is the name of a lock.
  if (first === 'lock' && second === 'inspect' && end === line.length) words[1] = 'show';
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

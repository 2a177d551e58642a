/** Commands that the documents show exist, with all their flags. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { run } from './ran.ts';

const root = join(import.meta.dirname, '../..');
const documents = [
  'README.md',
  'SECURITY.md',
  'llms.txt',
  ...globSync(['docs/*.md', 'docs/{guide,operations,reference,contributing}/*.md'], { cwd: root }),
];

/** In code within lines, and at the beginning of lines between fences. What follows `--` is another program's. */
function commandsOf(text: string): string[] {
  const shown = [...text.matchAll(/(?:^|`|\$\(|-- )quorate ((?:[a-z-][^`\n#|&;)]*)?)/gm)].map(
    ([, command = '']) => command,
  );
  return shown.map((command) => (command.split(' -- ')[0] as string).trim()).filter((command) => command !== '');
}

const helpOf = async (...words: string[]): Promise<string> => {
  const { out } = await run(...words, '--help');
  return out;
};

test.each(documents)('%s', async (document) => {
  const commands = [...new Set(commandsOf(readFileSync(join(root, document), 'utf8')))];
  const names = [...(await run('help', 'commands')).out.matchAll(/^ {2}([a-z]+) /gm)].map(([, name = '']) => name);
  const wrong: string[] = [];
  for (const command of commands) {
    const words = command.split(/\s+/);
    const [first = '', second = ''] = words;
    const isOfProgram = first === 'help' || first.startsWith('--');
    const own = isOfProgram ? await helpOf() : names.includes(first) ? await helpOf(first) : '';
    // Only of a group: others may take the rest as the command to run.
    const isGroup = new RegExp(`^ {2}${second} `, 'm').test(own.split('\nCommands:')[1] ?? '');
    const help = isGroup ? `${own}${await helpOf(first, second)}` : own;
    const flags = words.filter((word) => /^--[a-z]/.test(word)).map((word) => word.replace(/=.*/, ''));
    if (help === '' || flags.some((flag) => !new RegExp(`${flag}\\b`).test(help))) wrong.push(command);
  }
  expect(wrong).toEqual([]);
});

/** `quorate --help` leads with the common commands, and every other one can be found from it. */
import { expect, test } from 'vitest';
import { commands as referenceOfCommands } from '../../scripts/reference/commands.ts';
import { commonCommands } from '../../src/cli/command-list.ts';
import { createProgram } from '../../src/cli/program.ts';
import { run } from './ran.ts';

const silent = { out: () => undefined, err: () => undefined, isTty: false, columns: 80 };
const { commands } = createProgram({ terminal: silent, interrupted: new AbortController().signal }, () => undefined);
const allNames = [...commands.map((command) => command.name()), 'help'].sort();

/** Returns the commands that have a line of their own, with a summary. */
const describedIn = (help: string): string[] => help.match(/(?<=^ {2})[a-z]+(?= +\S)/gm) ?? [];

test('the first screen is short, and describes only a dozen commands', async () => {
  const { code, out } = await run('--help');
  expect(code).toBe(0);
  expect(describedIn(out)).toEqual([...commonCommands, 'help']);
  expect(commonCommands.length).toBeLessThanOrEqual(13);
  const lines = out.trimEnd().split('\n');
  expect(lines.length).toBeLessThanOrEqual(36);
  expect(lines.filter(({ length }) => length > 80)).toEqual([]);
  for (const args of [[], ['help']]) expect(await run(...args)).toEqual({ code, out, err: '' });
});

test('it names each other command once, in a group', async () => {
  const { out } = await run('--help');
  const [, groups = ''] = out.split("'quorate help commands' describes:\n");
  const named = groups.replace(/^ {2}[A-Z][a-z ]+:/gm, '').match(/[a-z]+/g) ?? [];
  expect([...describedIn(out), ...named].sort()).toEqual(allNames);
  expect(groups).toMatch(/^ {2}Coordination: +lock, claim, /m);
});

test('help commands describes all', async () => {
  const { code, out } = await run('help', 'commands');
  expect(code).toBe(0);
  expect(describedIn(out).sort()).toEqual(allNames);
  expect(out).toMatch(/^Coordination:\n {2}lock +hold a lock/m);
});

test('a command that is only named is still suggested, and has its own help', async () => {
  expect((await run('validatros')).err).toContain('Did you mean validators?');
  expect((await run('help', 'validators')).out).toContain('Usage: quorate validators');
});

test('the reference has a section for every command, common or not', () => {
  const sections = referenceOfCommands().flatMap((part) => /^## quorate (\w+)$/.exec(part)?.[1] ?? []);
  expect([...sections, 'help'].sort()).toEqual(allNames);
});

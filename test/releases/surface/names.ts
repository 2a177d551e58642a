/** Lists the public names of a checkout that are not in its types: commands, flags, routes, tools and the like. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

/** Each kind of name, the files that declare such names, and how they are written there. */
const declarations = [
  ['variable', 'src/**/*.ts', /(?:env\.|['{ ])(QUORATE_[A-Z_]+)(?:['\]:]|\b(?<=env\.\w+))/g],
  [
    'route',
    'src/{integrations/{web/*,mcp/http,dashboard/handler},cli/commands/up}.ts',
    /'(\/[a-z]+\/?)'(?:: |\) return)/g,
  ],
  ['tool', 'src/integrations/mcp/tools/*.ts', /^ {2}(\w+): tool\(/gm],
  ['exit', 'src/cli/exit-codes.ts', /^ {2}(\w+: \d+),$/gm],
  ['metric', 'src/node/telemetry/figures.ts', /\b(?:histogram|gauge|counter)\(\s*'([\w.]+)'/g],
] as const;

/** Returns the ways to follow a flag: with no value, with one, or with several. */
function formsOf(value: string | undefined): string[] {
  if (value === undefined) return [''];
  return [...(value.startsWith('[') ? [''] : []), ' <>', ...(value.includes('...') ? [' <> <>'] : [])];
}

/** Returns `command WORDS` for each command in the help, and `command WORDS --flag <>` for each of its flags. */
async function commandsOf(root: string): Promise<string[]> {
  const { runCli } = await import(pathToFileURL(join(root, 'src/cli/program.ts')).href);
  const found: string[] = [];
  const commands: string[][] = [[]];
  for (const words of commands) {
    let help = '';
    const print = (text: string): void => {
      help += text;
    };
    await runCli(
      words.length === 0 ? ['help', 'commands'] : [...words, '--help'],
      { out: print, err: print },
      new AbortController().signal,
    );
    const command = ['command', ...words].join(' ');
    found.push(command);
    for (const [, heading, entries = ''] of help.matchAll(/^(\S[^\n]*):\n((?: {2}.*\n)+)/gm)) {
      if (heading === 'Options') {
        for (const [, flag, value] of entries.matchAll(/^ {2}(?:-\w, )?(--[\w-]+)(?: ([<[]\S+))?/gm))
          for (const form of formsOf(value)) found.push(`${command} ${flag}${form}`);
      } else if (heading === 'Commands' || words.length === 0) {
        for (const [, name = ''] of entries.matchAll(/^ {2}([a-z][\w-]*)/gm))
          if (name !== 'help') commands.push([...words, name]);
      }
    }
  }
  return found;
}

/** Returns one line for each name, which begins with its kind. */
export async function namesOf(root: string): Promise<string[]> {
  const declared = declarations.flatMap(([kind, files, pattern]) =>
    globSync(files, { cwd: root }).flatMap((file) =>
      [...readFileSync(join(root, file), 'utf8').matchAll(pattern)].map(([, name]) => `${kind} ${name}`),
    ),
  );
  return [...new Set([...declared, ...(await commandsOf(root))])].sort();
}

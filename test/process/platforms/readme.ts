/** The README's program and its output, with the additions that kill it at the same point on every platform. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const readme = readFileSync(join(import.meta.dirname, '../../../README.md'), 'utf8');

function find(pattern: RegExp, text: string): string {
  const found = pattern.exec(text)?.[1];
  if (found === undefined) throw new Error(`README.md has nothing that matches ${pattern}.`);
  return found;
}

const program = find(/```js agent\.mjs\n(.*?)```/s, readme);
const imports = find(/^((?:import .*\n)+)/, program);
const joining = find(/(const mesh = .*\n)/, program);

/** What the killed process and its successor print together. */
export const transcript: string = find(/```text agent\.mjs\n(.*?)```/s, readme).replace(/^\$ .*\n/gm, '');

/** All processes print to one file. The process that prints the line before "Killed" kills itself. */
const killing = `console.log = (line) => {
  const fs = process.getBuiltinModule('node:fs');
  const file = process.env.TRANSCRIPT;
  fs.appendFileSync(file, line + '\\n');
  if (fs.readFileSync(file, 'utf8') !== ${JSON.stringify(find(/^(.*)Killed\n/s, transcript))}) return;
  fs.appendFileSync(file, 'Killed\\n');
  process.kill(process.pid, 'SIGKILL');
};`;

/** Without this wait, a second process that starts slowly would test a restart instead of a takeover. */
const meeting = `const started = mesh.coordination.counter('started');
await started.add(1);
while ((await started.get()) < Number(process.env.PROCESSES)) await new Promise((wake) => setTimeout(wake, 200));
`;

/** Returns the program. `wrap` gets all that follows its imports. */
export function readmeProgram(wrap = (body: string): string => body): string {
  return imports + wrap(killing + program.slice(imports.length).replace(joining, joining + meeting));
}

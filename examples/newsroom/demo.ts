/** Runs the office and three sites as processes. It kills one site, redeploys the office, and restarts the site. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

const stories = [
  'The harbour bridge reopens on Monday after two years of repairs.',
  'A village bakery wins the national bread prize for the third time.',
  'Heavy snow closes all schools in the valley until next week.',
  'The city library lends tools and bicycles as well as books.',
  'Night trains return to the coast this summer after a long break.',
  'Farmers expect a record apple harvest this year despite a dry spring.',
];

const folder = mkdtempSync(join(tmpdir(), 'newsroom-'));
const children: ChildProcess[] = [];
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
  rmSync(folder, { recursive: true, maxRetries: 3 });
});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

/** Resolves when the program has printed its first line. */
async function start(file: string, argument: string) {
  const words = [...process.execArgv, join(import.meta.dirname, file), argument];
  const child = spawn(process.execPath, words, { cwd: folder, stdio: ['pipe', 'pipe', 'inherit'] });
  children.push(child);
  const ended = once(child, 'close');
  const lines = createInterface(child.stdout).on('line', console.log)[Symbol.asyncIterator]();
  async function nextLine(): Promise<void> {
    if ((await lines.next()).done) throw new Error(`${file} has ended early.`);
  }
  await nextLine();
  return { child, ended, nextLine };
}

async function publish(some: string[]): Promise<void> {
  for (const story of some) {
    office.child.stdin.write(`${story}\n`);
    await office.nextLine();
  }
}

let office = await start('office.ts', '1');
const [south] = await Promise.all([start('site.ts', 'south'), start('site.ts', 'north'), start('site.ts', 'west')]);
await publish(stories);

console.log('\nSouth loses power.');
south.child.kill('SIGKILL');
await south.ended;
await publish(stories.slice(0, 1));

console.log('\nThe office is redeployed while a story is open.');
office.child.stdin.end(`${stories[1]}\n`);
await office.ended;
office = await start('office.ts', '2');
await office.nextLine();

console.log('\nSouth comes back.');
await start('site.ts', 'south');
await publish(stories);

office.child.stdin.end();
await office.ended;
process.exit(office.child.exitCode ?? 1);

/**
 * `npm run check:elections -- FOLDER` holds each PrefLib election in the folder as a round, with one sleeping agent for
 * each voter, and kills the process while they answer. The exported round must have every ballot, and each rule must
 * give the winners that `pref_voting` gives. `PYTHON` names an interpreter that has that package (default `python3`).
 */
import assert from 'node:assert/strict';
import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { verifyRound } from '../src/certificates.ts';
import type { RuleOutcome } from '../src/index.ts';
import type { Report } from './elections/node.ts';
import { readElection } from './elections/preflib.ts';

const timeoutMs = 180_000;
const programs = join(import.meta.dirname, 'elections');

/** With `killAt`, begins an election, and kills its node at that report. Without it, continues one to its end. */
async function runNode(file: string, folder: string, killAt?: number): Promise<Report[]> {
  const args = [file, join(folder, 'data'), killAt === undefined ? 'continue' : 'begin'];
  const node = fork(join(programs, 'node.ts'), args, {
    env: { ...process.env, QUORATE_STATE_DIR: join(folder, 'state') },
    signal: AbortSignal.timeout(timeoutMs),
    killSignal: 'SIGKILL',
  });
  const reports: Report[] = [];
  node.on('message', (report: Report) => {
    if (reports.push(report) === killAt) node.kill('SIGKILL');
  });
  const [code, signal] = await once(node, 'close');
  assert.equal(signal ?? code, killAt === undefined ? 0 : 'SIGKILL');
  return reports;
}

async function check(file: string, folder: string, expected: unknown): Promise<void> {
  const { title, ballots } = readElection(file);
  const before = await runNode(file, folder, Math.ceil(ballots.length / 2));
  const after = await runNode(file, folder);
  const exported = after.pop();
  assert(typeof exported === 'object', 'The node has exported no round.');
  assert(after.length > 0, 'The kill came after the last answer.');

  const { answers, decisions } = verifyRound(exported.file, { mesh: exported.meshId });
  const cast = answers.map((answer) => (answer.state === 'answered' ? answer.value : answer));
  assert.deepEqual(cast, ballots);
  const winners = Object.fromEntries(decisions.map(({ rule, outcome }) => [rule, (outcome as RuleOutcome).winners]));
  assert.deepEqual(winners, expected);
  console.log(`${title}: ${ballots.length} voters; ${before.length} asked before the kill, ${after.length} after`);
  for (const { rule, outcome } of decisions) console.log(`  ${rule.padEnd(9)} ${outcome.reason}`);
}

const [folder] = process.argv.slice(2);
const all = folder === undefined ? [] : readdirSync(folder).map((name) => resolve(folder, name));
const files = all.filter((file) => /\.[st]o[ci]$/.test(file)).sort();
if (files.length === 0) {
  console.error("Name a folder of PrefLib elections, such as 'datasets/00002 - debian' in PrefLib/PrefLib-Data.");
  process.exit(2);
}

const python = process.env.PYTHON ?? 'python3';
const expected: unknown[] = JSON.parse(
  execFileSync(python, [join(programs, 'expected.py'), ...files], { encoding: 'utf8' }),
);
const scratch = mkdtempSync(join(tmpdir(), 'quorate-elections-'));
try {
  for (const [index, file] of files.entries()) await check(file, join(scratch, `${index}`), expected[index]);
} finally {
  rmSync(scratch, { recursive: true });
}
console.log(`In all ${files.length} elections, each rule gives the winners of pref_voting.`);

/** A script that was written for the last release gets the same exit codes today, and every field of `--json` that it got. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished, test } from 'vitest';
import { cli } from '../programs.ts';
import { lastRelease, releasedPackage } from './releases.ts';

const application = `export default async (mesh) => {
  await mesh.registry.register('judge', () => 'fine', { capabilities: ['judging'] });
  await mesh.registry.register('slow', () => 'fine', { capabilities: [] });
  mesh.coordination.voter('judge', () => ({ accept: true }));
  mesh.variables.float('heat', { min: 0, max: 9, default: 1 });
  mesh.infrastructure.circuitBreaker({ id: 'fuse', agent: 'slow' });
  mesh.infrastructure.rateLimiter({ id: 'rate', requestsPerSecond: 5 });
  mesh.infrastructure.monitor({ id: 'calls', metric: 'callLatency', aggregation: 'count' });
  await mesh.coordination.lock('held');
}`;

/** SELF stands for the id of the node. */
const script = [
  ...['status', 'members', 'members --why SELF', 'validators', 'keygen --data-dir key', 'keygen --network'],
  ...['agents', 'call judge 1', 'call --where capabilities=judging -- 1'],
  ...['lock held --no-wait -- true', 'barrier gate --participants 1', 'barrier gate --participants 1 --status'],
  ...['propose go --id p --participants judge --certificate p.json', 'proposals p', 'proposals unknown'],
  ...['verify p.json --validators SELF', 'auction open gpu --id a --mechanism dutch --start 9 --step 1 --every 600000'],
  ...['auction list', 'auction show a', 'auction bid a 9 --as judge', 'auction result a'],
  ...['variables set heat 2', 'variables list', 'variables get heat', 'variables explain heat'],
  ...['variables coordinate heat 3', 'variables withdraw heat', 'breakers', 'breakers trip fuse'],
  ...['breakers reset fuse', 'limits', 'monitors'],
  ...['agents capabilities=none', 'call nobody 1', 'lock show held', 'lock list', 'claims', 'counter c'],
  ...['workflows', 'map set m k 1', 'map get m k', 'map list m --after a', 'tasks add q 1', 'tasks', 'storage'],
  ...['schedules', 'streams', 'agents saved', 'tasks add later 1 --key k', 'tasks get later k', 'tasks pause later'],
  ...['tasks groups later', 'tasks resume later', 'tasks cancel later k', 'tasks delete later k'],
  ...['access grant ada {"agents":["judge"]}', 'access revoke ada', 'access rotate-signing-key', 'keygen --encryption'],
  ...['workflows list --agent judge', 'access ban eve', 'access banned', 'access unban eve', 'access usage'],
  ...['access export eve', 'agents search capabilities=judging', 'homes list', 'homes unset till', 'channels list'],
  ...['channels discard till/a', 'links list', 'rounds list', 'streams subscriptions', 'workflows delete --ended'],
  ...['call --where capabilities=judging --all -- 1', 'agents pause id=till/a', 'agents paused'],
  ...['agents unpause id=till/a', 'counters delete c', 'workflows list --owed', 'log'],
];

/** Returns the path of each field, with the type of its value. */
function fieldsOf(value: unknown, path = ''): string[] {
  if (value === null) return [];
  if (typeof value !== 'object') return [`${path}: ${typeof value}`];
  return Object.entries(value).flatMap(([key, part]) =>
    fieldsOf(part, `${path}.${Array.isArray(value) || key.startsWith('12D3') ? '*' : key}`),
  );
}

/** These depend on the moment, or count kinds of events. */
const isPassing = (field: string): boolean =>
  /^\.(refused|lastRefused|traffic|feeds|calls\.mailboxes|health\.findings)\./.test(field);

/** Starts a node of `program`, runs the lines against it, and returns one fact for each exit code and field. */
async function factsOf(program: string, lines: readonly string[]): Promise<string[]> {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-'));
  const options = { cwd, env: { ...process.env, QUORATE_RUNTIME_DIR: join(cwd, 'run') } };
  writeFileSync(join(cwd, 'app.mjs'), application);
  const up = 'up --data-dir data --validators self --load ./app.mjs --json'.split(' ');
  const node = spawn(process.execPath, [program, ...up], { ...options, stdio: ['ignore', 'pipe', 'inherit'] });
  const ended = once(node, 'close');
  onTestFinished(async () => {
    node.kill('SIGKILL');
    await ended;
    rmSync(cwd, { recursive: true, force: true });
  });
  let ready: { readonly event: string; readonly node: string } | undefined;
  for await (const line of createInterface(node.stdout)) {
    ready = JSON.parse(line);
    if (ready?.event === 'ready') break;
  }
  node.stdout.resume();
  expect(ready?.event).toBe('ready');
  const facts = lines.flatMap((line) => {
    const words = line
      .replace('SELF', ready?.node ?? '')
      .replace(/ -- |$/, ' --json$&')
      .split(' ');
    const { status, stdout } = spawnSync(process.execPath, [program, ...words], { ...options, encoding: 'utf8' });
    const fields = stdout.split('\n').flatMap((json) => (json === '' ? [] : fieldsOf(JSON.parse(json))));
    return [`exit ${status}`, ...fields.filter((field) => !isPassing(field))].map((fact) => `${line}: ${fact}`);
  });
  return [...new Set([...fieldsOf(ready).map((field) => `up: ${field}`), ...facts])];
}

/** A release never changes, so it runs only when its record lacks a line of the script. */
async function recordedFacts(): Promise<string[]> {
  const file = join(import.meta.dirname, 'surface', `${lastRelease}.commands.txt`);
  const recorded = existsSync(file) ? readFileSync(file, 'utf8') : '';
  if (script.every((line) => recorded.includes(`\n${line}: exit`))) return recorded.trimEnd().split(/\r?\n/);
  const facts = await factsOf(join(await releasedPackage(lastRelease), 'dist/cli/main.js'), script);
  writeFileSync(file, `${facts.join('\n')}\n`);
  return facts;
}

test('of the last release', { timeout: 1_200_000 }, async () => {
  const released = await recordedFacts();
  const today = new Set(await factsOf(cli, script));
  expect(released.filter((fact) => fact.endsWith('exit 2'))).toEqual([]);
  expect(released.filter((fact) => !today.has(fact))).toEqual([]);
});

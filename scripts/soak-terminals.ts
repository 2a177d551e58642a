/**
 * `npm run soak -- terminals --rounds 50`: runs `quorate up` in two and in five terminals: all at once, in sequence, or
 * at random times. Takes a lock through each node, and increments a counter from a program. Then all nodes are killed
 * with SIGKILL, or leave one by one while the rest take the lock. The next round runs the same commands, and must find
 * the state of the previous one: increasing tokens, the map, the counter and the name.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { QuorateProcess } from '../test/process/quorate-process.ts';

const { values } = parseArgs({ options: { rounds: { type: 'string', default: '50' } } });
const rounds = Number(values.rounds);
if (!Number.isSafeInteger(rounds) || rounds < 1) {
  console.error(`--rounds must be a positive integer, not '${values.rounds}'.`);
  process.exit(2);
}

const folder = mkdtempSync(join(tmpdir(), 'quorate-terminals-'));
const env = { QUORATE_STATE_DIR: join(folder, 'state') };
const type = (...words: string[]): QuorateProcess => new QuorateProcess(words, join(folder, 'run'), env);

/** A typical user program. It prints the state that it found and the state that it left. */
const program = join(folder, 'program.ts');
writeFileSync(
  program,
  `import { createMesh } from ${JSON.stringify(join(import.meta.dirname, '../src/index.ts'))};
const mesh = await createMesh({ mode: 'cluster' });
const { coordination, registry } = mesh;
const rounds = coordination.map<number>('rounds');
const before = (await rounds.get('last'))?.value ?? 0;
await rounds.set('last', before + 1);
await registry.register('accountant', () => before, { capabilities: ['accounts'] }, { consistency: 'strong' });
console.log(JSON.stringify([before, await coordination.counter('rounds').add(1)]));
await mesh.stop();
`,
);

let lastToken = 0;
async function lock(node: QuorateProcess): Promise<number> {
  const print = ['--', process.execPath, '-p', 'process.env.QUORATE_TOKEN'];
  const { code, out, err } = await type('lock', 'deploy', '--timeout', '60000', '--node', `${node.pid}`, ...print)
    .ended;
  assert.equal(err, '');
  assert.equal(code, 0);
  return Number(out);
}

const orders = ['at once', 'one after the other', 'at odd moments'] as const;
async function play(round: number): Promise<string> {
  const count = round % 2 === 0 ? 5 : 2;
  const order = orders[round % orders.length] as (typeof orders)[number];
  const leave = round % 5 === 4;
  const began = performance.now();
  const nodes: QuorateProcess[] = [];
  try {
    for (let i = 0; i < count; i++) {
      const node = type('up', '--json');
      nodes.push(node);
      if (order === 'one after the other') await node.json({ event: 'ready' });
      if (order === 'at odd moments') await pause(((round * 7 + i * 13) % 10) * 40);
    }
    await Promise.all(nodes.map((node) => node.json({ event: 'ready' })));
    const upMs = performance.now() - began;
    const tokens = await Promise.all(nodes.map(lock));
    assert.equal(new Set(tokens).size, count, `two holders have one token: ${tokens}`);
    assert.ok(Math.min(...tokens) > lastToken, `token ${Math.min(...tokens)} after ${lastToken}`);
    lastToken = Math.max(...tokens);
    const ran = new QuorateProcess([], join(folder, 'run'), env, program);
    const { out, err } = await ran.ended;
    assert.equal(err, '');
    assert.deepEqual(JSON.parse(out), [round, round + 1]);
    while (leave && nodes.length > 1) {
      const gone = nodes.shift() as QuorateProcess;
      gone.kill('SIGINT');
      assert.equal((await gone.ended).err, '');
      const token = await lock(nodes[0] as QuorateProcess);
      assert.ok(token > lastToken, `token ${token} after ${lastToken}`);
      lastToken = token;
    }
    return `${count} terminals, ${order}: up after ${(upMs / 1000).toFixed(1)} s; ${leave ? 'left one after the other' : 'killed'}`;
  } finally {
    for (const node of nodes) node.kill('SIGKILL');
    await Promise.all(nodes.map((node) => node.ended));
  }
}

for (let round = 0; round < rounds; round++) console.log(`${round + 1}. ${await play(round)}`);
rmSync(folder, { recursive: true, force: true }); // The folder is kept if a round failed.
console.log(`${rounds} rounds without a failure; the last token was ${lastToken}.`);

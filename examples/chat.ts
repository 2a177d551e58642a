// A chat whose answer survives `kill -9`. This does unattended what you can do in a browser: see chat/README.md.
import assert from 'node:assert/strict';
import { createMesh } from 'quorate';
import type { Chat } from './chat/agent.ts';
import { startHosts } from './chat/hosts.ts';

await using hosts = await startHosts();
await using mesh = await createMesh({ mode: 'cluster', discover: false, ...hosts.options() });

const key = crypto.randomUUID();
const chat = mesh.agents.get<Chat>('chat', key);
const turn = { id: 'first', question: 'Who keeps the light?' };
console.log(`> ${turn.question}`);
const run = await chat.ask.start(turn);

let words: string[] = [];
let restarts = 0;
for await (const entry of mesh.streams.get<string>(`chat/${key}/${turn.id}`).read()) {
  if (entry.type === 'restart') {
    console.log('[Another process begins again.]');
    words = [];
    restarts += 1;
  } else if (entry.type === 'item') {
    process.stdout.write(entry.value);
    words.push(entry.value);
    if (restarts === 0 && words.length === 8) killAnswering();
  }
}

function killAnswering(): void {
  const node = mesh.registry.lookup(`chat/${key}`)?.node;
  const host = mesh.registry.query({ capabilities: 'kill' }).find((each) => each.node === node);
  assert.ok(host);
  const pid = Number(host.id.replace('process-', ''));
  console.log(`\n[kill -9 ${pid}]`);
  process.kill(pid, 'SIGKILL');
}

await run.result();
assert.deepEqual(await chat.history(), [{ ...turn, answer: words.join('') }]);
assert.ok(restarts > 0);
console.log('\n[The history has the question once, and the whole answer.]');

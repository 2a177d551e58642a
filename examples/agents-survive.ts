// Agents that survive `kill -9`. Three processes can host readers. The one that runs Ada is killed, and Ada continues
// reading in another process.
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { type AgentContext, createMesh } from 'quorate';

/** Reads a book page by page. Only the page number is saved. */
class Reader {
  readonly #context: AgentContext<number>;
  #page: number;

  constructor(context: AgentContext<number>) {
    this.#context = context;
    this.#page = context.state ?? 0;
  }

  async read(): Promise<{ page: number; pid: number }> {
    this.#page += 1;
    await this.#context.save(this.#page);
    return { page: this.#page, pid: process.pid };
  }
}

const isHost = process.send !== undefined;
await using mesh = await createMesh({ mode: 'cluster', mesh: 'example-survive' });

if (isHost) {
  mesh.agents.define('reader', (context: AgentContext<number>) => new Reader(context));
  if (process.connected) await once(process, 'disconnect');
} else {
  const hosts = [1, 2, 3].map(() => fork(import.meta.filename));
  const ada = await mesh.agents.start<Reader>('reader', { id: 'ada' });
  await ada.read();
  const before = await ada.read();
  const node = mesh.registry.lookup('ada')?.node;
  console.log(`Ada has read page ${before.page} in process ${before.pid}, which is killed now`);
  hosts.find(({ pid }) => pid === before.pid)?.kill('SIGKILL');
  for await (const { type, record } of mesh.registry.watch({ id: 'ada' })) {
    if (type !== 'down' && record.node !== node) break;
  }
  const after = await ada.read();
  console.log(`Ada has read page ${after.page} in process ${after.pid}`);
  assert.equal(after.page, 3);
  assert.notEqual(after.pid, before.pid);
  for (const host of hosts) if (host.connected) host.disconnect();
}

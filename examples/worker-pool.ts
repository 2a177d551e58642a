// A worker pool of four processes. After every 20 tasks, a random worker is killed and replaced. All tasks finish, and
// the ledger records each exactly once.
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { setTimeout as pause } from 'node:timers/promises';
import { createMesh, TokenGuard } from 'quorate';

const isWorker = process.send !== undefined;
const over = new AbortController();
process.once('disconnect', () => over.abort()); // The parent process has exited.
if (isWorker && !process.connected) over.abort(); // It did so while this file was loading.
await using mesh = await createMesh({ mode: 'cluster', mesh: 'example-pool' });
const orders = mesh.coordination.tasks<{ amount: number }>('orders');

/** The store that tasks write to. It keeps the highest token of each order, and refuses late workers. */
class Ledger {
  readonly rows = new Map<string, { readonly guard: TokenGuard; amount: number }>();

  book({ order, amount, token }: { order: string; amount: number; token: number }): void {
    const row = this.rows.get(order) ?? { guard: new TokenGuard(), amount };
    row.guard.check(token);
    this.rows.set(order, { ...row, amount });
  }
}

if (isWorker) {
  const ledger = mesh.ref<Ledger>('ledger');
  await orders.work(
    async ({ key, input, token }) => {
      await pause(50);
      await ledger.book({ order: key, amount: input.amount, token });
    },
    { concurrency: 2, leaseMs: 1_000, signal: over.signal },
  );
} else {
  const ledger = new Ledger();
  await mesh.registry.register('ledger', ledger, { capabilities: [] });
  const keys = await orders.add(Array.from({ length: 100 }, (_, amount) => ({ input: { amount } })));

  const start = () => fork(import.meta.filename);
  const workers = [start(), start(), start(), start()];
  let open = keys.length;
  const finished = keys.map(async (key) => {
    await orders.result(key); // Throws if the task failed permanently.
    open -= 1;
    if (open > 0 && open % 20 === 0) workers.splice(Math.floor(Math.random() * 4), 1, start())[0]?.kill('SIGKILL');
  });
  await Promise.all(finished);

  const sum = [...ledger.rows.values()].reduce((total, { amount }) => total + amount, 0);
  console.log(`${ledger.rows.size} orders are booked, ${sum} in all; four workers were killed`);
  assert.equal(ledger.rows.size, 100);
  assert.equal(sum, 4_950);
  for (const worker of workers) if (worker.connected) worker.disconnect();
}

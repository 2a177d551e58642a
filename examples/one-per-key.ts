// One agent per customer, across five processes. An account starts with its first call, whichever process makes it,
// and it never runs twice.
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createMesh, defineAgent } from 'quorate';

const account = defineAgent({
  name: 'account',
  state: { balance: 0 },
  actions: {
    deposit({ state }, amount: number) {
      state.balance += amount;
    },
  },
  queries: { statement: ({ state }) => ({ balance: state.balance, pid: process.pid }) },
});

await using mesh = await createMesh({ mode: 'cluster', mesh: 'example-accounts' });
const accounts = mesh.agents.host(account);
const customers = ['acme', 'globex', 'hooli', 'initech', 'stark', 'umbrella'];

// Each process has a teller, which deposits 10 for every customer.
const teller = () => async () => void (await Promise.all(customers.map((name) => accounts.get(name).deposit(10))));
mesh.agents.define('teller', teller, { onEveryNode: true });

if (process.send !== undefined) {
  if (process.connected) await once(process, 'disconnect');
} else {
  await mesh.agents.deleteAll('account'); // Those of an earlier run are still on disk.
  const others = [2, 3, 4, 5].map(() => fork(import.meta.filename));
  const tellers = new Set<string>();
  for await (const { record } of mesh.registry.watch({ kind: 'teller' })) if (tellers.add(record.id).size === 5) break;
  for await (const answer of mesh.callAll({ kind: 'teller' }, null)) assert.ok(answer.ok);
  for (const customer of customers) {
    const { balance, pid } = await accounts.get(customer).statement();
    console.log(`${customer} has ${balance}, kept by process ${pid}`);
    assert.equal(balance, 50);
  }
  for (const other of others) other.disconnect();
}

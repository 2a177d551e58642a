/** The application of the benchmark `operate`, and its history. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { importData } from '../../src/admin.ts';
import { createMesh, defineAgent, type Mesh } from '../../src/index.ts';
import { perSecond } from '../harness.ts';

interface History {
  readonly runs: number;
  readonly failed: number;
  readonly agents: number;
}

export const payment = defineAgent({
  name: 'payment',
  // Shared commits make a million runs in minutes.
  eager: true,
  idleMs: 3_600_000,
  state: { charges: 0 },
  actions: {
    charge({ state }, failingOrder: number | undefined): void {
      if (failingOrder !== undefined) throw new Error(`503 from the provider for order ${failingOrder}`);
      state.charges += 1;
    },
    async book({ state, flow }): Promise<void> {
      state.charges += await flow.step('book', () => 1);
    },
  },
});

const order = defineAgent({
  name: 'order',
  state: { cents: 0, note: '' },
  actions: { total: ({ state }) => state.cents },
});

export const tenthOfOrders = 'order/0-';

export async function openStore(folder: string): Promise<Mesh> {
  const mesh = await createMesh({
    mode: 'cluster',
    discover: false,
    listen: ['/ip4/127.0.0.1/tcp/0'],
    dataDir: join(folder, 'node'),
    coordination: { validators: ['self'] },
    release: 'v1',
    logLevel: 'error',
  });
  mesh.agents.host(order);
  await mesh.agents.host(payment).get('0').book();
  return mesh;
}

function* orderLines(count: number): Generator<object, void> {
  for (let n = 0; n < count; n++) {
    const lists = [{ name: 'events', items: ['placed', 'paid', 'shipped'] }];
    yield {
      type: 'agent',
      id: `order/${n % 10}-${n}`,
      kind: 'order',
      state: { cents: n, note: 'x'.repeat(200) },
      lists,
    };
  }
}

/** Makes the history, unless the folder has it. The failures lie evenly among the other runs. */
export async function fill(folder: string, { runs, failed, agents }: History): Promise<void> {
  const mark = join(folder, 'history.json');
  const wanted = JSON.stringify({ runs, failed, agents });
  if (existsSync(join(folder, 'node'))) {
    assert(existsSync(mark) && readFileSync(mark, 'utf8') === wanted, `${folder} has another history. Delete it.`);
    return;
  }
  await using mesh = await openStore(folder);
  console.error(`importing ${agents} agents`);
  const { created, problems } = await importData(mesh, orderLines(agents));
  assert.deepEqual([created, problems], [agents, []]);
  await perSecond(0, runs, 240, (n) => {
    if (n % 100_000 === 0) console.error(`${n} of ${runs} runs`);
    const agent = mesh.agents.get(payment, `${n % 7}`);
    return n % (runs / failed) === 0 ? assert.rejects(agent.charge(n), /503/) : agent.charge(undefined);
  });
  writeFileSync(mark, wanted);
}

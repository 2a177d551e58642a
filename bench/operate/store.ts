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

/** Makes a history, unless the folder has it. */
async function once(folder: string, history: object, make: (mesh: Mesh) => Promise<void>): Promise<void> {
  const mark = join(folder, 'history.json');
  const wanted = JSON.stringify(history);
  if (existsSync(join(folder, 'node'))) {
    assert(existsSync(mark) && readFileSync(mark, 'utf8') === wanted, `${folder} has another history. Delete it.`);
    return;
  }
  await using mesh = await openStore(folder);
  await make(mesh);
  writeFileSync(mark, wanted);
}

/** The failures lie evenly among the other runs. */
export const fill = (folder: string, { runs, failed, agents }: History): Promise<void> =>
  once(folder, { runs, failed, agents }, async (mesh) => {
    console.error(`importing ${agents} agents`);
    const { created, problems } = await importData(mesh, orderLines(agents));
    assert.deepEqual([created, problems], [agents, []]);
    await perSecond(0, runs, 240, (n) => {
      if (n % 100_000 === 0) console.error(`${n} of ${runs} runs`);
      const agent = mesh.agents.get(payment, `${n % 7}`);
      return n % (runs / failed) === 0 ? assert.rejects(agent.charge(n), /503/) : agent.charge(undefined);
    });
  });

/** The failed tasks lie evenly among a backlog. Their priority lets a worker take only them. */
export const fillTasks = (folder: string, { tasks, failed }: { tasks: number; failed: number }): Promise<void> =>
  once(folder, { tasks, failed }, async (mesh) => {
    const mail = mesh.coordination.tasks<{ tenant: string; order: number }>('mail');
    const taskOf = (order: number) => ({
      input: { tenant: `tenant-${order % 50}`, order },
      attempts: 1,
      priority: Number(order % (tasks / failed) === 0),
    });
    for (let n = 0; n < tasks; n += 1_000) {
      if (n % 100_000 === 0) console.error(`${n} of ${tasks} tasks`);
      await mail.add(Array.from({ length: Math.min(1_000, tasks - n) }, (_, at) => taskOf(n + at)));
    }
    await perSecond(0, failed, 50, async () => {
      const task = await mail.take();
      await task?.fail(new Error(`503 from the provider for order ${task.input.order}`));
    });
  });

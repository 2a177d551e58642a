/** What an office and its till leave in their outboxes, which releases up to 0.6.0 have, and what becomes of that. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type * as Quorate from '../../src/index.ts';

interface Node {
  readonly mesh: Quorate.Mesh;
  readonly quorate: typeof Quorate;
}

interface Outbox {
  cast(agent: string, message: unknown, options?: { method?: string; keepMs?: number }): Promise<{ key: string }>;
  addTask(queue: string, task: Quorate.NewTask): Promise<unknown>;
  finishTask(queue: string, task: Taken, result: unknown): Promise<unknown>;
}
type Taken = Pick<Quorate.Task, 'key' | 'token'>;

export const outboxOf = (mesh: Quorate.Mesh): Outbox => Reflect.get(mesh, 'outbox');

const patient = { timeoutMs: 60_000 };
const photo = 'photo '.repeat(20_000);
const held = Promise.withResolvers<void>();

async function until(isSo: () => unknown): Promise<void> {
  while (!(await isSo())) await pause(20);
}

const takingsOf = ({ quorate }: Node) =>
  quorate.defineAgent({
    name: 'takings',
    state: { sum: 0 },
    actions: { add: ({ state }, cents: number) => (state.sum += cents) },
  });

/** All that the desk has ever heard is in the root, so that a repeat shows after a restart. */
const heardAt = async ({ coordination }: Quorate.Mesh): Promise<string[]> =>
  (await coordination.map<string[]>('desk').get('heard', patient))?.value ?? [];

export const outboxSteps = {
  async openDesk(node: Node, isHeld: boolean) {
    const { mesh } = node;
    mesh.agents.host(takingsOf(node));
    await mesh.registry.register('desk', async (message: string) => {
      await mesh.coordination.map('desk').set('heard', [...(await heardAt(mesh)), message], patient);
      if (isHeld) await held.promise;
    });
  },
  async prepareOffice({ mesh }: Node) {
    await mesh.coordination.tasks('count').add({ key: 'shelf', input: 1 });
    await outboxOf(mesh).cast('auditor', 'report');
  },
  async sendUnanswered({ mesh }: Node): Promise<Taken> {
    const task = await mesh.coordination.tasks('count').take({ leaseMs: 3_600_000, ...patient });
    assert.ok(task);
    await outboxOf(mesh).cast('desk', 'unanswered');
    await until(async () => (await heardAt(mesh)).length > 0);
    return { key: task.key, token: task.token };
  },
  async answerAtDesk({ mesh }: Node) {
    held.resolve();
    // The next call runs once the first has ended.
    await mesh.call('desk', 'later');
  },
  async keepOffline({ mesh }: Node, taken: Taken) {
    const outbox = outboxOf(mesh);
    await outbox.cast('desk', 'first', { keepMs: 3_600_000 });
    await outbox.cast('desk', photo);
    await outbox.cast('takings/all', 250, { method: 'add' });
    await outbox.addTask('orders', { input: 'tea' });
    await outbox.finishTask('count', taken, 12);
  },
  /** Resolves with what health says of the outbox, once that is `isWaiting`. */
  async outboxFinding({ mesh }: Node, isWaiting: boolean) {
    const found = () => mesh.health().findings.find(({ check }) => check === 'outbox')?.found;
    await until(() => (found() !== undefined) === isWaiting);
    return found();
  },
  async checkDelivered(node: Node) {
    const { mesh } = node;
    assert.deepEqual(await heardAt(mesh), ['unanswered', 'later', 'first', photo]);
    assert.equal(await mesh.agents.get(takingsOf(node), 'all').add(0), 250);
    const orders = await Array.fromAsync(mesh.coordination.tasks('orders').list());
    assert.deepEqual(
      orders.map(({ input }) => input),
      ['tea'],
    );
    assert.equal(await mesh.coordination.tasks('count').result('shelf', patient), 12);
  },
  async audit({ mesh }: Node) {
    const { promise, resolve } = Promise.withResolvers<unknown>();
    await mesh.registry.register('auditor', (message) => resolve(message));
    return promise;
  },
  /** Nothing asks for this record, so only a node that holds all feeds gets it. */
  seesAuditor: ({ mesh }: Node) => until(() => mesh.registry.query({ id: 'auditor' }).length > 0),
};

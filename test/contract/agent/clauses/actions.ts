/** Actions, queries and cancellation. */
import assert from 'node:assert/strict';
import type { Move } from '../member.ts';
import type { Clauses } from '../scene.ts';

export const actions: Clauses = {
  async 'An action commits its state and lists when it returns, and not if it throws'({ ada, interlude }) {
    await ada.act(['add', 1]);
    const failing = await ada.start(['add', 2], ['fail', 'declined']);
    await failing.ends('failed');
    await interlude(ada);
    assert.deepEqual(await ada.read(), { total: 1, added: [1], alarms: [] });
  },

  async 'Actions run one at a time and in order, while a query answers from the last commit'({ ada, interlude }) {
    const first = await ada.start(['add', 1], ['approve']);
    await ada.start(['add', 2]);
    const last = await ada.start(['add', 3], ['total']);
    await first.waitsFor('approval');
    await last.waitsFor('queued');
    await interlude(ada);
    assert.equal(await ada.total(), 0);
    await first.approve();
    assert.deepEqual(await last.result(), [6]);
    assert.deepEqual((await ada.read()).added, [1, 2, 3]);
  },

  async 'A queued action reads when it began, and so does its replay'({ ada, interlude }) {
    const first = await ada.start(['wait'], ['sleep', 100], ['now']);
    const queued = await ada.start(['now'], ['beganAt'], ['wait'], ['beganAt']);
    await first.go();
    const [freedAt] = (await first.result()) as [number];
    await queued.waitsFor('event');
    const history = await queued.ask((handle) => handle.history());
    const waitedAt = history.find(({ what }) => what === 'waits')?.at ?? 0;
    await interlude(ada);
    await queued.go();
    const [queuedAt, beganAt, again] = (await queued.result()) as [number, number, number];
    assert(
      queuedAt < freedAt && freedAt <= beganAt && beganAt <= waitedAt,
      `${[queuedAt, freedAt, beganAt, waitedAt]}`,
    );
    assert.equal(again, beganAt);
  },

  async 'A finished step keeps its result'({ ada, interlude }) {
    const run = await ada.start(['draw'], ['sleep', 100], ['wait']);
    await run.waitsFor('event');
    const [drawn] = await run.ask((handle) => handle.steps());
    await interlude(ada);
    await run.go();
    assert.deepEqual(await run.result(), [drawn?.result]);
  },

  async 'The same idempotency key returns the same call'({ stage, ada, interlude }) {
    const pay = (): Promise<unknown> =>
      stage.ask((mesh) => ada.on(mesh).act([['add', 5], ['total']], { idempotencyKey: 'order' }));
    assert.deepEqual(await pay(), [5]);
    await interlude(ada);
    assert.deepEqual(await pay(), [5]);
    assert.equal(await ada.total(), 5);
  },

  async 'Actions that are called together each take effect once, with their own outcome'({ stage, ada, interlude }) {
    const call = (idempotencyKey: string, last: Move): Promise<unknown> =>
      stage.ask(async (mesh) => {
        const calling = ada.on(mesh).act([['add', 1], last], { idempotencyKey });
        return calling.catch((error: Error) =>
          error.message.includes('declined') ? 'declined' : Promise.reject(error),
        );
      });
    const callAll = (): Promise<unknown[]> =>
      Promise.all([call('a', ['total']), call('b', ['fail', 'declined']), call('c', ['total'])]);
    await call('first', ['total']);
    const outcomes = await callAll();
    assert.deepEqual(outcomes.flat().sort(), [2, 3, 'declined']);
    await interlude(ada);
    assert.deepEqual(await callAll(), outcomes);
    assert.deepEqual(await ada.read(), { total: 3, added: [1, 1, 1], alarms: [] });
  },

  async 'A call that wakes its agent begins from the last commit'({ stage, ada, bo, interlude }) {
    await Promise.all([ada.act(['add', 1]), bo.act(['add', 2])]);
    await interlude(ada, bo);
    const totals = [ada, bo].map((agent) => stage.ask((mesh) => agent.on(mesh).act([['total']])));
    assert.deepEqual(await Promise.all(totals), [[1], [2]]);
  },

  async 'A call of another agent in a step takes effect once'({ ada, bo, interlude }) {
    const busy = await bo.start(['wait']);
    const run = await ada.start(['call', bo.id, [['add', 1], ['total']]]);
    await busy.waitsFor('event');
    await interlude();
    await busy.go();
    assert.deepEqual(await run.result(), [[1]]);
    assert.equal(await bo.total(), 1);
  },

  async 'A watcher sees what the agent publishes'({ stage, ada, interlude }) {
    await ada.act(['add', 4], ['join', 'private']);
    await interlude(ada);
    const first = await stage.ask(async (mesh) => {
      for await (const view of mesh.agents.watch(ada.id)) return view;
      return undefined;
    });
    assert.deepEqual(first, { total: 4 });
  },

  async 'A cancelled action undoes its steps, commits nothing, and lets the next one run'({ ada, interlude }) {
    const run = await ada.start(['add', 1], ['draw'], ['wait']);
    const queued = await ada.start(['add', 2]);
    const next = await ada.start(['add', 4], ['total']);
    await run.waitsFor('event');
    await interlude(ada);
    await queued.cancel();
    await run.cancel();
    assert.deepEqual(await next.result(), [4]);
    const [drawn] = await run.ask((handle) => handle.steps());
    assert.equal(drawn?.state, 'undone');
  },
};

/** Long runs and large results: what a node reads, what it keeps in memory, and that its lease lasts. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it, vi } from 'vitest';
import { createMesh } from '../../../src/control/create-mesh.ts';
import { createJournal } from '../../../src/features/journal.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import { MeshWorkflows } from '../../../src/work/workflows/mesh-workflows.ts';
import type { WorkflowRun } from '../../../src/work/workflows/workflows.ts';
import { SharedOrder, settle, type TestStore } from '../../protocols/store/local-store.ts';
import { outcomeOf, until } from './waiting.ts';

const numbers = (count: number): number[] => [...Array(count).keys()];
const textOf = (step: number, bytes: number): string => `${step} `.padEnd(bytes, 'x');

/** Counts the bytes of journals and values that a node receives. */
function metered(store: TestStore): { bytes: number } {
  const read = { bytes: 0 };
  const [query, load] = [store.ordering.query, store.client.load.bind(store.client)];
  store.ordering.query = async (...given) => {
    const answer = await query(...given);
    read.bytes += answer.length;
    return answer;
  };
  store.client.load = async (stored, options) => {
    const loaded = await load(stored, options);
    if (loaded !== stored) read.bytes += loaded.length;
    return loaded;
  };
  return read;
}

async function untilItWaits(shared: SharedOrder, run: WorkflowRun<unknown>): Promise<void> {
  const waiting = async (): Promise<void> => {
    for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) return;
  };
  expect(await outcomeOf(shared, waiting())).toBeUndefined();
}

it.each([
  [300, 20_000],
  [30, 200_000],
])(
  'a replay of %i results of %i bytes reads each once, when it gets there, and undoes with each',
  async (steps, size) => {
    const shared = new SharedOrder([createJournal()]);
    const store = shared.node();
    const read = metered(store);
    const [first, next] = [new MeshWorkflows(shared.node()), new MeshWorkflows(store)];
    const ahead: number[] = [];
    const undone: boolean[] = [];
    const work = vi.fn((step: number) => textOf(step, size));
    const code = async (flow: Flow): Promise<void> => {
      for (const step of numbers(steps)) {
        const undo = (text: string) => undone.push(text === textOf(step, size));
        expect(await flow.step('page', () => work(step), { undo })).toBe(textOf(step, size));
        ahead.push(read.bytes - (step + 1) * size);
      }
      await flow.event('never');
    };
    const run = await first.define('work', code).start();
    await untilItWaits(shared, run);
    await first.stop();
    next.define('work', code);
    await until(shared, () => ahead.length === 2 * steps);
    expect(Math.max(...ahead.slice(steps))).toBeLessThan(1_300_000);
    expect(work).toHaveBeenCalledTimes(steps);
    await next.get(run.id).cancel();
    expect(await outcomeOf(shared, next.get(run.id).result())).toMatchObject({ data: { state: 'cancelled' } });
    expect(undone).toEqual(Array(steps).fill(true));
    await next.stop();
  },
);

it('an execution keeps no result that the code has let go', async () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const shared = new SharedOrder([createJournal()]);
  const store = shared.node();
  const seen: WeakRef<object>[] = [];
  const submit = store.client.submit.bind(store.client);
  store.client.submit = (command, options) => {
    const [{ value } = {}] = (command['entries'] ?? []) as { value?: Uint8Array }[];
    if (value !== undefined) seen.push(new WeakRef(value));
    return submit(command, options);
  };
  const workflows = new MeshWorkflows(store);
  const { start } = workflows.define('work', async (flow) => {
    for (const step of numbers(50)) seen.push(new WeakRef(await flow.step('page', () => [textOf(step, 5_000)])));
    await flow.event('never');
  });
  await untilItWaits(shared, await start());
  await settle();
  collect();
  expect(seen).toHaveLength(100);
  expect(seen.filter((one) => one.deref() !== undefined).length).toBeLessThan(5);
  await workflows.stop();
});

it('a history has the first 16 MiB of values, and the sizes of the others', { tags: ['large'] }, async () => {
  const shared = new SharedOrder([createJournal()]);
  const store = shared.node();
  const read = metered(store);
  const [owner, reader] = [new MeshWorkflows(shared.node()), new MeshWorkflows(store)];
  const { start } = owner.define('work', async (flow) => {
    for (const step of numbers(1_000)) await flow.step('page', () => textOf(step, step % 100 === 0 ? 1e6 : 30_000));
    await flow.event('never');
  });
  const run = await start();
  await untilItWaits(shared, run);
  const history = (await reader.get(run.id).history()).filter(({ what }) => what === 'done');
  expect(read.bytes).toBeLessThan(17 << 20);
  expect(history).toHaveLength(1_000);
  expect([history[0]?.value, history[1]?.value]).toEqual([textOf(0, 1e6), textOf(1, 30_000)]);
  expect([history[900], history[999]]).toMatchObject([{ omittedBytes: 1e6 + 5 }, { omittedBytes: 30_003 }]);
  await owner.stop();
});

it('a node keeps its runs while it takes a minute to store a result', async () => {
  const shared = new SharedOrder([createJournal()]);
  const store = shared.node();
  const upload = store.ordering.values.upload.bind(store.ordering.values);
  vi.spyOn(store.ordering.values, 'upload').mockImplementation(async (value, options) => {
    for (const _ of numbers(60)) {
      await new Promise<void>((resolve) => shared.clock.after(1_000, resolve));
      options.onProgress();
    }
    return upload(value, options);
  });
  const workflows = new MeshWorkflows(store);
  const { start } = workflows.define('work', async (flow) => (await flow.step('page', () => textOf(0, 1e5))).length);
  const run = await start();
  expect(await outcomeOf(shared, run.result())).toBe(1e5);
  expect((await run.history()).map(({ what }) => what)).toEqual(['started', 'taken', 'done', 'ended']);
  await workflows.stop();
});

it('a run that never waits for I/O lets timers fire', async () => {
  await using mesh = await createMesh();
  const { start } = mesh.workflows.define('work', async (flow) => {
    let hasFired = false;
    await flow.step('begin', () => void setTimeout(() => (hasFired = true)));
    for (const _ of numbers(2_100)) if (await flow.step('look', () => hasFired)) return true;
    return false;
  });
  expect(await (await start()).result()).toBe(true);
});

it('no signal has more than a few hundred listeners, however many steps wait', async () => {
  await using mesh = await createMesh();
  using added = vi.spyOn(AbortSignal.prototype, 'addEventListener');
  const { start } = mesh.workflows.define('work', async (flow) => {
    const results = await Promise.all(numbers(2_000).map((n) => flow.step('one', () => n)));
    return results.length;
  });
  expect(await (await start()).result()).toBe(2_000);
  const bySignal = Map.groupBy(added.mock.contexts, (signal) => signal);
  expect(Math.max(...bySignal.values().map(({ length }) => length))).toBeLessThan(400);
});

it('a node with many runs reads one page of them for each event', async () => {
  const shared = new SharedOrder([createJournal()]);
  const store = shared.node();
  const workflows = new MeshWorkflows(store);
  const { start } = workflows.define('work', (flow) => flow.event('go'));
  const runs = [];
  for (const _ of numbers(450)) runs.push(await start());
  await untilItWaits(shared, runs[449] as WorkflowRun);
  const query = vi.spyOn(store.client, 'query');
  await runs[120]?.signal('go', 'gone');
  expect(await runs[120]?.result()).toBe('gone');
  // One page from that run on, and one for new runs.
  expect(query.mock.calls.filter(([{ kind }]) => kind === 'journal.owned')).toHaveLength(2);
  await workflows.stop();
});

it('the ids that a process makes up ascend', async () => {
  await using mesh = await createMesh();
  const ids = (await Promise.all(numbers(20).map(() => mesh.workflows.start('work')))).map(({ id }) => id);
  expect(ids).toEqual([...new Set(ids)].sort());
  expect(ids[0]).toMatch(/^work-[\da-f]{12}$/);
});

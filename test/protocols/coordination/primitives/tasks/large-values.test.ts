/** Workers and readers with large values, slow transfers and a full store, with time under control. */
import { expect, it, vi } from 'vitest';
import { encodePayload } from '../../../../../src/base/encoding/codec.ts';
import { pause } from '../../../../../src/base/runtime/clock.ts';
import { OrderedTasks } from '../../../../../src/protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { TasksReducer } from '../../../../../src/protocols/coordination/primitives/tasks/reducer.ts';
import type { Task } from '../../../../../src/protocols/coordination/primitives/tasks/tasks.ts';
import { SharedOrder } from '../../../store/local-store.ts';

const large = (letter: string): string => letter.repeat(100_000);

function world() {
  const shared = new SharedOrder([new TasksReducer()]);
  const node = shared.node();
  /** Lets time pass until `promise` has settled. */
  const during = async <T>(promise: Promise<T>): Promise<T> => {
    let isOver = false;
    void Promise.allSettled([promise]).then(() => {
      isOver = true;
    });
    for (let waited = 0; !isOver; waited += 100) {
      if (waited > 600_000) throw new Error('It has not ended after ten minutes.');
      await shared.clock.advance(100);
      shared.tick();
    }
    return promise;
  };
  /** The next fetch takes five leases. */
  const slowFetch = (): void => {
    const loadValue = node.client.loadValue.bind(node.client);
    vi.spyOn(node.client, 'loadValue').mockImplementationOnce(async (bytes, options) => {
      await pause(shared.clock, 50_000, options?.signal);
      return loadValue(bytes, options);
    });
  };
  const setQuota = (bytes: number) => shared.apply(encodePayload({ kind: 'storage.quota', bytes }, 64), node.self);
  return { shared, node, during, slowFetch, setQuota, queue: new OrderedTasks(node).tasks<string, string>('q') };
}

it('a worker keeps its lease while it fetches its input and sends its result', async () => {
  const { shared, node, queue, during, slowFetch } = world();
  await queue.add({ key: 'a', input: large('i'), maxLosses: 1 });
  slowFetch();
  const task = (await during(queue.take())) as Task<string, string>;
  expect(task.input).toBe(large('i'));
  const repeat = node.client.repeat.bind(node.client);
  vi.spyOn(node.client, 'repeat').mockImplementationOnce(async (command, options) => {
    await pause(shared.clock, 50_000);
    return repeat(command, options);
  });
  await during(task.finish(large('r')));
  expect(shared.clock.now()).toBeGreaterThan(100_000);
  expect(await queue.result('a')).toBe(large('r'));
});

it('a worker whose task is cancelled while it fetches the input takes the next one', async () => {
  const { shared, queue, during, slowFetch } = world();
  await queue.add(['a', 'b'].map((key) => ({ key, input: large(key) })));
  slowFetch();
  const taking = queue.take({ timeoutMs: 30_000 });
  await shared.clock.advance(1_000);
  await queue.cancel('a');
  expect((await during(taking))?.key).toBe('b');
});

it('a worker that is stopped while it fetches the input gives the task back', async () => {
  const { shared, queue, during, slowFetch } = world();
  await queue.add({ key: 'a', input: large('a') });
  slowFetch();
  const stop = new AbortController();
  const working = queue.work(() => expect.unreachable(), { signal: stop.signal });
  await shared.clock.advance(1_000);
  stop.abort();
  await during(working);
  expect(await queue.get('a')).toMatchObject({ holder: undefined, failures: 0 });
});

it('an input that cannot be decoded fails its task, and stops neither the worker nor a list', async () => {
  const { node, queue, during } = world();
  const input = new Uint8Array(50_000).fill(0xfe);
  const task = { key: 'bad', input, priority: 0, after: [], notBefore: 0, attempts: 1, backoffMs: 0 };
  await node.client.submit({ kind: 'tasks.add', queue: 'q', tasks: [task] });
  await queue.add({ key: 'good', input: 'small' });
  expect((await during(queue.take()))?.key).toBe('good');
  expect(await Array.fromAsync(queue.list({ state: 'failed' }))).toMatchObject([{ key: 'bad', omittedBytes: 50_000 }]);
});

it('a list fetches one task at a time, and leaves out one that is deleted meanwhile', async () => {
  const { shared, node, queue } = world();
  await queue.add(['a', 'b', 'c'].map((key) => ({ key, input: large(key) })));
  const loadValue = vi.spyOn(node.client, 'loadValue');
  const listed: string[] = [];
  for await (const { input } of queue.list()) {
    if (listed.push(input) > 1) continue;
    expect(loadValue).toHaveBeenCalledTimes(1);
    await queue.cancel('b');
    await queue.delete('b');
    await shared.clock.advance(600_000);
  }
  expect(listed).toEqual([large('a'), large('c')]);
});

it('at the quota a large result is stored, and beyond the reserve its attempt fails at once', async () => {
  const { queue, setQuota } = world();
  await queue.add(['a', 'b'].map((key) => ({ key, input: large(key), attempts: 1 })));
  setQuota(210_000);
  await expect(queue.add({ input: large('c') })).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  await (await queue.take())?.finish(large('r'));
  expect(await queue.result('a')).toBe(large('r'));
  await expect((await queue.take())?.finish(large('s'))).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  await expect(queue.result('b')).rejects.toMatchObject({ message: expect.stringContaining('quota') });
});

it('a worker for whom the wait list has no room polls', async () => {
  const { shared, queue, during, setQuota } = world();
  await queue.add({ key: 'a', input: large('a'), notBefore: shared.clock.wallNow() + 5_000 });
  setQuota(10_000);
  expect((await during(queue.take({ timeoutMs: 30_000 })))?.key).toBe('a');
});

it('generated keys ascend, also when the clock is set back', async () => {
  const { shared, queue } = world();
  const add = () => queue.add(Array.from({ length: 300 }, () => ({ input: '' })));
  const first = await add();
  shared.clock.jumpWall(-60_000);
  const keys = [...first, ...(await add())];
  expect(keys).toEqual([...new Set(keys)].sort());
  for (const key of keys) expect(key).toMatch(/^[\da-f]{32}$/);
});

/** What users of other queues and schedulers have reported, tried through the public interface. */
import { describe, expect, it } from 'vitest';
import type { Mesh, Task, Value } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';

/** The first node is the only validator, so the others can be killed. */
const meshOf = <const Nodes extends number>(nodes: Nodes) => simulateMesh({ nodes, validators: 1 });
const forever = () => new Promise(() => {});
const untilAborted = (signal: AbortSignal) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

describe('a worker that is stopped', () => {
  // OptimalBits/bull#1615, taskforcesh/bullmq#834
  it('keeps its leases, reports results and failures, and takes nothing new', async () => {
    await using sim = await meshOf(2);
    const [a, b] = sim.nodes;
    const queue = a.coordination.tasks('q');
    const over = new AbortController();
    const working = b.coordination.tasks<number, void>('q').work(
      async ({ key }) => {
        await sim.advance(5_000);
        if (key === 'bad') throw new Error('no');
      },
      { concurrency: 3, leaseMs: 1_000, signal: over.signal },
    );
    await queue.add(['good', 'bad'].map((key) => ({ key, input: 1, attempts: 1 })));
    await sim.advance(500);
    over.abort();
    await queue.add({ key: 'late', input: 1 });
    await working;
    await b.stop();
    const tasks = await Array.fromAsync(queue.list());
    expect(Object.fromEntries(tasks.map(({ key, state }) => [key, state]))).toEqual({
      good: 'done',
      bad: 'failed',
      late: 'ready',
    });
  });

  // timgit/pg-boss#303
  it('hands its task to its successor soon, without using an attempt or the backoff', async () => {
    await using sim = await meshOf(2);
    const [a, b] = sim.nodes;
    const queue = a.coordination.tasks('q');
    await queue.add({ key: 'k', input: 1, attempts: 1, maxLosses: 1, backoffMs: 600_000 });
    void b.coordination.tasks('q').work(({ signal }) => untilAborted(signal));
    await sim.advance(500);
    expect((await queue.get('k'))?.state).toBe('running');
    void (await sim.restart(b)).coordination.tasks('q').work(() => 'ok');
    expect(await queue.result('k', { timeoutMs: 3_000 })).toBe('ok');
  });
});

describe('a queue', () => {
  // taskforcesh/bullmq#1752
  it('ends a task whose failed dependency is removed', async () => {
    await using sim = await meshOf(1);
    const queue = sim.nodes[0].coordination.tasks('q', { keepFailedMs: 1_000 });
    await queue.add([
      { key: 'part', input: 1, attempts: 1 },
      { key: 'whole', input: 1, after: ['part'] },
    ]);
    void queue.work(() => Promise.reject(new Error('no')));
    await expect(queue.result('whole')).rejects.toThrow(/part/);
    await sim.advance(5_000);
    expect(await Array.fromAsync(queue.list())).toMatchObject([{ key: 'whole', state: 'cancelled' }]);
  });

  // taskforcesh/bullmq#2774, timgit/pg-boss#849
  it.each(['fails', 'loses its worker'])('lets only other groups overtake a task that %s', async (how) => {
    await using sim = await meshOf(2);
    const [a, b] = sim.nodes;
    const queue = a.coordination.tasks('q', { perGroup: { concurrency: 1 } });
    const began: string[] = [];
    const handler = async ({ key }: Task): Promise<undefined> => {
      if (began.push(key) > 1) return;
      await (how === 'fails' ? sim.advance(500) : forever());
      throw new Error('no');
    };
    await queue.add({ key: 'first', group: 'a', input: 1 });
    void b.coordination.tasks('q').work(handler, { concurrency: 3 });
    await sim.advance(200);
    await queue.add([
      { key: 'urgent', group: 'a', input: 1, priority: 5 },
      { key: 'other', group: 'b', input: 1 },
    ]);
    await queue.result('other');
    if (how !== 'fails') sim.crash(b);
    void queue.work(handler, { concurrency: 3 });
    await queue.result('urgent');
    expect(began).toEqual(['first', 'other', 'first', 'urgent']);
  });

  // kestra-io/kestra#14356, hatchet-dev/hatchet#1324
  it('frees the place of a cancelled task in its group when its handler has stopped', async () => {
    await using sim = await meshOf(1);
    const queue = sim.nodes[0].coordination.tasks<number, void>('q', { perGroup: { concurrency: 1 } });
    const events: string[] = [];
    await queue.add(['slow', 'next'].map((key) => ({ key, group: 'g', input: 1 })));
    void queue.work(
      async ({ key, signal }) => {
        if (key === 'slow') await untilAborted(signal).catch(() => sim.advance(1_000));
        events.push(key);
      },
      { concurrency: 2 },
    );
    await sim.advance(500);
    await queue.cancel('slow');
    await queue.result('next', { timeoutMs: 15_000 });
    expect(events).toEqual(['slow', 'next']);
  });

  // taskforcesh/bullmq#269, taskforcesh/bullmq#1322
  it('keeps a rate for each group, also if it is empty between tasks', async () => {
    await using sim = await meshOf(1);
    const queue = sim.nodes[0].coordination.tasks('q', { perGroup: { requestsPerSecond: 0.5 } });
    const start = sim.now;
    void queue.work(() => Math.round((sim.now - start) / 1_000), { concurrency: 5 });
    const secondsOf = async (group: string) => {
      const seconds: Value[] = [];
      while (seconds.length < 3) {
        const key = await queue.add({ group, input: 1 });
        seconds.push(await queue.result(key));
        await queue.delete(key);
      }
      return seconds;
    };
    expect(await Promise.all(['a', 'b'].map(secondsOf))).toEqual([
      [0, 2, 4],
      [0, 2, 4],
    ]);
  });

  // graphile/worker#303
  it('runs a task once more, with the last input, if it is replaced many times while it runs', async () => {
    await using sim = await meshOf(1);
    const queue = sim.nodes[0].coordination.tasks('q');
    const events: string[] = [];
    void queue.work(
      async ({ input }) => {
        events.push(`begin ${input}`);
        await sim.advance(1_000);
        events.push(`end ${input}`);
        return input;
      },
      { concurrency: 5 },
    );
    for (const input of [1, 2, 3, 4]) {
      await queue.add({ key: 'k', input, replace: true });
      await sim.advance(100);
    }
    expect(await queue.result('k')).toBe(4);
    expect(events).toEqual(['begin 1', 'end 1', 'begin 4', 'end 4']);
  });

  // OptimalBits/bull#1087, OptimalBits/bull#2540
  it('holds delayed and retried tasks during a pause and a restart, and loses none', async () => {
    await using sim = await meshOf(1);
    const before = sim.nodes[0].coordination.tasks('q');
    await before.add([
      { key: 'retried', input: 1, attempts: 1 },
      { key: 'delayed', input: 1, delayMs: 1_000 },
    ]);
    await (await before.take())?.fail('no');
    await before.pause();
    await before.retry('retried');
    const queue = (await sim.restart(sim.nodes[0])).coordination.tasks('q');
    const ran: string[] = [];
    void queue.work(({ key }) => void ran.push(key));
    await sim.advance(3_000);
    expect(ran).toEqual([]);
    await queue.resume();
    await sim.advance(500);
    expect(ran.sort()).toEqual(['delayed', 'retried']);
  });
});

describe('a schedule', () => {
  /** Returns the growing list of the inputs of the tasks in the queue `q`. */
  function inputsOn(mesh: Mesh) {
    const inputs: Value[] = [];
    void mesh.coordination.tasks('q').work(({ input }) => void inputs.push(input));
    return inputs;
  }

  // taskforcesh/bullmq#3381, taskforcesh/bullmq#2940
  it('keeps its rhythm and takes the newest input when all nodes set it again and again', async () => {
    await using sim = await meshOf(2);
    const inputs = inputsOn(sim.nodes[0]);
    for (let input = 0; input < 10; input++) {
      await Promise.all(sim.nodes.map(({ schedules }) => schedules.set('s', { everyMs: 2_000, queue: 'q', input })));
      await sim.advance(700);
    }
    expect(inputs).toEqual([2, 5, 8]);
  });

  // taskforcesh/bullmq#3430
  it('follows a shorter interval at once, without making up for the past', async () => {
    await using sim = await meshOf(1);
    const [mesh] = sim.nodes;
    const inputs = inputsOn(mesh);
    await mesh.schedules.set('s', { everyMs: 3_600_000, queue: 'q', input: 'hourly' });
    await sim.advance(4_000);
    await mesh.schedules.set('s', { everyMs: 1_000, queue: 'q', input: 'often' });
    await sim.advance(3_500);
    expect(inputs).toEqual(['often', 'often', 'often']);
  });

  // taskforcesh/bullmq#3063
  it('starts its work after it is deleted and set again, even for the same time', async () => {
    await using sim = await meshOf(1);
    const [mesh] = sim.nodes;
    const inputs = inputsOn(mesh);
    const at = new Date('2026-01-01T00:00:02Z');
    for (const input of ['old', 'new']) {
      await mesh.schedules.set('s', { at, queue: 'q', input });
      await sim.advance(3_000);
      await mesh.schedules.delete('s');
    }
    expect(inputs).toEqual(['old', 'new']);
  });

  // kelektiv/node-cron#881, kelektiv/node-cron#563, Hexagon/croner#132
  it.each([
    [
      'goes on through a repeated hour',
      '*/30 * 25 10 *',
      'Europe/London',
      ['10-24T23:00', '10-24T23:30', '10-25T00:00', '10-25T00:30', '10-25T01:00'],
    ],
    ['ticks once at a time that comes twice', '30 2 25,26 10 *', 'Europe/Berlin', ['10-25T00:30', '10-26T01:30']],
    ['ticks on a day that lacks its time', '30 2 29,30 3 *', 'Europe/Berlin', ['03-29T01:00', '03-30T00:30']],
    [
      'ticks on a day without midnight',
      '0 0 5-7 9 *',
      'America/Santiago',
      ['09-05T04:00', '09-06T04:00', '09-07T03:00'],
    ],
  ])('%s', async (_, cron, timeZone, times) => {
    await using sim = await meshOf(1);
    const { schedules } = sim.nodes[0];
    await schedules.set('s', { cron, timeZone, queue: 'q' });
    const next = (await schedules.get('s'))?.next ?? [];
    expect(next.slice(0, times.length)).toEqual(times.map((time) => Date.parse(`2026-${time}Z`)));
  });

  // kestra-io/kestra#6889
  it('goes on when the run that held it up is cancelled and deleted', async () => {
    await using sim = await meshOf(1);
    const { schedules, workflows } = sim.nodes[0];
    workflows.define('w', (flow) => flow.event('never'));
    await schedules.set('s', { everyMs: 1_000, workflow: 'w' });
    await sim.advance(3_500);
    const run = workflows.get((await workflows.list())[0]?.id ?? '');
    await run.cancel();
    await expect(run.result()).rejects.toThrow(/cancelled/);
    await run.delete();
    await sim.advance(1_000);
    expect((await schedules.get('s'))?.counts).toEqual({ started: 2, skipped: 2, missed: 0 });
  });

  // treasure-data/digdag#536
  it('starts one task after an outage, not one for each tick', async () => {
    await using sim = await meshOf(1);
    await sim.nodes[0].schedules.set('s', { everyMs: 10_000, queue: 'q', input: 1 });
    sim.crash(sim.nodes[0]);
    await sim.advance(305_000);
    const inputs = inputsOn(await sim.restart(sim.nodes[0]));
    await sim.advance(2_000);
    expect(inputs).toEqual([1]);
  });
});

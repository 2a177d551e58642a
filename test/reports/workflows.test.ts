/** What users of other workflow engines have reported, tried through the public interface. */
import { describe, expect, it } from 'vitest';
import { createMesh, type Flow, type Mesh, type StepContext } from '../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../src/testing.ts';

/** The first node is the only validator, so the others can be killed. */
const meshOf = <const Nodes extends number>(nodes: Nodes) => simulateMesh({ nodes, validators: 1 });
const fail = () => Promise.reject(new Error('no'));

describe('a step', () => {
  // timgit/pg-boss#555
  it('that ignores its timeout overlaps neither its next attempt nor the undoing', async () => {
    await using sim = await meshOf(1);
    const events: string[] = [];
    const slow = async () => {
      events.push('begin');
      await sim.advance(1_000);
      events.push('end');
    };
    const workflow = sim.nodes[0].workflows.define('w', async (flow) => {
      await flow.step('first', () => 1, { undo: () => events.push('undo') });
      await flow.step('slow', slow, { timeoutMs: 200, retries: 1, backoffMs: 10 });
    });
    await expect((await workflow.start()).result()).rejects.toThrow(/slow/);
    expect(events).toEqual(['begin', 'end', 'begin', 'end', 'undo']);
  });

  // inngest/inngest-py#223
  it('that calls another step fails without a retry', async () => {
    await using sim = await meshOf(1);
    const attempts: number[] = [];
    const workflow = sim.nodes[0].workflows.define('w', (flow) => {
      const outer = ({ attempt }: StepContext) => {
        attempts.push(attempt);
        return flow.step('inner', () => 1);
      };
      return flow.step('outer', outer, { retries: 3 });
    });
    await expect((await workflow.start()).result()).rejects.toThrow(/inside of a step/);
    expect(attempts).toEqual([1]);
  });

  // temporalio/ui#727
  it('that nobody awaits is named in the log when its run ends', async () => {
    const lines: string[] = [];
    const note = (line: string) => lines.push(line);
    const logger = { debug() {}, info() {}, warn: note, error: note };
    await using sim = await simulateMesh({ nodes: [{ logger }] });
    const workflow = sim.nodes[0].workflows.define('w', (flow) => {
      void flow.step('send mail', () => sim.advance(1_000));
      return 'sent';
    });
    expect(await (await workflow.start()).result()).toBe('sent');
    expect(lines).toContainEqual(expect.stringContaining('send mail'));
  });

  // hatchet-dev/hatchet#1248
  it('that waits for a retry is cancelled at once, even if the code catches every error', async () => {
    await using sim = await meshOf(1);
    const workflow = sim.nodes[0].workflows.define('w', async (flow) => {
      for (;;) await flow.step('s', fail, { retries: 5, backoffMs: 50_000 }).catch(() => undefined);
    });
    const run = await workflow.start();
    await sim.advance(500);
    await run.cancel();
    await expect(run.result({ timeoutMs: 1_000 })).rejects.toThrow(/cancelled/);
  });
});

describe('a wait', () => {
  // restatedev/sdk-typescript#615
  it.each([-5, 100.5])('of %d ms does not fail its run', async (ms) => {
    await using sim = await meshOf(1);
    const workflow = sim.nodes[0].workflows.define('w', (flow) => flow.sleep(ms).then(() => 'awake'));
    expect(await (await workflow.start()).result()).toBe('awake');
  });

  // dbos-inc/dbos-transact-ts#1188. Only real timers overflow, so this mesh is not simulated.
  it('of more than 2^31 ms does not end at once', async () => {
    await using mesh = await createMesh();
    const timeoutMs = 2 ** 31 + 60_000;
    const workflow = mesh.workflows.define('w', (flow) =>
      flow.race([flow.sleep(timeoutMs), flow.event('never', { timeoutMs }), flow.sleep(50).then(() => 'short')]),
    );
    expect(await (await workflow.start()).result({ timeoutMs })).toBe('short');
  });
});

describe('a run that moves to another node', () => {
  /** Begins a run on one node, kills that, and returns the result from another. */
  async function resultAfterCrash(sim: SimulatedMesh<readonly [Mesh, Mesh]>, define: (mesh: Mesh) => void) {
    const [a, b] = sim.nodes;
    define(b);
    const run = await a.workflows.start('w');
    for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) break;
    sim.crash(b);
    define(a);
    await run.signal('go');
    return run.result();
  }

  // dbos-inc/dbos-transact-py#688
  it('gives parallel branches their own results, in whatever order they ended', async () => {
    await using sim = await meshOf(2);
    const ran: number[] = [];
    const result = await resultAfterCrash(sim, ({ workflows }) =>
      workflows.define('w', async (flow) => {
        const branch = async (ms: number) => {
          const waited = await flow.step(`wait ${ms}`, () => sim.advance(ms).then(() => ms));
          return flow.step(`double ${ms}`, () => ran.push(ms) && waited * 2);
        };
        const results = await Promise.all([300, 200, 100].map(branch));
        await flow.event('go');
        return results;
      }),
    );
    expect(result).toEqual([600, 400, 200]);
    expect(ran).toEqual([100, 200, 300]);
  });

  // taskforcesh/bullmq#3122, aws/aws-durable-execution-sdk-js#177
  it('goes on after failed children that it awaits late', async () => {
    await using sim = await meshOf(2);
    const result = await resultAfterCrash(sim, ({ workflows }) => {
      workflows.define('part', (flow, works) => flow.step('s', () => (works ? 1 : fail())));
      workflows.define('w', async (flow) => {
        const parts = [true, false].map((works) => flow.child('part', works));
        await flow.sleep(500);
        await flow.event('go');
        return (await Promise.allSettled(parts)).map(({ status }) => status);
      });
    });
    expect(result).toEqual(['fulfilled', 'rejected']);
  });
});

describe('a run', () => {
  // triggerdotdev/trigger.dev#1272
  it('can wait for children of its own workflow with a concurrency of 1', async () => {
    await using sim = await meshOf(1);
    const code = async (flow: Flow, depth: number) =>
      depth === 0 ? flow.step('leaf', () => 1) : 1 + (await flow.child<number>('w', depth - 1));
    const run = await sim.nodes[0].workflows.define('w', code, { concurrency: 1 }).start(3);
    expect(await run.result({ timeoutMs: 5_000 })).toBe(4);
  });

  // temporalio/temporal#1289, temporalio/sdk-java#1538
  it('gets every signal in order while it continues as new', async () => {
    await using sim = await meshOf(2);
    const [a, b] = sim.nodes;
    b.workflows.define('w', async (flow, before: number[]) => {
      const seen = [...before, await flow.event<number>('n')];
      return seen.length === 12 ? seen : flow.continueAsNew(seen);
    });
    const run = await a.workflows.start('w', []);
    const sent = [...Array(12).keys()];
    for (const number of sent) {
      await run.signal('n', number);
      await sim.advance(number);
    }
    expect(await run.result({ timeoutMs: 5_000 })).toEqual(sent);
  });

  // temporalio/temporal#10639
  it.each([{}, { id: 'part-1' }])('can be run again though its child %j was cancelled with it', async (options) => {
    await using sim = await meshOf(1);
    const { workflows } = sim.nodes[0];
    let check: () => unknown = () => sim.advance(200).then(fail);
    let payments = 0;
    workflows.define('part', (flow) => flow.sleep(1_000).then(() => 'built'));
    const workflow = workflows.define('w', async (flow) => {
      await flow.step('pay', () => ++payments);
      return Promise.all([flow.child('part', undefined, options), flow.step('check', check)]);
    });
    const run = await workflow.start();
    await expect(run.result()).rejects.toThrow(/check/);
    check = () => 'checked';
    expect(await (await run.rerun()).result({ timeoutMs: 5_000 })).toEqual(['built', 'checked']);
    expect(payments).toBe(1);
  });

  // temporalio/temporal#7210
  it('that is run again repeats the named children that failed, and only those', async () => {
    await using sim = await meshOf(1);
    const { workflows } = sim.nodes[0];
    const keys: string[] = [];
    workflows.define('part', (flow, name: string) =>
      flow.step('s', ({ key }) => (keys.push(key) < 4 && name === 'flaky' ? fail() : name)),
    );
    const workflow = workflows.define('w', async (flow) => [
      await flow.child('part', 'sound', { id: 'sound' }),
      await flow.child('part', 'flaky', { id: 'flaky' }),
    ]);
    const run = await workflow.start();
    await expect(run.result()).rejects.toThrow(/flaky/);
    await expect((await run.rerun({ from: 1 })).result()).rejects.toThrow(/flaky/);
    expect(await (await run.rerun({ from: 1 })).result()).toEqual(['sound', 'flaky']);
    expect(keys.map((key) => key.slice(0, 5))).toEqual(['sound', 'flaky', 'flaky', 'flaky']);
    expect(new Set(keys).size).toBe(2);
  });

  it('that replaces a stuck one starts a named child again once the former has undone its steps', async () => {
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    await using sim = await simulateMesh({ nodes: [{ logger }] });
    const { workflows } = sim.nodes[0];
    const events: string[] = [];
    workflows.define('part', async (flow) => {
      const undo = () => sim.advance(1_000).then(() => events.push('undone'));
      await flow.step('book', () => events.push('booked'), { undo });
      await flow.sleep(2_000);
    });
    const define = (name: string) =>
      workflows.define(
        'w',
        (flow) => Promise.all([flow.child('part', undefined, { id: 'part-1' }), flow.step(name, () => name)]),
        { replace: true },
      );
    const run = await define('old').start();
    await sim.advance(500);
    define('new');
    await expect(run.result()).rejects.toMatchObject({ code: 'DEFINITION_CONFLICT' });
    expect(await (await run.rerun({ from: 1 })).result({ timeoutMs: 20_000 })).toEqual([undefined, 'new']);
    expect(events).toEqual(['booked', 'undone', 'booked']);
  });
});

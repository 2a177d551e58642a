/** Runs that wait for each other, and what a status says about who waits for whom. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type MeshFlow } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

type Script = (flow: MeshFlow) => unknown;
interface Actor {
  act(script: string): Promise<unknown>;
}

const hour = 3_600_000;
const address = (who: string) => [who.startsWith('shop/') ? 'till' : 'clerk', who] as const;
const call = (
  flow: MeshFlow,
  who: string,
  script: string,
  options?: { timeoutMs?: number; delayMs?: number; signal?: AbortSignal },
) => flow.call<Actor>(...address(who)).act(script, options);

const locking =
  (first: string, second: string): Script =>
  async (flow) => {
    await flow.lock(first);
    await flow.sleep(1_000);
    await flow.lock(second);
  };

/** An office with clerks, and perhaps a shop with tills. Each agent, and the workflow `play`, runs the script it is given. */
async function company(scripts: Record<string, Script>, { hasShop = false, idleMs = 2_000 } = {}) {
  const errors: string[] = [];
  const quiet = () => {};
  const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void errors.push(text) };
  const second = hasShop ? ({ logger, mode: 'hybrid', zone: 'shop' } as const) : { logger };
  const sim = await simulateMesh({ nodes: [{ logger }, second], validators: 1 });
  const [office, other] = sim.nodes;
  const play = (flow: MeshFlow, script: string) => scripts[script]?.(flow);
  const kind = (name: string, home?: 'byKey') =>
    defineAgent({
      name,
      ...(home && { home }),
      idleMs,
      actions: {
        act: ({ flow }, script: string) => play(flow, script),
        tell: ({ send }, who: string): void => send<Actor>(...address(who)).act('nothing'),
      },
    });
  const clerks = (hasShop ? office : other).agents.host(kind('clerk'));
  const tills = hasShop ? other.agents.host(kind('till', 'byKey')) : clerks;
  office.workflows.define('play', play);
  await sim.advance(5_000);
  const agent = (who: string) => (who.startsWith('shop/') ? tills : clerks).get(who);
  return {
    sim,
    office,
    agent,
    start: (who: string, script: string) => agent(who).act.start(script),
    findings: () => office.health().findings.filter(({ check }) => check === 'deadlocks'),
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(errors).toEqual([]);
    },
  };
}

describe('a cycle with a flow.call', () => {
  it('fails one call within a second, whatever else it passes', async () => {
    await using all = await company({
      self: (flow) => call(flow, 'a', 'nothing'),
      there: (flow) => call(flow, 'b', 'self'),
      child: (flow) => flow.child('play', 'self'),
      lock: (flow) => flow.lock('gpu').then(() => call(flow, 'b', 'take')),
      take: (flow) => flow.lock('gpu').then(() => 'taken'),
      stepFirst: (flow) => flow.step('call', (): unknown => all.agent('b').act('self')),
      stepLast: (flow) => call(flow, 'b', 'stepBack'),
      childsStep: (flow) => flow.child('play', 'stepInOffice'),
      stepInOffice: (flow) => flow.step('call', (): unknown => all.office.agents.get<Actor>('clerk', 'b').act('self')),
      stepBack: (flow) => flow.step('call', (): unknown => all.agent('a').act('nothing')),
    });
    const cycles = {
      self: 'clerk/a.act → clerk/a.act (queued) → clerk/a.act.',
      there: 'clerk/b.act → clerk/a.act (queued) → clerk/a.act → clerk/b.act.',
      child: "clerk/a.act (queued) → clerk/a.act → run 'clerk/a/act:",
      lock: "clerk/a.act → clerk/b.act → lock 'gpu' → clerk/a.act.",
      stepFirst: 'clerk/b.act → clerk/a.act (queued) → clerk/a.act → clerk/b.act.',
      childsStep: "clerk/b.act → clerk/a.act (queued) → clerk/a.act → run 'clerk/a/act:",
      stepLast: 'clerk/a.act → clerk/b.act → clerk/a.act (queued) → clerk/a.act.',
    };
    for (const [script, cycle] of Object.entries(cycles)) {
      const began = all.sim.now;
      await expect(all.agent('a').act(script), script).rejects.toThrow(cycle);
      expect(all.sim.now - began, script).toBeLessThan(1_000);
      await all.sim.advance(500);
      expect(await all.office.workflows.list({ open: true }), script).toEqual([]);
    }
  });

  it.each([
    ['while all sleep', 'b', { idleMs: 50 }],
    ['across homes', 'shop/b', { hasShop: true }],
  ])('is cut once %s, and a caller outside of it is served', async (_, b, options) => {
    const meet =
      (who: string): Script =>
      (flow) =>
        flow
          .sleep(1_000)
          .then(() => call(flow, who, 'answer'))
          .catch((error) => `${error.code} ${error.data.reason}`);
    await using all = await company({ meetA: meet('a'), meetB: meet(b), answer: () => 'served' }, options);
    const runs = [await all.start('a', 'meetB'), await all.start(b, 'meetA'), await all.start('c', 'meetA')];
    const [first, second, outside] = await Promise.all(runs.map((run) => run.result({ timeoutMs: 15_000 })));
    expect([[first, second].sort(), outside]).toEqual([['CONFLICT call-cycle', 'served'], 'served']);
  });

  it('is cut for each of many callees that call back', async () => {
    const callees = ['b', 'c', 'd', 'e', 'f', 'g'];
    await using all = await company({
      fan: (flow) => flow.map(callees, (who) => call(flow, who, 'back')),
      back: (flow) => call(flow, 'a', 'nothing').catch(() => 'cut'),
    });
    expect(await all.agent('a').act('fan', { timeoutMs: 3_000 })).toEqual(callees.map(() => 'cut'));
  });

  it('is only named while an abort signal may end it', async () => {
    const { signal } = new AbortController();
    await using all = await company({ self: (flow) => call(flow, 'a', 'nothing', { signal }) }, { idleMs: hour });
    const run = await all.start('a', 'self');
    await all.sim.advance(15_000);
    expect((await run.status()).delay).toMatchObject({ kind: 'call', needsRepair: true });
    expect(all.findings()).toHaveLength(1);
  });
});

describe('a cycle of locks', () => {
  it.each([
    ['awake', 'b', 'clerk/b', { idleMs: hour }],
    ['asleep in two homes', 'shop/b', 'till/shop/b', { hasShop: true }],
  ])('between agents that are %s is named until one run is cancelled', async (_, b, name, options) => {
    await using all = await company({ one: locking('gpu', 'data'), other: locking('data', 'gpu') }, options);
    const [first, second] = await Promise.all([all.start('a', 'one'), all.start(b, 'other')]);
    await all.sim.advance(20_000);
    const cycle = expect.stringContaining(`clerk/a.act → lock 'data' → ${name}.act → lock 'gpu' → clerk/a.act.`);
    for (const run of [first, second])
      expect((await run.status()).delay).toMatchObject({ kind: 'lock', needsRepair: true, message: cycle });
    expect(all.findings()).toMatchObject([{ found: expect.stringContaining(first.id), advice: cycle }]);
    const takers = { holders: [{ agent: name }], waiters: [{ agent: 'clerk/a' }] };
    expect(await all.office.coordination.inspect('data')).toMatchObject(takers);
    await first.cancel();
    await second.result();
    await all.sim.advance(10_000);
    expect(all.findings()).toEqual([]);
  });

  it('counts only when no holder of a semaphore can go on, and passes the first in its queue', async () => {
    const permit = (flow: MeshFlow, count = 1) => flow.semaphore('pool', { permits: 2, count });
    await using all = await company({
      live: (flow) => permit(flow).then(() => flow.event('done')),
      twice: (flow) =>
        permit(flow)
          .then(() => flow.sleep(2_000))
          .then(() => permit(flow)),
      both: (flow) => flow.sleep(1_000).then(() => permit(flow, 2)),
    });
    const live = await all.start('a', 'live');
    const twice = await all.start('b', 'twice');
    await all.start('c', 'both');
    await all.sim.advance(15_000);
    const message = "It waits for the lock 'pool'. Ahead of it: clerk/a, clerk/b.";
    expect([(await twice.status()).delay, all.findings()]).toMatchObject([{ needsRepair: false, message }, []]);
    await live.signal('done');
    await all.sim.advance(15_000);
    expect([(await twice.status()).delay?.needsRepair, all.findings().length]).toEqual([true, 1]);
  });

  it('within a home is reported to the office', async () => {
    const take = (flow: MeshFlow) => flow.lock('drawer', { scope: 'home' });
    await using all = await company({ twice: (flow) => take(flow).then(() => take(flow)) }, { hasShop: true });
    await all.start('shop/a', 'twice');
    await all.sim.advance(40_000);
    for (const node of all.sim.nodes) expect(JSON.stringify(node.health().findings)).toContain('because of a deadlock');
  });

  it('is found behind more holders and contended locks than one page has', async () => {
    const names = Array.from({ length: 60 }, (_, index) => `lock ${index}`);
    const permits = 260;
    await using all = await company({
      busy: (flow) =>
        Promise.race([flow.event('go'), Promise.all([...names, ...names].map((name) => flow.lock(name)))]),
      greedy: (flow) => Promise.all(Array.from({ length: permits + 1 }, () => flow.semaphore('pool', { permits }))),
    });
    await Promise.all([all.start('a', 'busy'), all.start('b', 'greedy')]);
    await all.sim.advance(25_000);
    for (let looks = 0; looks < 2; looks++) {
      await all.sim.advance(10_000);
      expect(all.findings()).toHaveLength(1);
    }
  });
});

it.each([2_000, hour])('a wait that can still end is no deadlock, with idleMs %i', async (idleMs) => {
  const finish = Promise.withResolvers<void>();
  const scripts: Record<string, Script> = {
    timeout: (flow) => call(flow, 'timeout', 'nothing', { timeoutMs: hour }),
    sleep: (flow) => flow.race([call(flow, 'sleep', 'nothing'), flow.sleep(hour)]),
    event: (flow) => Promise.race([call(flow, 'event', 'nothing'), flow.event('stop')]),
    step: (flow) => flow.race([call(flow, 'step', 'nothing'), flow.step('work', () => finish.promise)]),
    child: (flow) => flow.race([call(flow, 'child', 'nothing'), flow.child('play', 'slow')]),
    callee: (flow) => flow.race([call(flow, 'callee', 'nothing'), call(flow, 'other', 'slow')]),
    lock: (flow) => flow.lock('gpu').then(() => flow.lock('gpu', { timeoutMs: hour })),
    process: (flow) => flow.semaphore('pool', { permits: 2 }).then(() => flow.semaphore('pool', { permits: 2 })),
    slow: (flow) => flow.sleep(hour),
  };
  await using all = await company(scripts, { idleMs });
  await all.office.coordination.semaphore('pool', { permits: 2 });
  await Promise.all(Object.keys(scripts).map((script) => all.start(script, script)));
  await all.sim.advance(25_000);
  const runs = await all.office.workflows.list();
  expect([runs.filter(({ endedAt, delay }) => endedAt ?? delay?.needsRepair), all.findings()]).toEqual([[], []]);
  finish.resolve();
});

describe('who called whom', () => {
  it('is linked both ways across homes, and the caller says why it waits', async () => {
    await using all = await company(
      {
        async ask(flow) {
          await flow.step('send mail', () => 'sent');
          await flow.send<Actor>('till', 'shop/c').act('nothing');
          await call(flow, 'shop/b', 'wait');
        },
        wait: (flow) => flow.event('go'),
      },
      { hasShop: true },
    );
    const { sim, office } = all;
    const asking = await all.start('a', 'ask');
    const telling = await all.agent('d').tell.start('shop/c');
    await sim.advance(5_000);
    const steps = await asking.steps();
    expect(steps).toMatchObject([
      { kind: 'step', name: 'send mail', result: 'sent' },
      { kind: 'send', name: 'till/shop/c.act', state: 'done', result: undefined },
      { kind: 'call', name: 'till/shop/b.act', state: 'waiting', input: undefined },
    ]);
    const ids = [steps[1]?.child, steps[2]?.child, (await telling.status()).sent?.[0]];
    const callers = await Promise.all(ids.map(async (id) => (await office.workflows.get(`${id}`).status()).caller));
    expect(callers).toEqual([asking.id, asking.id, telling.id]);
    const message = "It waits for its call of till/shop/b.act. That run waits: It waits for the event 'go'.";
    expect((await asking.status()).delay).toMatchObject({ kind: 'call', run: ids[1], message });
    sim.crash(sim.nodes[1]);
    expect((await asking.status()).delay?.message).toContain('The home of that agent does not answer.');
  });

  it('shows a delayed call as a sleep until it is due', async () => {
    await using all = await company({ later: (flow) => call(flow, 'a', 'nothing', { delayMs: hour }) });
    const run = await all.start('a', 'later');
    await all.sim.advance(3_000);
    expect([(await run.status()).delay, await run.steps()]).toMatchObject([{ kind: 'sleep' }, [{ kind: 'call' }]]);
  });

  it('gives a caller the trouble of its callee', async () => {
    await using all = await company({
      ask: (flow) => call(flow, 'b', 'lost'),
      lost: (flow) => flow.child('undefined'),
    });
    const run = await all.start('a', 'ask');
    await all.sim.advance(3_000);
    const message = expect.stringContaining("No live node defines workflow 'undefined'");
    expect((await run.status()).delay).toMatchObject({ kind: 'call', needsRepair: true, message });
  });
});

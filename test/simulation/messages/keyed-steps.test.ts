/** A step that passes its key to another home is as safe as a message. */
import { randomBytes } from 'node:crypto';
import * as v from 'valibot';
import { describe, expect, it, onTestFinished } from 'vitest';
import { defineAgent, type HostOptions, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const ledgerOf = (input: v.GenericSchema<unknown> = v.number(), event = 'go') =>
  defineAgent({
    name: 'ledger',
    state: { sales: 0 },
    methods: { count: { input } },
    actions: {
      count: ({ state }, _price: unknown) => ++state.sales,
      audit: ({ flow }, _price: unknown) => flow.event<string>(event),
    },
    queries: { sales: ({ state }) => state.sales },
  });
const ledger = ledgerOf();

type Work = (key: string) => Promise<unknown>;

/** Each `report` runs its work in the one step of an action in the shop. */
async function officeAndShop(hosting: HostOptions = {}) {
  const sim = await simulateMesh({
    nodes: [
      { coordination: { quotaBytes: 2 ** 20 }, logLevel: 'error' },
      { mode: 'hybrid', zone: 'north', logLevel: 'error' },
    ],
  });
  onTestFinished(() => sim.stop());
  const [office, shop] = sim.nodes;
  const works: { work: Work; options: { timeoutMs?: number; retries?: number } }[] = [];
  const couriers = shop.agents.host(
    defineAgent({
      name: 'courier',
      home: 'byKey',
      actions: {
        report: ({ flow }, at: number) => flow.step('report', ({ key }) => works[at]?.work(key), works[at]?.options),
      },
    }),
  );
  const report = (work: Work, options: (typeof works)[number]['options'] = {}) => {
    const at = works.push({ work, options }) - 1;
    return couriers.get(`north/${at}`).report.start(at);
  };
  const hosted = office.agents.host(ledger, hosting);
  const all = shop.agents.get(ledger, 'all');
  const count: Work = (idempotencyKey) => all.count(3, { idempotencyKey });
  await (await report(count)).result();
  return { sim, office, shop, hosted, all, report, count };
}

/** Resolves with a function that makes room again. */
async function fill({ coordination }: Mesh, map: string): Promise<() => Promise<void>> {
  const photos = coordination.map<Uint8Array>(map);
  let stored = 0;
  for (const bytes of [20_000, 500, 50]) {
    const addAll = async (): Promise<never> => {
      for (; ; stored++) await photos.set(`${stored}`, new Uint8Array(randomBytes(bytes)));
    };
    await expect(addAll()).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  }
  return async () => {
    while (stored > 0) await photos.delete(`${--stored}`);
  };
}

const waiting = (why: RegExp) => ({ state: 'running', delay: { kind: 'home', message: expect.stringMatching(why) } });
const healthOf = async (node: Mesh): Promise<string> => JSON.stringify(await node.health());

describe('the run that a step of another home has started', () => {
  const gone = { code: 'NOT_FOUND' };
  const tally = defineAgent({ name: 'tally', eager: true, keepMs: 60_000, actions: { add(_, _price: number) {} } });

  it('outlasts its keepMs while the step is open, and no longer', async () => {
    const { sim, office, shop, all, report, count } = await officeAndShop({ keepMs: 60_000 });
    office.agents.host(tally);
    office.workflows.define('restock', (flow, isLast) => isLast || flow.continueAsNew(true), { keepMs: 1_000 });
    await sim.advance(1_000);
    const outage = Promise.withResolvers<void>();
    let attempts = 0;
    const work: Work = async (key) => {
      await count(key);
      await all.count.start(3, { idempotencyKey: `${key}/started` });
      await shop.call('ledger/all', 3, { method: 'count', idempotencyKey: `${key}/plain` });
      // The first of these is stored with the agent's wake, and the second with its own end.
      for (const n of [1, 2]) await shop.agents.get(tally, 'all').add(3, { idempotencyKey: `${key}/${n}` });
      await shop.workflows.start('restock', false, { id: `for-${key}` });
      if (++attempts === 1) await outage.promise;
    };
    const run = await report(work, { retries: 1 });
    const kept = async () => (await office.workflows.list()).filter(({ workflow }) => workflow !== 'courier.report');
    await sim.advance(90_000);
    expect(await kept()).toHaveLength(6);
    outage.reject(new Error('The answers were lost.'));
    await run.result();
    expect(await all.sales()).toBe(4);
    await sim.advance(15_000);
    expect(await kept()).toEqual([]);
  });

  it('is kept for a start outside of steps until that run continues as new', async () => {
    const { sim, office, shop } = await officeAndShop();
    shop.agents.host(tally, { home: 'byKey' });
    const { add } = office.agents.get(tally, 'north');
    const loop = office.workflows.define('loop', async (flow, isFirst) => {
      if (isFirst) {
        await flow.step('add', () => add(3, { idempotencyKey: 'inside' }));
        await add.start(3, { idempotencyKey: 'outside' });
      }
      await flow.event('next');
      return flow.continueAsNew(false);
    });
    await sim.advance(2_000);
    const run = await loop.start(true);
    await sim.advance(70_000);
    await expect(add.attach('inside').status()).rejects.toMatchObject(gone);
    expect(await add.attach('outside').status()).toMatchObject({ state: 'done' });
    await run.signal('next');
    await sim.advance(30_000);
    await expect(add.attach('outside').status()).rejects.toMatchObject(gone);
  });

  it('leaves no inquiry or waiver when its subject is erased', async () => {
    const { sim, office, all, report } = await officeAndShop();
    await (await report((idempotencyKey) => all.count(3, { idempotencyKey, subject: 'ada' }))).result();
    await sim.advance(15_000);
    // These are the run, its inquiry and its waiver.
    expect(await office.access.erase('ada')).toMatchObject({ erased: 3 });
    expect(await office.access.usage()).toEqual([]);
  });

  it('is not forgotten for room while its home is away, but once that home is forgotten', async () => {
    const { sim, office, shop, report, count } = await officeAndShop();
    const { count: here } = office.agents.get(ledger, 'all');
    await here(3, { idempotencyKey: 'web' });
    await (await report(() => count('shop'))).result();
    await sim.crash(shop);
    await fill(office, 'photos');
    await sim.advance(90_000);
    await expect(here.attach('web').status()).rejects.toMatchObject(gone);
    expect(await here.attach('shop').status()).toMatchObject({ state: 'done' });
    await office.homes.forget('north');
    await sim.advance(30_000);
    await expect(here.attach('shop').status()).rejects.toMatchObject(gone);
  });
});

describe('a step that another home refuses', () => {
  it('waits for room, unless it has a timeout or is cancelled', async () => {
    const { sim, office, shop, all, report, count } = await officeAndShop();
    office.workflows.define('restock', () => 'ordered');
    // A node that has stored little may go beyond the limit of others.
    const fillings = [await fill(office, 'photos'), await fill(shop, 'scans')];
    let attempts = 0;
    const patient = [
      await report((key) => count(`${key}/${++attempts}`)),
      await report(async (idempotencyKey) => (await all.count.start(3, { idempotencyKey })).result()),
      await report((idempotencyKey) => shop.agents.get(ledger, 'new').count(3, { idempotencyKey })),
      await report(async (key) => (await shop.workflows.start('restock', 3, { id: `for-${key}` })).result()),
    ];
    const timed = [
      await report(count, { timeoutMs: 5_000 }),
      await report((idempotencyKey) => all.count(3, { idempotencyKey, timeoutMs: 5_000 })),
    ];
    const cancelled = await report(count);
    await sim.advance(70_000);
    for (const run of patient) expect(await run.status()).toMatchObject(waiting(/has no room/));
    for (const run of timed) expect(await run.status()).toMatchObject({ state: 'failed' });
    expect(await healthOf(shop)).toContain('another home holds up a step');
    await cancelled.cancel();
    await expect(cancelled.result()).rejects.toMatchObject({ data: { state: 'cancelled' } });

    for (const makeRoom of fillings) await makeRoom();
    for (const run of patient) await run.result();
    expect(attempts).toBe(1);
    expect(await all.sales()).toBe(3);
    await sim.advance(5_000);
    expect(await healthOf(shop)).not.toContain('holds up');
  });

  it.each([
    ['lacks the action', defineAgent({ name: 'ledger', state: { sales: 0 }, actions: { other() {} } })],
    ['has another schema', ledgerOf(v.string())],
  ])('waits while the code there %s', async (_, other) => {
    const { sim, office, hosted, report, count } = await officeAndShop();
    await hosted[Symbol.asyncDispose]();
    const interim = office.agents.host(other as typeof ledger);
    await sim.advance(1_000);
    const run = await report(count);
    await sim.advance(5_000);
    expect(await run.status()).toMatchObject(waiting(/Deploy code that takes this call/));
    await interim[Symbol.asyncDispose]();
    await sim.advance(45_000);
    office.agents.host(ledger);
    expect(await run.result()).toBe(2);
  });

  it('waits while its call is stuck, or behind a stuck one', async () => {
    const { sim, office, hosted, all, report, count } = await officeAndShop({ timeoutMs: 10_000 });
    const same = { idempotencyKey: 'audit' };
    const runs = [
      await report(() => all.audit(3, same)),
      await report(async () => (await all.audit.start(3, same)).result()),
    ];
    await sim.advance(1_000);
    await hosted[Symbol.asyncDispose]();
    const interim = office.agents.host(ledgerOf(v.number(), 'other'), { timeoutMs: 10_000 });
    runs.push(await report(count));
    await sim.advance(30_000);
    for (const run of runs) expect(await run.status()).toMatchObject(waiting(/cannot continue/));
    await all.audit.attach('audit').signal('go', 'fine');
    await interim[Symbol.asyncDispose]();
    office.agents.host(ledger);
    expect(await Promise.all(runs.map((run) => run.result()))).toEqual(['fine', 'fine', 2]);
  });

  it('fails if its own definition refuses the message, or the agent is in its own home', async () => {
    const { shop, all, report } = await officeAndShop();
    const invalid = await report((idempotencyKey) => all.count('three', { idempotencyKey }));
    await expect(invalid.result()).rejects.toThrow(/Expected number/);
    const neighbour = shop.agents.get<{ missing(price: number): void }>('courier', 'north/other');
    const local = await report((idempotencyKey) => neighbour.missing(3, { idempotencyKey }));
    await expect(local.result()).rejects.toThrow(/no method 'missing'/);
  });
});

import { describe, expect, it } from 'vitest';
import { defineAgent, isNonRetryable } from '../../../../src/index.ts';
import { clientOf, fleetOf, hosting, ledger, onLedgers, till } from './fleet.ts';

describe.each([
  { way: 'from a site to its hub', kind: ledger, key: 'all', sender: 'north' },
  { way: 'from a hub to its site', kind: till, key: 'north/1', sender: 'hub' },
])('$way', ({ kind, key, sender }) => {
  async function scene(options?: { keepMs: number }) {
    const fleet = await fleetOf(['north'], options);
    const [shop] = fleet.shops;
    const [near, far] = sender === 'hub' ? [fleet.office, shop] : [shop, fleet.office];
    return { ...fleet, shop, near, far, agent: near.agents.get(kind, key), own: far.agents.get(kind, key) };
  }

  it('calls keep their order, values, keys and errors', async () => {
    await using all = await scene();
    const { agent, near } = all;
    const notes = [new Date(7), new Map([[1n, undefined]]), undefined, null, 'x'.repeat(300_000)];
    expect(await Promise.all(notes.map((note) => agent.add(note)))).toEqual([1, 2, 3, 4, 5]);
    expect(await agent.notes()).toEqual(notes);
    expect(await agent.add(1, { idempotencyKey: 'k' })).toBe(6);
    expect(await near.call(agent.id, 1, { method: 'add', idempotencyKey: 'k' })).toBe(6);
    expect(await agent.add.attach('k').result()).toBe(6);
    expect(await all.own.add(1, { idempotencyKey: 'k' })).toBe(7);

    const [across, within] = await Promise.all([agent, all.own].map((one) => one.fail().catch((error) => error)));
    expect(across).toMatchObject({ code: 'HANDLER_FAILED', message: within.message, data: within.data });
    expect(across.cause).toMatchObject({ item: 'tea', cause: expect.any(RangeError) });
    expect(isNonRetryable(across)).toBe(true);
  });

  it('a started call is watched, approved and cancelled under the id that it has over there', async () => {
    await using all = await scene();
    const [first, second] = [await all.agent.ask.start('one?'), await all.agent.ask.start('two?')];
    for await (const { waitsFor } of first.watch()) if (waitsFor[0]?.question === 'one?') break;
    await second.cancel();
    await first.approve('go', { approved: true, by: 'ada' });
    expect(await first.result()).toBe(`link:${sender}/ada`);
    await expect(second.result()).rejects.toMatchObject({ code: 'WORKFLOW_FAILED', data: { state: 'cancelled' } });
    expect(await first.status()).toEqual(await all.far.workflows.get(first.id).status());
  });

  it('during a cut a query fails at once, while a call, a result and a view go on after it', async () => {
    await using all = await scene();
    const { sim, agent, near } = all;
    const views = near.agents.watch(agent.id)[Symbol.asyncIterator]();
    expect((await views.next()).value).toEqual([]);
    const next = views.next();
    const run = await agent.addSlowly.start('started');
    const waiting = [run.result(), agent.addSlowly('lost', { timeoutMs: 900_000 })];
    await sim.advance(1_000);
    await all.cutOff(all.shop);

    const before = sim.now;
    await expect(agent.notes()).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
    expect(sim.now).toBe(before);
    await expect(agent.add('late', { timeoutMs: 500 })).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
    sim.heal();
    expect(await Promise.all(waiting)).toEqual([1, 2]);
    expect((await next).value).toEqual(['started', 'lost']);
    await views.return?.();
  });

  it('a call takes effect once although the other side crashes, also without its definition', async () => {
    await using all = await scene();
    const calling = all.near.agents.get(kind.name, key)['addSlowly']?.('once', { timeoutMs: 900_000 });
    await all.sim.advance(1_000);
    all.sim.crash(all.far);
    const again = await all.sim.restart(all.far);
    await all.sim.advance(20_000);
    hosting(again, kind);
    expect(await calling).toBe(1);
    expect(await all.agent.notes()).toEqual(['once']);
  });

  it('a keyed call in a step outlasts a cut that is longer than its run is kept', async () => {
    await using all = await scene({ keepMs: 60_000 });
    const { sim, near, agent } = all;
    let attempts = 0;
    const add = (idempotencyKey: string) => {
      attempts += 1;
      return agent.addSlowly('once', { idempotencyKey });
    };
    const clerk = defineAgent({
      name: 'clerk',
      ...(sender !== 'hub' && { home: 'byKey' as const }),
      state: {},
      actions: { book: ({ flow }) => flow.step('book', ({ key }) => add(key)) },
    });
    const run = await near.agents.host(clerk).get('north').book.start();
    await sim.advance(1_000);
    await all.cutOff(all.shop);
    await sim.advance(120_000);
    expect((await run.status()).delay?.message).toContain('There is no connection to');
    sim.heal();
    expect([await run.result(), attempts]).toEqual([1, 1]);
    while ((await all.far.workflows.list({ agent: agent.id })).length > 0) await sim.advance(60_000);
  });

  it("a client has only the kind's open methods and its own calls, whatever the link allows", async () => {
    await using all = await scene();
    const agent = all.agent.id;
    const ada = await clientOf(all.near, 'ada', { agents: [agent], limits: { openWork: 5 } });
    const bob = await clientOf(all.near, 'bob', { agents: [{ name: agent, methods: ['clear'] }] });
    const call = { agent, method: 'add', key: 'k' };
    expect(await ada('agents call', { ...call, message: 1 })).toEqual({ result: 1 });
    expect(await ada('agents call', { ...call, message: 1, again: true })).toEqual({ result: 1 });
    const run = (await ada('agents attach', call)) as { id: string };
    expect(await ada('workflows result', run)).toEqual({ result: 1 });
    await expect(bob('workflows result', run)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    for (const method of ['clear', 'clear.start'])
      await expect(ada('agents call', { agent, method })).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    await bob('agents call', { agent, method: 'clear' });
    expect(await all.own.notes()).toEqual([]);
  });

  it('all else is refused at once', async () => {
    await using all = await scene();
    const { agents, streams, workflows } = all.near;
    const { id } = all.agent;
    const run = await all.agent.add.start(1);
    const attempts: (() => Promise<unknown>)[] = [
      () => all.agent.add.cast(1),
      () => Array.fromAsync(all.near.stream(id, 1, { method: 'notes' })),
      () => agents.start(kind.name, { id }),
      () => agents.stop(id),
      () => agents.move(id),
      () => agents.delete(id),
      () => agents.deleteAll(kind.name),
      () => agents.inspect(id),
      () => streams.get(`${id}/log`).append(1),
      () => Array.fromAsync(streams.get(`${id}/log`).read()),
      () => workflows.list({ agent: id }),
      () => run.history(),
      () => run.pause(),
      () => run.delete(),
    ];
    const before = all.sim.now;
    for (const attempt of attempts)
      await expect(attempt(), `${attempt}`).rejects.toMatchObject({ data: { reason: 'across-link' } });
    expect(all.sim.now - before).toBeLessThan(100);
  });
});

it("a burst beyond the link's limits waits its turn", async () => {
  await using fleet = await fleetOf(['north'], { grant: { ...onLedgers, limits: { openRequests: 8 } } });
  const all = fleet.shops[0].agents.get(ledger, 'all');
  await Promise.all(Array.from({ length: 50 }, (_, at) => all.add(at)));
  expect(await all.notes()).toHaveLength(50);
});

it('a view ends with its grant', async () => {
  await using fleet = await fleetOf(['north']);
  const views = fleet.shops[0].agents.watch('ledger/all')[Symbol.asyncIterator]();
  await views.next();
  const ending = expect(views.next()).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  await fleet.office.links.setGrant('north', {});
  await ending;
});

it('subjects that only look like those of a link stay apart, with their keys', async () => {
  await using fleet = await fleetOf(['north']);
  const { office } = fleet;
  const call = { agent: 'ledger/1', method: 'add', key: 'k' };
  const clientNamed = (subject: string) => clientOf(office, subject, { agents: [call.agent], limits: { openWork: 1 } });
  const [one, two] = [await clientNamed('link:abc/1'), await clientNamed('link:abc/2')];
  expect([await one('agents call', call), await two('agents call', call)]).toEqual([{ result: 1 }, { result: 2 }]);
  const run = (await one('agents attach', call)) as { id: string };
  await expect(two('workflows result', run)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  for (const client of [one, two]) await client('agents call', { ...call, method: 'ask.start' });
  await office.access.ban('link:abc');
  expect((await office.access.erase('1')).erased).toBe(0);
  expect(await one('workflows result', run)).toEqual({ result: 1 });
  expect(await office.workflows.list({ open: true })).toHaveLength(2);
});

it('the first query of a site that has just started waits for its link', async () => {
  await using fleet = await fleetOf(['north']);
  fleet.sim.crash(fleet.shops[0]);
  const shop = await fleet.sim.restart(fleet.shops[0]);
  expect(await shop.agents.get(ledger, 'all').notes()).toEqual([]);
});

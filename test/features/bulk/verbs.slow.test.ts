import { expect, test } from 'vitest';
import { keys, openScene, reasons } from './scene.ts';

test('a rerun that fails again is selected neither by its change nor by a repeat', async () => {
  const { mesh, payment, provider, charge, chargesOf } = await openScene();
  mesh.agents.host(payment);
  provider.isDown = true;
  await charge(keys(4));
  const failed = mesh.workflows.select('kind=payment state=failed');
  expect(await failed.rerun({ dryRun: true })).toMatchObject({ state: 'planned', done: 4 });
  const first = await failed.rerun({ perSecond: 2, again: true });
  expect(reasons(first)).toMatch(/^4 failed .*the provider is down$/);
  expect(reasons(await failed.rerun())).toMatch(/^4 skipped it was run again already\n4 skipped .*--again$/);
  provider.isDown = false;
  await Promise.all([failed.rerun({ again: true }), failed.rerun({ again: true })]);
  expect(await chargesOf(keys(4))).toEqual([1, 1, 1, 1]);
});

test('sleeping agents get a call once for each key, and the log tells who made it', async () => {
  const { mesh, payment, charge, chargesOf } = await openScene();
  mesh.agents.host(payment);
  await charge(keys(3));
  const all = mesh.agents.select('kind=payment');
  const { id, done, total } = await all.call('charge', undefined, { by: 'ada', reason: 'fee' });
  expect([done, total]).toEqual([3, 3]);
  const log = (options = {}) => Array.fromAsync(mesh.operationsLog.list(options));
  expect(await log()).toMatchObject([{ verb: 'agents call', target: `kind=payment as ${id}`, by: 'ada' }]);
  expect(await log({ about: 'ada' })).toHaveLength(1);
  expect(await log({ target: 'payment/101' })).toMatchObject([{ by: 'ada', reason: 'fee', partOf: id }]);
  expect(reasons(await all.call('charge'))).toMatch(/^3 skipped .*--key$/);
  await all.call('charge', undefined, { key: 'second' });
  expect(await chargesOf(keys(3))).toEqual([3, 3, 3]);
});

test('calls and reruns for paused agents are stored, and the report says that they wait', async () => {
  const { sim, mesh, payment, provider, charge, chargesOf } = await openScene();
  mesh.agents.host(payment);
  await charge(['a']);
  provider.isDown = true;
  await charge(['a']);
  provider.isDown = false;
  const all = mesh.agents.select('kind=payment');
  expect(await all.pause()).not.toHaveProperty('id');
  const waits = '1 done its new run waits until its agent is unpaused';
  expect(reasons(await mesh.workflows.select('state=failed').rerun())).toBe(waits);
  expect(reasons(await all.call('charge'))).toBe(waits);
  expect(reasons(await mesh.agents.select('key=a').unpause())).toContain('its whole kind is paused');
  expect(await chargesOf(['a'])).toEqual([1]);
  await all.unpause();
  await sim.advance(5_000);
  expect(await chargesOf(['a'])).toEqual([3]);
});

test('deletions spare open runs, owed messages and, if asked, keys', async () => {
  const { sim, mesh, payment, provider, charge, startRuns } = await openScene();
  mesh.agents.host(payment);
  await charge(['a']);
  await startRuns(2);
  await mesh.workflows.get('100').cancel();
  provider.isDown = true;
  await mesh.agents.get(payment, 'a').remind('a');
  await sim.advance(1_000);
  expect(reasons(await mesh.agents.select('kind=payment').delete())).toMatch(/^1 skipped it has owed/);
  const all = mesh.workflows.select('all');
  expect(await all.delete({ keepKeys: true })).toMatchObject({ done: 2, skipped: 3 });
  expect(reasons(await all.delete({ includeOwed: true }))).toMatch(/frees its idempotency key.*never take effect/s);
  expect(await Array.fromAsync(all)).toMatchObject([{ id: '101' }]);
});

test('cancelling by origin ends a chain that grows faster than the pace', async () => {
  const { sim, mesh, payment } = await openScene();
  sim.slowDisk(mesh, 5);
  const { id } = await mesh.agents.host(payment).get('a').spread.start('x');
  const chain = mesh.workflows.select({ origin: id });
  while ((await chain.count()).total < 10) await sim.advance(10);
  expect((await mesh.workflows.select({ origin: id, depth: 0 }).cancel({ dryRun: true })).notes).toEqual([]);
  const { items } = await chain.page({ limit: 1 });
  await expect(mesh.workflows.select({ origin: items[0]?.id }).cancel()).rejects.toMatchObject({
    data: { origin: id },
  });
  await expect(mesh.workflows.select('origin=typo').cancel()).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(await chain.cancel({ perSecond: 5 })).toMatchObject({ state: 'done', failed: 0 });
  expect(await mesh.workflows.list({ open: true })).toEqual([]);
});

test('slips are refused before anything is stored', async () => {
  const { mesh, payment } = await openScene();
  mesh.agents.host(payment);
  expect(() => mesh.workflows.select({}).cancel()).toThrow('they are empty');
  for (const verb of ['pause', 'unpause', 'delete'] as const)
    await expect(mesh.agents.select('kind=payment,paymnt')[verb]()).rejects.toThrow("the kind 'paymnt'");
  await expect(mesh.agents.select('kind=payment').call('charg')).rejects.toThrow("Did you mean 'charge'");
  await expect(mesh.workflows.select('all').cancel({ dryrun: true } as object)).rejects.toThrow('dryRun');
  expect([await mesh.workflows.list(), await Array.fromAsync(mesh.agents.paused())]).toEqual([[], []]);
});

test.each(['state=failed', 'workflow!=checkout rerun=false'])(
  'a callee is not rerun beside its caller: %s',
  async (terms) => {
    const { sim, mesh, payment, provider, chargesOf } = await openScene();
    mesh.agents.host(payment);
    mesh.workflows.define('checkout', (flow) => flow.call(payment, 'called').charge());
    const order = mesh.workflows.define('order', async (flow) => {
      await flow.send(payment, 'sent').charge();
      await flow.child('checkout');
    });
    provider.isDown = true;
    await order.start();
    await sim.advance(1_000);
    provider.isDown = false;
    expect(await mesh.workflows.select('agent=payment/called').rerun()).toMatchObject({ done: 0, skipped: 1 });
    const failed = mesh.workflows.select(terms);
    expect(await failed.rerun({ dryRun: true })).toMatchObject({ done: 2, failed: 0 });
    expect(reasons(await failed.rerun({ perSecond: 1 }))).toMatch(
      /^2 done\n. skipped its parent or caller has failed too/,
    );
    expect(await chargesOf(['sent', 'called'])).toEqual([1, 1]);
  },
);

test('an erasure deletes the ended changes that name the user, and reports the open ones', async () => {
  const { mesh, payment, charge } = await openScene();
  mesh.agents.host(payment);
  await charge(['ada', 'bo']);
  await mesh.agents.select('kind=payment').call('open');
  const ofBo = await mesh.agents.select('key=bo').call('charge');
  const open = await mesh.agents.select('key=ada,bo').call('charge', null, { perSecond: 0.1, wait: false });
  expect((await mesh.access.erase('ada', { kinds: ['payment'] })).kept).toEqual([
    { type: 'run', name: open.id, reason: 'open' },
  ]);
  expect(await mesh.workflows.list({ workflow: 'quorate.bulk' })).toMatchObject([{ id: open.id }, { id: ofBo.id }]);
});

test('a cancel counts the runs whose steps hang, and its repeat ends them', async () => {
  const { sim, mesh } = await openScene();
  const job = mesh.workflows.define('job', (flow, hangs: boolean) =>
    hangs ? flow.step('provider', () => new Promise(() => undefined)) : flow.event('never'),
  );
  for (const hangs of [true, true, false]) await job.start(hangs);
  await sim.advance(2_000);
  const open = mesh.workflows.select('workflow=job open=true');
  const first = await open.cancel();
  expect(reasons(first)).toBe('2 done it was still being undone after a second\n1 done');
  expect(first.notes).toEqual([
    expect.stringContaining(`quorate workflows cancel --where change=${first.id} open=true`),
  ]);
  expect(reasons(await open.cancel())).toBe('2 skipped it is being undone already');
  await sim.advance(10_000);
  for (const dryRun of [true, false])
    expect(reasons(await open.cancel({ dryRun }))).toMatch(/^2 done its undoing has stalled.*starts again$/);
  expect((await open.count()).total).toBe(0);
});

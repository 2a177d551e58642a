/** What the operations log says of commands, of clients and of code. */
import { userInfo } from 'node:os';
import { expect, it, onTestFinished } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import { guarded } from '../../../src/control/access/guard.ts';
import { loggedTargets } from '../../../src/control/logged-operations.ts';
import type { Fields, Input, OperationContext } from '../../../src/control/operation.ts';
import { operationsByHeading } from '../../../src/control/operations.ts';
import { dashboardHandler } from '../../../src/http.ts';
import { createMesh, defineAgent, type Mesh } from '../../../src/index.ts';
import { run } from '../../cli/ran.ts';
import { runtimeFolder } from '../../cli/runtime-folder.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

const quorate = (line: string) => run(...line.split(' ')).then(({ out, err }) => out + err);
const operations = new Map(
  Object.values(operationsByHeading)
    .flat()
    .map((one) => [one.name, one]),
);
const order = defineAgent({ name: 'order', state: { cents: 0 }, actions: { place: ({ state }) => ++state.cents } });

/** Returns a function that asks as the dashboard of this operator does. */
function pageOf(mesh: Mesh, operator: string) {
  const token = 'a-token-of-the-dashboard-that-is-long';
  const answer = dashboardHandler(mesh, { token, path: '/page', changes: true, operator: () => operator });
  return async (operation: string, input: object): Promise<string> => {
    const body = JSON.stringify({ operation, input });
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    return (await answer(new Request('http://localhost/page/ask', { method: 'POST', headers, body }))).text();
  };
}

async function scene() {
  const runtime = runtimeFolder('quorate-log-');
  onTestFinished(() => runtime.remove());
  const mesh = await createMesh({ logger: quiet });
  onTestFinished(() => mesh.stop());
  await serveControl(mesh);
  const refund = mesh.workflows.define('refund', (flow) => flow.approve('manager', 'Refund?'));
  await refund.start(undefined, { id: 'refund-1' });
  const entries = () =>
    Array.fromAsync(mesh.operationsLog.list(), ({ by, verb, target, reason }) => [by, verb, target, reason]);
  const ask = (name: string, input: Input<Fields>, client?: OperationContext['client']) =>
    guarded(operations.get(name)!).run(mesh, input, {
      signal: new AbortController().signal,
      client,
    } as OperationContext);
  return { mesh, orders: mesh.agents.host(order), entries, ask };
}

it('says who has cancelled, deleted and banned what and why, once, and nothing of what has failed', async () => {
  const { mesh, orders, entries } = await scene();
  for (const key of 'ab') await orders.get(key).place();
  await quorate('workflows cancel refund-1 --reason fraud');
  await quorate('workflows cancel nothing');
  await quorate('agents delete order/a --operator bo --reason duplicate');
  await mesh.agents.delete('order/b');
  await mesh.agents.delete('order/never');
  await quorate('access ban cy');
  const me = userInfo().username;
  expect(await entries()).toEqual([
    [me, 'access ban', 'cy', undefined],
    [undefined, 'agents delete', 'order/b', undefined],
    ['bo', 'agents delete', 'order/a', 'duplicate'],
    [me, 'workflows cancel', 'refund-1', 'fraud'],
  ]);
  expect(await quorate('workflows show refund-1')).toMatch(/workflows cancel +refund-1 +fraud/);
  expect(await quorate('inspect order/a')).toMatch(/was deleted at .* by bo \(duplicate\)/);
  expect(await quorate('log order --limit 1')).toMatch(/code on .* order\/b.*\nThere are older entries/);
  await orders.get('a').place();
  expect(await quorate('inspect order/a')).toMatch(/bo +agents delete/);
});

it('records a change that has failed in part, and none that has changed nothing', async () => {
  const { mesh, entries } = await scene();
  await mesh.coordination.tasks('mail').add(['a', 'b'].map((key) => ({ key, input: 1 })));
  await mesh.workflows.get('refund-1').cancel();
  await expect(mesh.workflows.get('refund-1').result()).rejects.toThrow('cancelled');
  expect(await quorate('tasks cancel mail x y --operator bo')).toContain(
    "No task 'x', 'y' in 'mail' is open. (NOT_FOUND)",
  );
  expect(await quorate('tasks cancel mail x a --operator bo')).toContain('Cancelled 1 other task.');
  expect(await quorate('tasks delete mail a b --operator bo')).toContain('Deleted 1 other task.');
  expect(await quorate('workflows delete refund-1 nothing --operator bo')).toContain('Deleted 1 run before it.');
  expect(await entries()).toEqual([
    ['bo', 'workflows delete (in part)', 'refund-1 nothing', undefined],
    ['bo', 'tasks delete (in part)', 'mail a b', undefined],
    ['bo', 'tasks cancel (in part)', 'mail x a', undefined],
  ]);
});

it('records no value, and none of what programs send all day', async () => {
  const { entries, ask } = await scene();
  await ask('map set', { map: 'prices', key: 'tea', value: 1 });
  await quorate('map set prices tea secret --operator bo');
  expect(await entries()).toEqual([['bo', 'map set', 'prices tea', undefined]]);
});

it('lets neither a client nor a page act in the name of another, and shows a client no entries', async () => {
  const { mesh, entries, ask } = await scene();
  const runs = [{ name: 'refund-1', can: ['read', 'manage'] }] as const;
  const client = await mesh.access.verify(await mesh.access.grant({ subject: 'ada', runs }));
  await expect(async () => ask('workflows pause', { id: 'refund-1', operator: 'bo' }, client)).rejects.toThrow(
    'acts as its subject',
  );
  await ask('workflows pause', { id: 'refund-1' }, client);
  expect(await ask('workflows show', { id: 'refund-1' }, client)).not.toHaveProperty('operations');
  await expect(async () => ask('log', {}, client)).rejects.toThrow('administration');

  const click = pageOf(mesh, 'cy');
  const where = 'workflow=refund';
  for (const [operation, input] of [
    ['workflows cancel', { id: 'refund-1', operator: 'bo' }],
    ['workflows approve', { id: 'refund-1', name: 'manager', by: 'bo' }],
    ['workflows approve-each', { where, by: 'bo' }],
    ['with-progress', { name: 'workflows cancel-each', input: { where, operator: 'bo' } }],
  ] as const)
    expect(await click(operation, input), operation).toContain('This page acts as cy');
  await click('workflows cancel', { id: 'refund-1' });
  expect((await entries()).map(([by]) => by)).toEqual(['cy', 'subject:ada']);
});

it('names one person in an approval and in its entry, and calls a rejection a rejection', async () => {
  const { mesh, entries, ask } = await scene();
  const click = pageOf(mesh, 'oncall');
  const name = 'manager';
  const ways: Record<string, (id: string) => unknown> = {
    'oncall approve': (id) => click('workflows approve', { id, name }),
    'oncall reject': (id) => click('workflows approve', { id, name, reject: true }),
    'oncall approve all': (id) => click('workflows approve-each', { where: `id=${id}` }),
    'oncall reject all': (id) => click('workflows approve-each', { where: `id=${id}`, reject: true }),
    'bo approve': (id) => quorate(`workflows approve ${id} ${name} --operator bo`),
    'cy reject': (id) => ask('workflows approve', { id, name, reject: true, operator: 'cy' }),
  };
  for (const [way, answer] of Object.entries(ways)) {
    const [by, verb] = way.split(' ');
    const run = await mesh.workflows.start('refund', undefined, { id: way.replaceAll(' ', '-') });
    for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) break;
    await answer(run.id);
    if (verb === 'approve') expect(await run.result(), way).toMatchObject({ by });
    else await expect(run.result(), way).rejects.toThrow(`was not approved by ${by}`);
    expect((await entries())[0]?.slice(0, 2), way).toEqual([by, `workflows ${verb}`]);
  }
});

it('keeps the entries of an erased user, without her name and their reasons', async () => {
  const { orders, entries } = await scene();
  for (const key of ['ada/1', 'ada/2']) await orders.get(key).place(undefined, { subject: 'ada' });
  await quorate('agents delete order/ada/1 --operator bo --reason ada-asked');
  await quorate('access ban adam --operator bo --reason spam');
  await quorate('access erase ada --operator bo');
  expect(await entries()).toEqual([
    ['bo', 'access erase', '', undefined],
    ['bo', 'access ban', 'adam', 'spam'],
    ['bo', 'agents delete', 'order/…', undefined],
  ]);
});

it('covers each command that ends or holds up something, by fields that it has', () => {
  for (const [name, fields] of Object.entries(loggedTargets))
    expect(Object.keys(operations.get(name)!.input), name).toEqual(expect.arrayContaining(fields as string[]));
  const lacking = [...operations.values()].filter(
    ({ name, isReading, input }) =>
      !isReading && /cancel|delete|pause|import|ban|erase|approve|answer|abstain/.test(name) && !('operator' in input),
  );
  // Only programs send that one, for a provider's Retry-After.
  expect(lacking.map(({ name }) => name)).toEqual(['limits pause']);
});

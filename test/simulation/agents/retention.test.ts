/** When space is short, runs with a key are deleted last, their keys stay, and health warns before. */
import { describe, expect, it } from 'vitest';
import { callKeyOf, generatedKey, runIdOf } from '../../../src/base/access/owned-ids.ts';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { half } from '../seeds.ts';

const dayMs = 86_400_000;
const page = 'x'.repeat(16_000);

async function shop({
  home,
  accounts,
  writers,
  skipIdle = false,
}: {
  home?: 'byKey' | 'spread';
  accounts?: number;
  writers?: number;
  skipIdle?: boolean;
} = {}) {
  const node = { coordination: { quotaBytes: 1 << 20 }, logLevel: 'error' } as const;
  const sim = await simulateMesh({ nodes: [node, { ...node, ...(home && { home: 'eu' }) }], validators: 1, skipIdle });
  const [mesh, host] = sim.nodes;
  let charges = 0;
  const options = (keepMs?: number) => ({ ...(home && { home }), ...(keepMs && { keepMs }) });
  const account = defineAgent({
    name: 'account',
    ...options(accounts),
    actions: { pay: ({ flow }) => flow.step('charge', () => ++charges) },
  });
  const writer = defineAgent({
    name: 'writer',
    ...options(writers),
    actions: { write: () => page, later: ({ alarms }) => alarms.set('write', { delayMs: 0 }) },
  });
  host.agents.host(account);
  host.agents.host(writer);
  host.workflows.define('print', () => page);
  const warnings = () =>
    host
      .health()
      .findings.filter(({ check }) => check.includes('idempotency'))
      .map(({ found }) => found);
  warnings();
  return {
    sim,
    mesh,
    warnings,
    writer: mesh.agents.get(writer, 'eu/bo'),
    pay: () => mesh.agents.get(account, 'eu/ada').pay(undefined, { idempotencyKey: 'order-17' }),
    storage: () => (home ? mesh.homes.at('eu') : mesh.coordination).storage(),
    /** Writes more than the quota. */
    async fill(write: (n: number) => Promise<unknown>) {
      for (let n = 0; n < 70; n++) await write(n).then(() => sim.advance(3_000));
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}
type Shop = Awaited<ReturnType<typeof shop>>;

async function finishTask({ mesh }: Shop, queue: string, task: { key?: string; input: string }) {
  const tasks = mesh.coordination.tasks(queue);
  await tasks.add(task);
  await (await tasks.take())?.finish(null);
}

it.each<[string, (t: Shop, n: number) => Promise<unknown>]>([
  ['calls', (t) => t.writer.write()],
  ['started calls', (t) => t.writer.write.start()],
  ['alarms', (t) => t.writer.later()],
  [
    'calls of a client',
    (t, n) => t.writer.write(undefined, { idempotencyKey: callKeyOf('bo', generatedKey(`${n}`.padStart(32, '0'))) }),
  ],
  ['runs', (t) => t.mesh.workflows.start('print')],
  ['tasks', (t) => finishTask(t, 'pages', { input: page })],
])('%s without a key push out no key of a call, run or task', async (_, write) => {
  await using t = await shop({ writers: Number.POSITIVE_INFINITY });
  await t.pay();
  const run = await t.mesh.workflows.start('print', undefined, { id: 'invoice' });
  const key = 'c4ca4238a0b923820dcc509a6f75849b';
  await finishTask(t, 'mails', { key, input: 'Paid' });
  await t.fill((n) => write(t, n));
  expect((await t.storage()).forgotten).toBeGreaterThan(10);
  expect([await t.pay(), t.warnings()]).toEqual([1, []]);
  expect([await run.status(), await t.mesh.coordination.tasks('mails').get(key)]).toMatchObject([
    { state: 'done' },
    { state: 'done' },
  ]);
});

describe.each(half([{}, { home: 'byKey' }, { home: 'spread' }] as const))('with %o', (where) => {
  it('health warns before the first result goes, and its key then refuses a repeat', async () => {
    await using t = await shop(where);
    const seen = new Set<string>();
    await t.fill(async (n) => {
      seen.add(`${await t.pay().catch(({ cause }) => cause.code)} ${/will be|are/.exec(`${t.warnings()}`) ?? 'well'}`);
      await t.writer.write(undefined, { idempotencyKey: `page-${n}` });
    });
    expect([...seen].slice(0, 2)).toEqual(['1 well', '1 will be']);
    expect([...seen].at(-1)).toBe('CONFLICT are');
    expect(t.mesh.health().ready).toBe(true);
  });

  it("a kind's keepMs is not cut short", async () => {
    await using t = await shop({ ...where, accounts: 30 * dayMs });
    await t.pay();
    await t.fill((n) => t.writer.write(undefined, { idempotencyKey: `page-${n}` }));
    expect([await t.pay(), (await t.storage()).keyForgottenAt]).toEqual([1, expect.any(Number)]);
  });
});

it('the ids of runs and the keys of tasks last for their stated time, however full the storage is', async () => {
  await using t = await shop({ skipIdle: true });
  const print = () => t.mesh.workflows.start('print', undefined, { id: 'invoice' });
  await Promise.all([t.pay(), print(), finishTask(t, 'mails', { key: 'receipt', input: 'Paid' })]);
  await t.fill((n) => t.writer.write(undefined, { idempotencyKey: `page-${n}` }));
  await expect(print()).rejects.toMatchObject({ code: 'CONFLICT', message: expect.stringContaining('not repeated') });
  expect(await t.mesh.coordination.tasks('mails').get('receipt')).toMatchObject({ state: 'done' });
  await t.sim.advance(6.9 * dayMs);
  await expect(t.pay()).rejects.toMatchObject({ cause: { code: 'CONFLICT' } });
  await t.sim.advance(0.2 * dayMs);
  expect([await t.pay(), (await print()).id]).toEqual([2, 'invoice']);
  expect(await t.mesh.coordination.tasks('mails').get('receipt')).toBeUndefined();
});

it("a key ends with its kind's keepMs, which is at least a minute", async () => {
  await using t = await shop({ accounts: 60_000 });
  const charges = [];
  for (const ms of [0, 55_000, 10_000]) charges.push(await t.sim.advance(ms).then(t.pay));
  expect(charges).toEqual([1, 1, 2]);
  expect(() => defineAgent({ name: 'brief', keepMs: 1_000, actions: { pay() {} } })).toThrow('at least 60000');
});

it('a key that was passed over leaves nothing behind when its agent is deleted', async () => {
  await using t = await shop();
  await t.pay();
  await t.fill(() => t.writer.write());
  await t.mesh.agents.delete('account/eu/ada');
  for (let n = 0; n < 53; n++)
    await t.mesh.coordination
      .map('pages')
      .set(`${n}`, page)
      .then(() => t.sim.advance(3_000));
  const { level, keysAtRisk } = await t.storage();
  expect([level, keysAtRisk]).toEqual(['warning', undefined]);
});

it('the mark of a generated key does not change the id of its run', () => {
  const marked = callKeyOf('ada', generatedKey('0'.repeat(32)));
  expect(marked).toMatch(/^\t00[\da-f]{32}$/);
  expect(runIdOf('a/b', 'm', marked)).toBe(runIdOf('a/b', 'm', `\t${marked.slice(3)}`));
});

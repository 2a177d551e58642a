/** What the dashboard says of a simulated mesh that has more work than fits its pages. */
import { expect, it, onTestFinished } from 'vitest';
import { surveyOf } from '../../../src/base/reporting/activity.ts';
import type { OperationContext } from '../../../src/control/operation.ts';
import { ask } from '../../../src/control/operations.ts';
import { readHeld } from '../../../src/control/overview/agreed-state.ts';
import { ApplicationReader } from '../../../src/control/overview/application.ts';
import { CensusTaker } from '../../../src/control/overview/census.ts';
import { concernsOf, concernsOfWork } from '../../../src/control/overview/concerns.ts';
import type { RunPage } from '../../../src/control/overview/details.ts';
import { headlineOf } from '../../../src/control/overview/headline.ts';
import { standingHeadings } from '../../../src/control/overview/standings.ts';
import { defineAgent, type Mesh, NonRetryableError } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { openShops, safe, shop, till } from '../../simulation/links/operating/shops.ts';

const { signal } = new AbortController();
const times = <Item>(length: number, make: (at: number) => Item) =>
  Promise.all(Array.from({ length }, (_, at) => make(at)));

async function one<Answer>(mesh: Mesh, name: string, input: object): Promise<Answer> {
  const [answer] = await Array.fromAsync(ask(mesh, name, input, { signal, operator: 'ada' } as OperationContext));
  return answer as Answer;
}

async function scene() {
  const sim = await simulateMesh({ nodes: [{ logger: quiet }] });
  onTestFinished(() => sim.stop());
  const mesh = sim.nodes[0] as Mesh;
  async function look(findings = mesh.health().findings) {
    const held = await readHeld(mesh, signal);
    const application = await new ApplicationReader(mesh).read(held, signal);
    const census = await new CensusTaker(mesh).read(held.runs, [], signal);
    const nodes = { members: [], agents: [], agreement: { validators: [], quorum: 0 } };
    const parts = { ...nodes, ...held, ...application, census };
    const concerns = concernsOf(findings, parts, Date.now());
    return { parts, concerns, headline: headlineOf({ concerns, isLooking: false }).text };
  }
  return { sim, mesh, look };
}

const order = defineAgent({
  name: 'order',
  actions: { refund: ({ flow }) => flow.approve('pay'), cancel: ({ flow }) => flow.approve('stop') },
});

it('counts all approvals between older and newer runs that sleep', async () => {
  const { sim, mesh, look } = await scene();
  const nap = mesh.workflows.define('nap', (flow) => flow.sleep(86_400_000));
  const refund = mesh.workflows.define('refund', (flow) => flow.approve('pay'));
  await times(101, () => nap.start());
  await times(105, () => refund.start());
  await times(101, () => nap.start());
  await sim.advance(1_000);
  const { headline, concerns } = await look();
  expect(headline).toBe('105 things need your decision.');
  expect(concerns).toMatchObject([
    { what: 'refund has 105 open approvals: pay', acts: [{ label: 'Approve 100' }, {}] },
  ]);
});

it('names a workflow without a host behind a page of other waiting runs', async () => {
  const { sim, mesh, look } = await scene();
  await mesh.workflows.start('rare', null, { id: 'forgotten' });
  await times(101, () => mesh.workflows.start('common', null));
  await sim.advance(1_000);
  expect((await look()).concerns.map(({ what }) => what)).toEqual([
    expect.stringMatching(/ and others are waiting$/),
    'forgotten is waiting',
  ]);
});

it("leads from an action's approvals to its kind, and takes their rejection for no failure", async () => {
  const { sim, mesh, look } = await scene();
  const orders = mesh.agents.host(order);
  await times(30, (at) => orders.get(`${at}`).refund.start());
  await sim.advance(1_000);
  const [card] = (await look()).concerns;
  expect(card?.about).toEqual({ sort: 'kind', id: 'order' });
  const [, reject] = card?.acts ?? [];
  const report = await one(mesh, `${reject?.operation}`, { ...reject?.input, note: 'too late' });
  expect(report).toMatchObject({ verb: 'workflows reject', done: 30 });
  await sim.advance(15_000);
  expect(await mesh.workflows.select('state=failed').count()).toMatchObject({ total: 30 });
  const { headline, parts } = await look();
  expect(headline).toBe('All is well.');
  expect(parts.failures?.groups).toEqual([]);
  expect(Math.max(...parts.activity.kinds.flatMap(({ failures }) => failures))).toBe(0);
  expect(concernsOfWork(parts, parts.runs[0]?.endedAt ?? 0), 'for the doctor').toEqual([]);
});

it('has a row for each body of a reply, and no alarm once all is retried', async () => {
  const { sim, mesh, look } = await scene();
  let isDown = true;
  const mailer = defineAgent({
    name: 'mailer',
    actions: {
      all: ({ send }) => void [0, 1, 2].map((to) => send<{ mail(to: number): void }>('mailer', `${to}`).mail(to)),
      mail(_, to: number) {
        if (isDown) throw new NonRetryableError(`400 ${JSON.stringify({ error: to ? 'bounced' : 'too_long', to })}`);
      },
    },
  });
  await mesh.agents.host(mailer).get('main').all();
  await sim.advance(15_000);
  const { findings } = mesh.health();
  expect(findings.map(({ check }) => check)).toContain('messages');
  const rows = (await look()).parts.failures?.groups ?? [];
  expect(rows.map(({ error }) => error?.replace(/.*400 /, ''))).toEqual([
    '{"error":"bounced","to":#}',
    '{"error":"too_long","to":#}',
  ]);
  isDown = false;
  for (const { operation, input } of rows.flatMap(({ acts }) => acts)) await one(mesh, operation, input);
  expect((await look(findings)).headline).toBe('All is well.');
});

it('says on its page that a run is halted', async () => {
  const { sim, mesh } = await scene();
  const ship = mesh.workflows.define('ship', (flow) => flow.step('carrier', () => new Promise<null>(() => undefined)));
  const { id } = await ship.start();
  await sim.advance(1_000);
  expect(await one(mesh, 'workflows timeline', { id })).toMatchObject({ state: 'running', trouble: [] });
  await sim.advance(3_700_000);
  expect(await surveyOf(mesh).haltedRuns()).toEqual([id]);
  const trouble = [expect.stringContaining('takes far longer than is usual')];
  expect(await one(mesh, 'workflows timeline', { id })).toMatchObject({ state: 'halted', trouble });
});

it('gives one statement on a choice that leads, with the way to a verdict', async () => {
  const { sim, mesh } = await scene();
  const model = mesh.variables.choice('model', { choices: ['a', 'b'], default: 'a', learn: true });
  for (let at = 0; at < 2_000; at++) model.report(Number(at % 10 < 7), { value: 'b' });
  for (let at = 0; at < 40; at++) model.report(at % 2, { value: 'a' });
  await sim.advance(5_000);
  const { verdict } = model.explain();
  expect(verdict?.summary).toMatch(/not known yet .* 'b' leads, but there are too few trials of 'a' .* floor/);
  expect(standingHeadings(verdict)).not.toContain('Chance best');
});

it("opens a site's agent and run at the hub, as far as the site allows", async () => {
  const onTills = { agents: [{ prefix: 'till/', methods: ['print'], can: ['call', 'operate'] }] } as const;
  const { hub, shops } = await openShops([shop('a', onTills)]);
  await shops[0].agents.get(till, 'a').unjam();
  expect(JSON.stringify(await one(hub, 'agents unfold', { id: 'till/a' }))).toContain('isJammed');
  const [{ id } = { id: '' }] = await shops[0].workflows.list({ owed: true });
  const page = await one<RunPage>(hub, 'workflows timeline', { id });
  expect(page).toMatchObject({ state: 'failed', acts: [{ operation: 'workflows rerun', input: { id } }] });
  expect(page.trouble.join()).toContain('The printer is jammed.');
  expect(await one(hub, 'workflows unfold', { id })).toMatchObject({ excerpts: [{ label: 'Input', lines: ['1'] }] });
  expect(await one(hub, 'workflows select', { where: { id } })).toMatchObject({ items: [{ id }] });

  const closed = await shops[0].agents.get(safe, 'a').open.start();
  for (const [name, of] of [
    ['agents unfold', 'safe/a'],
    ['workflows timeline', closed.id],
    ['workflows unfold', closed.id],
  ] as const)
    await expect(one(hub, name, { id: of }), name).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
});

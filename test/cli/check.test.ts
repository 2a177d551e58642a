/** `quorate check` and `checkDeploy` before a deploy, and `doctor` after it. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { backupDataDir, type ControlServer, serveControl } from '../../src/admin.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { createMesh, defineAgent, type Mesh, type WorkflowRun } from '../../src/index.ts';
import { LocalMessaging } from '../../src/protocols/messaging/local.ts';
import { notDelivered } from '../../src/protocols/messaging/outcome.ts';
import { checkDeploy } from '../../src/testing.ts';
import { accountOf, effects, orderOf } from './deploys/shop.ts';
import { run } from './ran.ts';
import { type RuntimeFolder, runtimeFolder } from './runtime-folder.ts';

let mesh: Mesh;
let server: ControlServer;
let runtime: RuntimeFolder;
let folder: string;
let refund: WorkflowRun<unknown>;
const module = (name: string): string => join(import.meta.dirname, `deploys/${name}.ts`);

beforeAll(async () => {
  runtime = runtimeFolder('quorate-check-');
  folder = await mkdtemp(join(tmpdir(), 'quorate-check-test-'));
  const options = { dataDir: join(folder, 'node'), discover: false, coordination: { validators: ['self' as const] } };
  mesh = await createMesh({ mode: 'cluster', ...options });
  server = await serveControl(mesh);
  const ada = mesh.agents.host(accountOf('never')).get('ada');
  await ada.topUp(5);
  refund = await ada.refund.start('a', { subject: 'ada' });
  await ada.topUp.start(1);
  const order = await orderOf('reserve')(mesh).start(undefined, { id: 'order-1' });
  for await (const { waitsFor } of order.watch()) if (waitsFor.length > 0) break;
  for await (const { node, waitsFor } of refund.watch()) if (waitsFor.length > 0 && node === undefined) break;
  await backupDataDir(options.dataDir, join(folder, 'backup'));
});
afterAll(async () => {
  await server.stop();
  await mesh.stop();
  runtime.remove();
  await rm(folder, { recursive: true, force: true });
});

it.each(['mesh', 'backup'])('names what would break in a %s with its patch, and changes nothing', async (source) => {
  const flags = source === 'backup' ? ['--backup', join(folder, 'backup')] : [];
  const before = [[...effects], await refund.history()];
  const careless = await run('check', module('careless'), ...flags);
  expect(careless.out).toContain(`Run '${refund.id}' cannot continue: its step 1 was 'receipt'`);
  expect(careless.out).toContain("if (flow.patched('screen'))");
  expect(careless.out).toContain("Run 'order-1' cannot continue: its step 1 was 'reserve'");
  expect([careless.code, careless.out]).toEqual([exitCodes.failure, expect.stringContaining(': 2 would break.')]);
  expect(await run('check', module('patched'), ...flags)).toMatchObject({
    code: exitCodes.ok,
    out: '! Not checked: order (1). This code lacks them, or calls agents outside of steps.\nChecked 2 open runs and 1 stored state: none of these would break, but the check is incomplete.\n',
  });
  expect([effects, await refund.history()]).toEqual(before);
});

it('fails if the code has none of the open runs', async () => {
  expect(await run('check', module('renamed'))).toMatchObject({
    code: exitCodes.failure,
    out: expect.stringMatching(
      /Not checked: .*account\.refund.*\n.*stored states of account.*\n.*is this the right module\?/,
    ),
  });
});

it('fails with --strict if anything was not checked', async () => {
  expect((await run('check', module('patched'), '--strict')).code).toBe(exitCodes.failure);
});

it('replays a rerun that no node has begun, and counts the runs that are being undone', async () => {
  await using own = await createMesh();
  const workflow = orderOf('reserve')(own);
  const [paid, unpaid] = [await workflow.start(undefined), await workflow.start(undefined)];
  await paid.signal('paid').then(() => paid.result());
  for await (const { waitsFor } of unpaid.watch()) if (waitsFor.length > 0) break;
  await workflow.dispose();
  await unpaid.cancel();
  const { id } = await paid.rerun({ from: 2 });
  expect(await checkDeploy(own, orderOf('hold'))).toMatchObject({ problems: [{ id }], undoing: 1 });
});

it('names a state that cannot be migrated, a removed action and a version that is given up', async () => {
  const actions = { topUp: () => undefined };
  const migrate = () => {
    throw new Error('no plan');
  };
  const messages = async (code: Parameters<typeof checkDeploy>[1]) =>
    (await checkDeploy(mesh, code)).problems.map(({ message }) => message);
  expect(await messages(defineAgent({ name: 'account', actions, stateVersion: 2, migrate }))).toEqual(
    Array(3).fill("Agent 'account/ada' cannot wake: no plan"),
  );
  expect(await messages(defineAgent({ name: 'account', actions }))).toEqual([
    expect.stringContaining("no action 'refund'"),
  ]);
  expect(await messages((own) => own.workflows.define('order', () => 1, { version: 2 }))).toEqual([
    expect.stringContaining('Define it with since: 1'),
  ]);
});

it('lets no code call an agent outside of a step', async () => {
  const ada = mesh.agents.get(accountOf('never'), 'bob');
  const report = await checkDeploy(mesh, (own) => own.workflows.define('order', () => ada.topUp(1)));
  expect([report.skipped, await mesh.agents.inspect(ada.id)]).toMatchObject([{ order: 1 }, undefined]);
});

it('checks more runs than the control socket takes requests at once', async () => {
  const many = await Promise.all(Array.from({ length: 100 }, () => mesh.workflows.start('order')));
  for (const one of many) for await (const { waitsFor } of one.watch()) if (waitsFor.length > 0) break;
  expect((await run('check', module('careless'))).out).toContain('Checked 103 open runs and 1 stored state: 102 would');
  await Promise.all(many.map((one) => one.signal('paid').then(() => one.result())));
});

it('refuses code that defines nothing', async () => {
  expect(await run('check', module('shop'))).toMatchObject({
    code: exitCodes.usage,
    err: expect.stringMatching(/exports nothing/),
  });
  await expect(checkDeploy(mesh, [])).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  await expect(checkDeploy(mesh, () => undefined)).rejects.toThrow('defines no workflow');
});

it('doctor names a sleeping call that the deployed code cannot continue', async () => {
  const doctor = async () => (await run('doctor')).out;
  expect(await doctor()).not.toContain('cannot continue');
  mesh.agents.host(accountOf('always'), { replace: true });
  expect(await doctor()).toContain(`Run '${refund.id}' cannot continue`);
  mesh.agents.host(accountOf('patched'), { replace: true });
  expect(await doctor()).not.toContain('cannot continue');
});

it('doctor warns if a host does not answer, or has had no time for any sleeping call', async () => {
  using asking = vi.spyOn(LocalMessaging.prototype, 'callAt');
  asking.mockRejectedValue(notDelivered('host', 'unreachable'));
  expect((await run('doctor')).out).toContain('Waiting calls were not tried on the code of');
  asking.mockResolvedValue({ runs: 0, isWhole: false, problems: [] });
  expect((await run('doctor')).out).toContain('no time to try any waiting call');
});

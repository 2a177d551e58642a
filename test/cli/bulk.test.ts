/** The commands of bulk changes, in one process. */
import { expect, onTestFinished, test } from 'vitest';
import { serveControl } from '../../src/admin.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { describeReport } from '../../src/features/bulk/control/report-text.ts';
import { createMesh, defineAgent } from '../../src/index.ts';
import { run, runUntil } from './ran.ts';
import { runtimeFolder } from './runtime-folder.ts';

const order = defineAgent({
  name: 'order',
  state: { cents: 0 },
  actions: { add: ({ state }, cents: number) => (state.cents += cents) },
});

async function start() {
  const runtime = runtimeFolder('quorate-bulk-');
  const mesh = await createMesh();
  const server = await serveControl(mesh);
  onTestFinished(async () => {
    await server.stop();
    await mesh.stop();
    runtime.remove();
  });
  return mesh;
}

async function says(line: string, printed: string | RegExp, exitCode = 0): Promise<void> {
  const { code, out, err } = await run(...line.split(' '));
  expect(out + err, line).toMatch(printed);
  expect(code, line).toBe(exitCode);
}

test('agents', async () => {
  const mesh = await start();
  const orders = mesh.agents.host(order);
  await Promise.all([orders.get('a').add(-5), orders.get('b').add(5)]);
  const paused = () => Array.fromAsync(mesh.agents.paused(), ({ id, kind }) => id ?? kind);
  await says('agents call-each add 1 --where state.cents<0 --dry-run', /1 to change.*order\/a.*dry run/s);
  await says('agents call-each add 1 --where state.cents<0', '1 done');
  expect((await mesh.agents.inspect('order/a'))?.state).toEqual({ cents: -4 });
  await says('agents pause kind=order --dry-run', '1 to change');
  await says('agents pause kind=order --reason down', '1 done: the whole kind');
  await says('agents pause --where state.cents<0', '1 done');
  expect(await paused()).toEqual(['order', 'order/a']);
  await says('agents unpause kind=order', '1 done');
  await says('agents unpause id=order/a', '1 done');
  expect(await paused()).toEqual([]);
  await says('agents delete --where key=b --operator ada --reason test', '1 done');
  await says('inspect order/b', 'by ada (test)', exitCodes.noMatch);
  await says('agents pause', 'Which agents?', exitCodes.usage);
});

test('runs', async () => {
  const mesh = await start();
  const one = await mesh.workflows.start('w', null, { id: 'r' });
  await says('workflows cancel', 'Give an id, or --where', exitCodes.usage);
  await says('workflows cancel r --dry-run', '--dry-run needs --where', exitCodes.usage);
  await says('workflows delete r --where all', 'cannot be combined', exitCodes.usage);
  await says('workflows cancel --where stat=failed', "'state'", exitCodes.usage);
  await says('workflows cancel --where all --until 1h', 'Nothing matches', exitCodes.noMatch);
  for (const [verb, state] of Object.entries({ pause: 'paused', resume: 'waiting', cancel: 'cancelled' })) {
    await says(`workflows ${verb} --where workflow=w --operator ada`, '1 done');
    expect(await one.status()).toMatchObject({ state });
  }
  await says('workflows show r', /ada +workflows cancel +r, in bulk-/);
  await says('workflows rerun --where state=cancelled --dry-run --json', '"done":1');
  await says('workflows rerun --where state=cancelled --from verdict --dry-run', "no step named 'verdict'");
  await says('workflows rerun --where state=cancelled --ask-again', 'nothing to ask again');
  await says('workflows delete --where all --no-wait', 'quorate workflows progress bulk-');
  await expect.poll(() => mesh.workflows.list({ workflow: 'w' })).toEqual([]);
});

test('terms in the wrong place get a hint', async () => {
  await start();
  for (const reading of ['workflows', 'workflows list', 'agents search', 'agents export'])
    await says(`${reading} --where kind=order`, 'give the terms without --where', exitCodes.usage);
  for (const changing of ['workflows rerun', 'workflows cancel', 'agents delete']) {
    await says(`${changing} kind=order since=1h`, 'put --where before the terms', exitCodes.usage);
    await says(`${changing} kind=order`, 'put --where before it', exitCodes.noMatch);
  }
  await says('workflows rerun r', /^(?!.*--where)/s, exitCodes.noMatch);
  await says('agents resume kind=order', 'quorate agents unpause', exitCodes.usage);
});

test('a command that loses its node says that the change goes on', async () => {
  const mesh = await start();
  for (const id of ['a', 'b', 'c']) await mesh.workflows.start('w', null, { id });
  const line = 'workflows cancel --where all --per-second 0.1';
  const { code, err } = await runUntil(new AbortController().signal, () => void mesh.stop(), ...line.split(' '));
  expect(err).toMatch(/✗ .* The change is stored\. .*quorate workflows progress bulk-/);
  expect(code).not.toBe(exitCodes.ok);
});

test('a report that counts fewer items than its total says that the change has ended', async () => {
  const mesh = await start();
  await mesh.workflows.start('w', null);
  const report = await mesh.workflows.select('all').cancel();
  expect(describeReport(report)).not.toContain('The change has ended');
  expect(describeReport({ ...report, total: 2 })).toContain('The change has ended');
});

/** `quorate workflows`: a person sees what a run waits for, and answers. */
import { userInfo } from 'node:os';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { exitCodes } from '../../../src/cli/exit-codes.ts';
import { runCli } from '../../../src/cli/program.ts';
import { readHeld } from '../../../src/control/overview/agreed-state.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { type RuntimeFolder, runtimeFolder } from '../../cli/runtime-folder.ts';

let mesh: Mesh;
let server: ControlServer;
let runtime: RuntimeFolder;
/** Of the last command. */
let code: number;

beforeEach(async () => {
  runtime = runtimeFolder('quorate-workflows-');
  mesh = await createMesh({ name: 'here' });
  server = await serveControl(mesh);
  mesh.workflows.define('release', async (flow, tag: string) => {
    await flow.step('build', () => `app:${tag}`);
    const { by } = await flow.approve('publish', { tag });
    return `${tag} by ${by}`;
  });
});
afterEach(async () => {
  await server.stop();
  await mesh.stop();
  runtime.remove();
});

async function quorate(...args: string[]): Promise<string> {
  let told = '';
  const write = (text: string): void => {
    told += text;
  };
  const terminal = { out: write, err: write, isTty: false, columns: 100 };
  code = await runCli(['workflows', ...args], terminal, new AbortController().signal);
  return told;
}

it('keeps an old open run in the overview, behind a hundred newer ones', async () => {
  await mesh.workflows.start('release', 'v1', { id: 'old' });
  const quick = mesh.workflows.define('quick', async () => null);
  await Promise.all(Array.from({ length: 100 }, async () => (await quick.start(null)).result()));
  const { runs } = await readHeld(mesh, new AbortController().signal);
  expect(runs.map(({ id }) => id)).toContain('old');
});

it('starts a run, shows what it asks, and answers', async () => {
  await quorate('start', 'release', 'v2', '--id', 'r2');
  const run = mesh.workflows.get('r2');
  for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) break;
  expect(await quorate()).toMatch(/^r2 +release +running +1 +here +\d+ s +approval publish \(q\S+\)$/m);
  expect(await quorate('pause', 'r2')).toContain('r2 (release) is paused on here, 1 step done');
  await quorate('resume', 'r2');
  expect(await quorate('approve', 'r2', 'deploy')).toContain(
    "Run 'r2' is not waiting for the approval 'deploy'. Pending approvals: publish",
  );
  expect(await quorate('show', 'r2')).toContain(`quorate workflows approve r2 ${(await run.status()).waitsFor[0]?.id}`);
  await quorate('approve', 'r2', 'publish', '--by', 'ada');
  expect(await run.result()).toBe('v2 by ada');
  expect(await quorate('show', 'r2')).toMatch(
    /started +"v2"[\s\S]*taken +here\n[\s\S]*done +build[\s\S]*waits +approval publish[\s\S]*done +approval publish .*"by":"ada"[\s\S]*ended/,
  );
  expect(await quorate('cancel', 'r2')).toContain("Run 'r2' has already ended: done");
});

it('names the user who approves, unless told who does', async () => {
  const run = await mesh.workflows.start('release', 'v3', { id: 'r3' });
  for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) break;
  await quorate('approve', 'r3', 'publish');
  expect(await run.result()).toBe(`v3 by ${userInfo().username}`);
});

it('says that no node defines a workflow, and which was meant', async () => {
  expect(await quorate('start', 'relaese', '--id', 'r4')).toContain(
    "No node defines workflow 'relaese' (Did you mean 'release'?)",
  );
  expect(code).toBe(exitCodes.noMatch);
  await quorate('start', 'release', 'v5');
  expect(code).toBe(exitCodes.ok);
});

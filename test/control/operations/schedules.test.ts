/** `quorate schedules`: a person sets a schedule, sees its ticks, and steers it. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { runCli } from '../../../src/cli/program.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { type RuntimeFolder, runtimeFolder } from '../../cli/runtime-folder.ts';

let mesh: Mesh;
let server: ControlServer;
let runtime: RuntimeFolder;

beforeEach(async () => {
  runtime = runtimeFolder('quorate-schedules-');
  mesh = await createMesh({ name: 'here' });
  server = await serveControl(mesh);
});
afterEach(async () => {
  await server.stop();
  await mesh.stop();
  runtime.remove();
});

/** Returns the exit code, a space, and the output. */
async function quorate(...args: string[]): Promise<string> {
  let told = '';
  const write = (text: string): void => {
    told += text;
  };
  const terminal = { out: write, err: write, isTty: false, columns: 200 };
  return `${await runCli(['schedules', ...args], terminal, new AbortController().signal)} ${told}`;
}

it('sets, lists, pauses, triggers, shows and deletes', async () => {
  expect(await quorate()).toBe('0 There are no schedules.\n');
  const set = ['set', 'digest', '{"to":"ada"}', '--cron', '0 8 * * *', '--time-zone', 'Asia/Tokyo', '--queue', 'mail'];
  expect(await quorate(...set)).toMatch(/^0 created: digest is active: task in mail, 0 8 .*\n {2}next: \S+T23:00:00Z /);
  expect(await quorate(...set)).toMatch(/^0 unchanged/);
  expect(await quorate()).toMatch(/digest +active +0 8 \* \* \* \(Asia\/Tokyo\) +task in mail +\S+T23:00:00Z/);
  expect(await quorate('--stalled')).not.toMatch(/digest/);
  expect(await quorate('pause', 'digest')).toMatch(/^0 digest is paused/);
  const [, , id = ''] = (await quorate('trigger', 'digest')).trim().split(' ');
  expect(await mesh.coordination.tasks('mail').get(id)).toMatchObject({ input: { to: 'ada' } });
  const shown = await quorate('show', 'digest');
  expect(shown).toMatch(/input: {"to":"ada"}\n.*\n {2}ticks: 1 started, 0 missed.*\n.*\n\S+ \(triggered\) +open /);
  expect(shown).toContain(id);
  expect(await quorate('resume', 'digest')).toMatch(/^0 digest is active/);
  expect(await quorate('delete', 'digest')).toBe('0 1 schedule deleted\n');
  for (const verb of ['show', 'pause', 'trigger', 'delete']) {
    expect(await quorate(verb, 'digest')).toMatch(/^4 .*There is no schedule 'digest'/);
  }
});

it('sets intervals and single ticks, and deletes by prefix', async () => {
  expect(await quorate('set', 'a/1', '--every', '90000', '--workflow', 'poll')).toMatch(/workflow poll, every 90 s/);
  const once = await quorate('set', 'a/2', '--at', '2131-05-04T08:00+02:00', '--agent', 'ada', '--method', 'wake');
  expect(once).toMatch(/call of ada.wake, at 2131-05-04T06:00:00Z/);
  expect(await quorate('delete', '--prefix', 'a/')).toBe('0 2 schedules deleted\n');
});

it('refuses what is wrong or ambiguous', async () => {
  expect(await quorate('set', 'a', '--at', '2131-05-04T08:00', '--queue', 'q')).toMatch(/^2 .*offset/);
  expect(await quorate('set', 'a', '--at', '2131-02-30T08:00Z', '--queue', 'q')).toMatch(/^2 .*day that exists/);
  expect(await quorate('set', 'a', '--cron', '0 0 30 2 *', '--queue', 'q')).toMatch(/^2 .*matches no time/);
  expect(await quorate('set', 'a', '--cron', '@daily')).toMatch(/^2 .*workflow or queue or agent must be given/);
  expect(await quorate('delete')).toMatch(/^2 .*either the name/);
});

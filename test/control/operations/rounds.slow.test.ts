/** `quorate rounds`, and what the dashboard reads. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { verifyRound } from '../../../src/certificates.ts';
import { exitCodes } from '../../../src/cli/exit-codes.ts';
import { readHeld } from '../../../src/control/overview/agreed-state.ts';
import { createMesh, defineAgent, type Mesh } from '../../../src/index.ts';
import { run as quorate } from '../../cli/ran.ts';
import { type RuntimeFolder, runtimeFolder } from '../../cli/runtime-folder.ts';
import { openJury } from './jury.ts';

let mesh: Mesh;
let server: ControlServer;
let runtime: RuntimeFolder;

beforeEach(async () => {
  runtime = runtimeFolder('quorate-rounds-');
  mesh = await createMesh({ logLevel: 'silent' });
  server = await serveControl(mesh);
});
afterEach(async () => {
  await server.stop();
  await mesh.stop();
  runtime.remove();
});

const rounds = (...args: string[]) => quorate('rounds', ...args);

it('shows who is missing, takes the answers of people, and then shows the table and the outcome', async () => {
  const jury = [{ agent: 'judge/sure', weight: 2.5 }, 'judge/busy', { subject: 'ada' }, { subject: 'bob' }];
  const { id, run } = await openJury(mesh, jury);
  expect((await rounds()).out).toMatch(/best draft +\d+ s +waits for 2 of 4/);
  expect((await quorate('top')).out).toMatch(/best draft +waits for 2 of 4/);
  const { out: open } = await rounds('show', id);
  expect(open).toMatch(/judge\/sure +2.5 +sealed\n.*sealed\nada \(person\) +1 +missing/);
  expect(open + (await rounds('show', id, '--json')).out).not.toMatch(/blue|\b429\b/);

  expect((await rounds('answer', id, 'red')).err).toContain('--as must name');
  expect((await rounds('answer', id, '7', '--as', 'ada')).err).toContain('does not fit');
  expect((await rounds('export', id)).code).not.toBe(exitCodes.ok);
  expect((await rounds('show', 'other')).err).toContain("There is no round 'other'");
  expect((await rounds('answer', id, 'red', '--as', 'ada')).out).toBe('ada has answered.\n');
  expect((await rounds('abstain', id, '--as', 'bob')).out).toBe('bob has abstained.\n');

  const reason = await run.result();
  const { out: ended } = await rounds('show', id);
  expect(ended).toMatch(/2.5 +answered +blue\n.* failed +.*429.*\n.* answered +red\n.* abstained\n/);
  expect(ended).toContain(`plurality: ${reason}`);
  expect((await quorate('workflows')).out).toMatch(/judge\/sure\/answers\.best-draft:.* judge\.answers\.best draft/);
});

it('prints no control character, and exports a file that still verifies', async () => {
  const steering = '\u001b[2J\u009b\u202e\u{e0041}';
  const { id, run } = await openJury(mesh, ['judge/busy', { subject: steering }], steering);
  await mesh.rounds.answer(id, steering, { subject: steering });
  await run.result();
  const [shown, exported] = [await rounds('show', id), await rounds('export', id)];
  for (const character of steering.replace('[2J', '')) expect(shown.out + exported.out).not.toContain(character);
  expect(verifyRound(exported.out, { mesh: `${mesh.status().meshId}` }).answers[1]).toMatchObject({ value: steering });
});

it('shows the awards of an allocation by their lots', async () => {
  const answers = { jobs: () => ({ prices: [0.95, undefined] }) };
  mesh.agents.host(defineAgent({ name: 'worker', state: {}, answers, actions: { award: () => true } }));
  const share = mesh.workflows.define('share', async (flow) => {
    const terms = { bidders: ['worker/a'], lots: ['sweep', 'paint'], goal: 'lowestCost' } as const;
    return (await flow.allocate('jobs', terms)).round.id;
  });
  const { out } = await rounds('show', await (await share.start()).result());
  expect(out).toMatch(/Awards:\n.*\nsweep +worker\/a +0.95\n/);
  expect(out).toMatch(/Not awarded:\n.*\npaint +\w/);
});

it('keeps a waiting question and a failed answer in the overview, behind a crowd of open answers', async () => {
  await openJury(mesh, ['judge/busy']);
  await mesh.workflows.define('release', (flow) => flow.approve('publish')).start(undefined, { id: 'release' });
  const slow = defineAgent({ name: 'slow', state: {}, answers: { poll: ({ flow }) => flow.sleep(1e6) }, actions: {} });
  mesh.agents.host(slow);
  const participants = Array.from({ length: 120 }, (_, key) => `slow/${key}`);
  await mesh.workflows.define('crowd', (flow) => flow.ask('poll', { participants })).start();
  await expect.poll(() => mesh.workflows.list({ workflow: 'slow.answers.poll', limit: 200 })).toHaveLength(120);
  const notable = ['crowd', 'release', 'judge.answers.best draft', 'review'].map((workflow) => ({ workflow }));
  expect(await mesh.workflows.list({ limit: 4, skipsAnswers: true })).toMatchObject(notable);
  expect((await readHeld(mesh, new AbortController().signal)).runs).toMatchObject(notable);
});

it('keeps an old open round in the overview, and the runs of its answers out of it', async () => {
  const { id, run } = await openJury(mesh, ['judge/sure', { subject: 'ada' }]);
  const polls = mesh.workflows.define('polls', async (flow) => {
    await Promise.all(Array.from({ length: 60 }, () => flow.ask('poll', { participants: [] })));
  });
  await (await polls.start(undefined, { id: 'polls' })).result();
  const held = await readHeld(mesh, new AbortController().signal);
  expect(held.rounds[0]?.id).toBe(id);
  expect(held.runs.map((one) => one.id)).toEqual(['polls', run.id]);
});

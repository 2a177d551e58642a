/** What a round stores in the homes of its asker and its participants: large values, restores, quotas and subjects. */
import { createHash } from 'node:crypto';
import { expect, it, vi } from 'vitest';
import { z } from 'zod';
import type { RoundParticipant } from '../../../src/features/rounds/api/round.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { ValuesReducer } from '../../../src/protocols/store/machine/values-reducer.ts';
import { simulateMesh } from '../../../src/testing.ts';

const noise = (length: number): Uint8Array => new Uint8Array(createHash('shake256', { outputLength: length }).digest());

const judge = defineAgent({
  name: 'judge',
  home: 'byKey',
  answers: {
    measure: (_, question: Uint8Array) => question.length,
    reverse: (_, question: Uint8Array) => question.toReversed(),
    ponder: ({ flow }) => flow.sleep(10_000).then(() => 'yes'),
  },
});

interface Asked {
  readonly name: string;
  readonly participants: RoundParticipant[];
  readonly bytes?: number;
}

const chair = defineAgent({
  name: 'chair',
  home: 'byKey',
  actions: {
    async quote({ flow }, subjects: string[]) {
      const participants = subjects.map((subject) => ({ subject }));
      const round = await flow.ask('quote', { participants, schema: z.string().transform((text) => `${text}!`) });
      round.decide({ name: 'quotes', decide: (answers) => ({ reason: JSON.stringify(answers) }) });
    },
    async ask({ flow }, { name, participants, bytes = 1 }: Asked) {
      const { answers } = await flow.ask(name, { participants, question: noise(bytes) });
      return answers.map((one) => (one.state === 'answered' ? one.value : one.state));
    },
  },
});

const jury = (count: number, home = 'court'): string[] =>
  Array.from({ length: count }, (_, index) => `judge/${home}/${index}`);

function host(mesh: Mesh): void {
  mesh.agents.host(judge);
  mesh.agents.host(chair);
}

async function townAndCourt(quotaBytes = 64 << 20) {
  const homes = ['town', 'court'].map((home) => ({ home, coordination: { quotaBytes } }));
  const sim = await simulateMesh({ nodes: [{}, ...homes], validators: 1 });
  const [root, town, court] = sim.nodes as [Mesh, Mesh, Mesh];
  for (const mesh of [town, court]) host(mesh);
  await sim.advance(15_000);
  const { ask } = town.agents.get(chair, 'town/1');
  return { sim, root, town, court, ask, [Symbol.asyncDispose]: () => sim.stop() };
}

it.each([30_000, 1_000_000])('each home stores a question of %i bytes once', async (bytes) => {
  await using scene = await townAndCourt(bytes + (1 << 20));
  using commands = vi.spyOn(ValuesReducer.prototype, 'apply');
  const participants = [...jury(50), ...jury(50, 'town')];
  const run = await scene.ask.start({ name: 'measure', participants, bytes });
  expect(await run.result()).toEqual(participants.map(() => bytes));
  const uploads = commands.mock.calls.filter(([{ kind }]) => kind === 'values.reserve');
  expect(uploads.length).toBeGreaterThanOrEqual(2);
  expect(uploads.length).toBeLessThanOrEqual(4);
});

it('brings large answers from another home', async () => {
  await using scene = await townAndCourt();
  const answers = await scene.ask({ name: 'reverse', participants: jury(3), bytes: 100_000 });
  expect(answers.map((one) => Buffer.compare(one as Uint8Array, noise(100_000).reverse()))).toEqual([0, 0, 0]);
});

it.each(['town', 'court'] as const)('gets every answer although the %s is restored', async (home) => {
  await using scene = await townAndCourt();
  const { sim, root, ask } = scene;
  const beforeAsking = sim.backUp(scene.court);
  const { id } = await ask.start({ name: 'ponder', participants: jury(3) });
  await sim.advance(2_000);
  const backup = home === 'town' ? sim.backUp(scene.town) : beforeAsking;
  // The town then forgets the answers, and the court the questions.
  if (home === 'town') await sim.advance(15_000);
  host((await sim.restore(backup))[0]);
  await sim.advance(60_000);
  expect(await root.workflows.get(id).result()).toEqual(['yes', 'yes', 'yes']);
});

it('waits for room', async () => {
  await using scene = await townAndCourt(1 << 20);
  const { sim, town, ask } = scene;
  const ballast = town.homes.at('town').coordination.map('zone/town/ballast');
  await ballast.set('all', noise(900_000));
  const run = await ask.start({ name: 'measure', participants: jury(1), bytes: 700_000 });
  await sim.advance(30_000);
  expect(await town.rounds.list()).toEqual([]);
  await ballast.delete('all');
  expect(await run.result()).toEqual([700_000]);
});

it('exports and erases the seats of a person, and takes no answer from one who is banned', async () => {
  await using scene = await townAndCourt();
  const { sim, root, ask } = scene;
  const run = await ask.start({ name: 'measure', participants: [{ subject: 'ada' }, { subject: 'bob' }] });
  await sim.advance(1_000);
  const id = (await root.rounds.list({ subject: 'ada' }))[0]?.id as string;
  const exported = () => Array.fromAsync(root.access.export('ada'));
  await root.rounds.answer(id, 'yes', { subject: 'ada' });
  expect(await exported()).toEqual([{ type: 'round', name: id, value: { state: 'sealed' } }]);

  await root.access.ban('bob');
  await sim.advance(2_000);
  await expect(root.rounds.answer(id, 'no', { subject: 'bob' })).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  await root.access.erase('bob');
  expect(await run.result()).toEqual(['yes', 'gone']);
  expect(await exported()).toMatchObject([{ value: { state: 'answered', value: 'yes' } }]);

  await root.access.erase('ada');
  expect(await exported()).toEqual([]);
  const erased = { subject: '(erased)', state: 'gone' };
  expect((await root.rounds.get(id))?.answers).toMatchObject([erased, erased]);
});

it('erases a round with the subject for which it was asked, and exports no sealed answer', async () => {
  await using scene = await townAndCourt();
  const { sim, root, ask } = scene;
  await ask.start({ name: 'ponder', participants: [...jury(2), { subject: 'bob' }] }, { subject: 'ada' });
  await sim.advance(15_000);
  expect(await root.rounds.list()).toMatchObject([{ awaited: 1 }]);
  expect(JSON.stringify(await Array.fromAsync(root.access.export('ada')))).not.toContain('"yes"');
  await root.access.erase('ada');
  expect(await root.rounds.list()).toEqual([]);
  expect(await Array.fromAsync(root.access.export('bob'))).toEqual([]);
});

it('erases the verdict and the decisions of a round with a person, and keeps the other answers', async () => {
  await using scene = await townAndCourt();
  const { sim, town } = scene;
  const subjects = ['ada@x', 'eve@x', 'bob@x'];
  const run = await town.agents.get(chair, 'town/1').quote.start(subjects);
  await sim.advance(1_000);
  const id = (await town.rounds.list())[0]?.id as string;
  for (const subject of subjects) await town.rounds.answer(id, `from ${subject}`, { subject });
  await run.result();
  /** Returns the file, and what its Base64 holds. */
  const exported = async () =>
    (await town.rounds.export(id)).replace(/[\w+/-]{12,}/g, (text) => text + Buffer.from(text, 'base64'));
  expect(await exported()).toContain('from ada@x!');
  await Promise.all(['ada@x', 'eve@x'].map((subject) => town.access.erase(subject)));
  expect(await exported()).not.toMatch(/ada@x|eve@x/);
  expect(await town.rounds.get(id)).toMatchObject({
    answers: [{ state: 'gone' }, { state: 'gone' }, { value: 'from bob@x' }],
    decisions: [],
  });
});

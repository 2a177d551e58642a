/** What people see of the agents of a repository, and how they answer them. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { type ControlClient, connectControl } from '../../../src/control/client.ts';
import { createMesh, type Mesh, QuorateError } from '../../../src/index.ts';
import { answer, describeBoard, type Question, readBoard } from '../../../src/integrations/repo/board.ts';
import { boardReader, heightOf, Numbers } from '../../../src/integrations/repo/live.ts';
import { Checkout } from '../../../src/integrations/sessions/checkout.ts';
import { type RuntimeFolder, runtimeFolder } from '../../cli/runtime-folder.ts';

const checkout = new Checkout('/home/ada/app');
let runtime: RuntimeFolder;
let mesh: Mesh;
let server: ControlServer;
let client: ControlClient;

beforeEach(async () => {
  runtime = runtimeFolder('quorate-board-');
  mesh = await createMesh({ mesh: 'lab' });
  server = await serveControl(mesh);
  client = await connectControl(server.path);
});
afterEach(async () => {
  client.close();
  await server.stop();
  await mesh.stop();
  runtime.remove();
});

it('says who works on what, and what waits for whom', async () => {
  const { coordination } = mesh;
  await coordination.claim([...checkout.namesOf('src/**')], { purpose: 'tidy\u001b[2J up', agent: 'ada', owner: 'a' });
  await coordination.claim([...checkout.namesOf('docs/a.md')], { purpose: 'write', agent: 'bo', owner: 'b' });
  const next = coordination.claim([...checkout.namesOf('src/b.ts'), ...checkout.namesOf('docs/')], {
    purpose: 'mend',
    agent: 'eve',
    owner: 'e',
  });
  await expect.poll(async () => (await readBoard(client, checkout)).work).toHaveLength(3);
  const board = await readBoard(client, checkout);
  expect(board.work.at(-1)).toEqual({
    agent: 'eve',
    paths: ['src/b.ts', 'docs/'],
    purpose: 'mend',
    waitsFor: ['ada', 'bo'],
  });
  const text = describeBoard(board, () => 0);
  expect(text).toContain('eve    waits for ada, bo: src/b.ts, docs/  mend');
  expect(text).not.toContain('\u001b[2J');
  await mesh.stop();
  await expect(next).rejects.toThrow();
});

it('shows agents that wait for many files', async () => {
  const { coordination } = mesh;
  await coordination.claim([...checkout.namesOf('src')], { purpose: 'tidy', agent: 'ada', owner: 'a' });
  const files = Array.from({ length: 60 }, (_, n) => checkout.namesOf(`src/${n}.ts`).join());
  const waiting = ['b', 'c'].map((owner) => coordination.claim(files, { purpose: 'mend', agent: owner, owner }));
  await expect.poll(() => coordination.claims()).toHaveLength(3);
  const { work } = await readBoard(client, checkout);
  expect(work.map(({ waitsFor }) => waitsFor)).toEqual([undefined, ['ada'], ['ada']]);
  await mesh.stop();
  expect((await Promise.allSettled(waiting)).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
});

it('brings the questions of tasks and workflows, and takes their answers', async () => {
  const tasks = mesh.coordination.tasks('builds');
  await tasks.add({ input: 1 });
  const task = await tasks.take({ as: 'builder' });
  const told = task?.askHuman('Which region?');
  mesh.workflows.define('release', (flow) => flow.approve('publish', { image: 'app:2' }));
  const run = await mesh.workflows.start('release', undefined, { id: 'r-1' });
  await expect.poll(async () => (await readBoard(client, checkout)).questions).toHaveLength(2);
  const { questions } = await readBoard(client, checkout);
  const [region, publish] = questions as [Question, Question];
  expect([region.asker, region.text]).toEqual(['builder', 'Which region?']);
  expect(publish).toMatchObject({ asker: 'workflow r-1', text: 'publish? {"image":"app:2"} (yes or no, then why)' });
  await answer(client, region, 'eu-west');
  for (const unclear of ['1', 'q', 'help', 'not yet', 'yesterday', 'no-one knows', 'yes?']) {
    await expect(answer(client, publish, unclear)).rejects.toThrow(/Nothing was decided/);
  }
  await answer(client, publish, 'No, it is Friday');
  expect(await told).toBe('eu-west');
  await expect(run.result()).rejects.toThrow(/'publish' was not approved by .*: it is Friday/);
});

it('stays while the validators do not answer, and ends with the node', async () => {
  let isSilent = true;
  const request: ControlClient['request'] = async (...asked) => {
    if (isSilent) throw new QuorateError('NO_QUORUM', 'Too few answered.');
    return client.request(...asked);
  };
  const read = boardReader({ ...client, isOpen: true, nameOf: client.nameOf, request }, checkout);
  await expect(read()).rejects.toThrow('Too few');
  isSilent = false;
  const { board } = await read();
  isSilent = true;
  expect(await read()).toEqual({ board, trouble: 'This may be out of date: Too few answered.\n' });
  const gone = boardReader(client, checkout);
  await gone();
  client.close();
  await expect(gone()).rejects.toThrow('went away');
});

it('approves what people say yes to', async () => {
  mesh.workflows.define('release', (flow) => flow.approve('publish'));
  for (const words of ['yes, ship it', 'Yes!', 'y', 'ok: ship it', 'approve']) {
    const run = await mesh.workflows.start('release', undefined);
    const input = { id: run.id, name: 'publish' };
    await answer(client, { asker: '', text: '', operation: 'workflows approve', input }, words);
    const note = words.includes('ship') ? { note: 'ship it' } : {};
    expect(await run.result()).toMatchObject({ approved: true, ...note });
  }
});

it('knows how many lines it takes, to draw itself again in their place', () => {
  expect(heightOf(`\n\u001b[1m${'x'.repeat(80)}\u001b[22m\n${'x'.repeat(81)}\n`, 80)).toBe(4);
});

it('keeps the number of a question while others come and go', () => {
  const [a, b, c] = ['a', 'b', 'c'].map(
    (key): Question => ({ asker: key, text: '?', operation: 'tasks answer', input: { queue: 'q', key } }),
  ) as [Question, Question, Question];
  const numbers = new Numbers();
  expect([a, b].map(numbers.of)).toEqual([1, 2]);
  numbers.show([b, c]);
  expect(numbers.meant('2 yes, all of it')).toEqual({ question: b, words: 'yes, all of it' });
  expect(numbers.meant('1 yes')).toBeUndefined();
  expect(numbers.of(c)).toBe(3);
  // It came while somebody answered another.
  numbers.show([c]);
  expect(numbers.meant('yes')).toBeUndefined();
  expect(numbers.meant('2 yes')).toBeUndefined();
  expect(numbers.meant('3. yes ')).toEqual({ question: c, words: 'yes' });
});

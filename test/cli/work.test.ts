/** Questions, queues, steps and reruns on the command line, and what `doctor` and `top` say about work. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type ControlServer, serveControl } from '../../src/admin.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { readHeld } from '../../src/control/overview/agreed-state.ts';
import { concernsOfWork } from '../../src/control/overview/concerns.ts';
import { createMesh, type Mesh, NonRetryableError, type WorkflowRun } from '../../src/index.ts';
import { run } from './ran.ts';
import { type RuntimeFolder, runtimeFolder } from './runtime-folder.ts';

let mesh: Mesh;
let server: ControlServer;
let runtime: RuntimeFolder;
beforeEach(async () => {
  runtime = runtimeFolder('quorate-work-');
  mesh = await createMesh({ name: 'here' });
  server = await serveControl(mesh);
});
afterEach(async () => {
  await server.stop();
  await mesh.stop();
  runtime.remove();
});

const quorate = (line: string) => run(...line.split(' '));
const out = async (line: string): Promise<string> => (await quorate(line)).out;
const json = async (line: string) =>
  (await out(`${line} --json`))
    .trim()
    .split('\n')
    .map((one) => JSON.parse(one));
/** Returns the first command that a text offers, without `quorate`. */
const offered = (text: string, words: string): string => new RegExp(`quorate (${words}.*)`).exec(text)?.[1] ?? 'none';
const asks = (of: WorkflowRun<unknown>, question: unknown) =>
  expect.poll(async () => (await of.status()).waitsFor).toMatchObject([{ question }]);

const fetchFailed = (): Error =>
  new NonRetryableError('fetch failed', {
    cause: Object.assign(new Error('certificate has expired'), { code: 'CERT_HAS_EXPIRED', host: 'bank' }),
  });

describe('an answer reaches only the question that was shown', () => {
  it('of a run', async () => {
    const done: string[] = [];
    const agent = mesh.workflows.define('agent', async (flow) => {
      for (const tool of ['read a file', 'drop the table']) {
        await flow.approve('tool', tool);
        await flow.step(tool, () => void done.push(tool));
      }
    });
    const started = await agent.start(undefined, { id: 'r' });
    await asks(started, 'read a file');
    const first = offered(await out('workflows show r'), 'workflows approve');
    expect(offered(await out('top'), 'workflows approve')).toBe(first);
    expect(await out('workflows')).toContain(`approval tool (${first.split(' ').at(-1)})`);
    expect((await quorate(first)).code).toBe(exitCodes.ok);
    await asks(started, 'drop the table');
    for (const late of [first, 'workflows approve r tool']) {
      const { code, err } = await quorate(late);
      expect([code, err]).toEqual([exitCodes.noMatch, expect.stringContaining('It now asks tool: "drop the table"')]);
    }
    await quorate(
      offered((await quorate('workflows approve r tool --reject')).err, 'workflows approve').split(' (')[0] ?? '',
    );
    await expect(started.result()).rejects.toThrow('not approved');
    expect(done).toEqual(['read a file']);
  });

  it('of a task', async () => {
    const todo = mesh.coordination.tasks('todo');
    await todo.add({ key: 'a', input: 1 });
    const task = await todo.take();
    const open = () => expect.poll(() => mesh.coordination.openQuestions()).toHaveLength(1);
    const one = task?.askHuman('Go on?');
    await open();
    const first = offered(await out('tasks questions'), 'tasks answer');
    expect(first).toMatch(/^tasks answer --question \S+ todo a ANSWER$/);
    for (const shows of ['tasks get todo a', 'top']) expect(offered(await out(shows), 'tasks answer')).toBe(first);
    await quorate('tasks answer todo a first');
    expect(await one).toBe('first');
    const two = task?.askHuman('Go on?');
    await open();
    expect((await quorate(first)).code).not.toBe(exitCodes.ok);
    const { err } = await quorate('tasks answer todo a late');
    expect(err).toContain('Now it asks: Go on?');
    await quorate(offered(err, 'tasks answer').replace(/ANSWER.*/, 'second'));
    expect(await two).toBe('second');
  });

  it.each([2_000, 100_000])('so top offers none beside a question of %i characters', async (length) => {
    const question = 'x'.repeat(length);
    await asks(await mesh.workflows.define('long', (flow) => flow.approve('sql', question)).start(), question);
    const [{ concerns }] = await json('top');
    expect(concerns).toMatchObject([{ sort: 'decide', advice: expect.stringContaining('quorate workflows show') }]);
    expect(concerns[0].acts).toBeUndefined();
  });
});

describe('queues', () => {
  it('add with a group and a delay, and replace', async () => {
    await quorate('tasks add mail 1 --key k --group acme --delay 600000');
    await quorate('tasks add mail 2 --key k --group acme --delay 600000 --replace');
    expect(await json('tasks get mail k')).toMatchObject([{ state: 'waiting', group: 'acme', input: 2 }]);
    expect(await out('tasks list mail')).toMatch(/^k +acme +waiting/m);
    expect(await out('tasks list group=acme')).toMatch(/^mail +k +waiting/m);
    await mesh.coordination.tasks('group=acme').add({ key: 'own', input: 1 });
    expect(await out('tasks list group=acme')).toMatch(/^own +ready/m);
  });

  it('show their limits, and their busiest groups first', async () => {
    const calls = mesh.coordination.tasks('llm');
    await calls.add(['z', 'z', 'z', 'a'].map((group) => ({ group, input: 1 })));
    await quorate('tasks limit llm --concurrency 1');
    await quorate('tasks limit llm --group a --per-second 0.5');
    await calls.take();
    await calls.take();
    expect(await out('tasks groups llm')).toMatch(/^z +1 +2 +0 +1 at once +\w.*\na +1 +0 +0 +1 at once, 1 in 2 s/m);
    expect(await out('tasks')).toContain('each group: 1 at once');
    expect((await quorate('tasks limit llm')).code).toBe(exitCodes.usage);
    await quorate('tasks limit llm --none');
    expect(await calls.take({ wait: false })).toMatchObject({ group: 'z' });
  });

  it('are a concern while they are paused, even behind fifty others', async () => {
    await Promise.all(Array.from({ length: 50 }, (_, at) => mesh.coordination.tasks(`a${at}`).add({ input: 1 })));
    await quorate('tasks pause mail');
    await quorate('tasks add mail 1');
    expect(await mesh.coordination.tasks('mail').take({ wait: false })).toBeUndefined();
    expect(await out('top')).toContain('Queue mail is paused');
    const found = await out('doctor');
    expect(found.match(/mail'? (is|was) paused/g)).toEqual(["mail' was paused"]);
    expect(await out(`${/tasks resume [^']+/.exec(found)}`)).toBe('mail is not paused, with 1 ready task\n');
    expect(await out('doctor')).not.toContain('mail');
  });

  it('show the whole failure of a task', async () => {
    const mail = mesh.coordination.tasks('mail');
    await mail.add({ key: 'k', input: 1 });
    await (await mail.take())?.fail(fetchFailed());
    expect(await out('tasks get mail k')).toMatch(
      /fetch failed\n +caused by Error: certificate has expired \(CERT_HAS_EXPIRED\)\n +host: "bank"/,
    );
    expect(await out('doctor')).toContain('CERT_HAS_EXPIRED');
  });
});

describe('runs', () => {
  it('show their steps and the causes of a failure, and run again from a step', async () => {
    const ran: string[] = [];
    let isFixed = false;
    const pay = mesh.workflows.define('pay', async (flow, _: string) => {
      await flow.step('quote', () => ran.push('quote'), { input: { cents: 5 } });
      await flow.step('reserve', () => ran.push('reserve'));
      return flow.step('charge', () => (isFixed ? 'paid' : Promise.reject(fetchFailed())));
    });
    await expect((await pay.start('order 7', { id: 'r' })).result()).rejects.toThrow();
    expect(await out('workflows steps r')).toMatch(/^1 +quote +done .* 1\n2 .*\n3 +charge +failed .*CERT_HAS_EXPIRED/m);
    expect(await out('workflows steps r --step 1')).toContain('{"cents":5}');
    expect(await out('workflows steps r --step 3')).toContain('host: "bank"');
    expect((await quorate('workflows steps r --step 4')).code).toBe(exitCodes.noMatch);
    expect(await out('workflows input r')).toBe('order 7\n');
    expect(await out('workflows show r')).toContain('caused by Error: certificate has expired (CERT_HAS_EXPIRED)');
    expect(JSON.stringify((await json('workflows show r'))[0].error)).toContain('"fields":{"host":"bank"}');
    isFixed = true;
    for (const from of ['reserve', '3']) {
      expect(await out(`workflows rerun r --from ${from} --as r-${from}`)).toContain('rerun of r');
      expect(await mesh.workflows.get(`r-${from}`).result()).toBe('paid');
    }
    expect(ran).toEqual(['quote', 'reserve', 'reserve']);
  });

  it('say how often they have continued as new', async () => {
    const loop = mesh.workflows.define('loop', async (flow, round: number) =>
      round < 2 ? flow.continueAsNew(round + 1) : round,
    );
    await (await loop.start(0, { id: 'r' })).result();
    expect(await out('workflows show r')).toContain('continued as new 2 times');
  });

  it('that nobody defines are found behind a hundred open ones', async () => {
    await mesh.workflows.start('nobodys', undefined, { id: 'old' });
    const patient = mesh.workflows.define('patient', (flow) => flow.event('never'));
    await Promise.all(Array.from({ length: 101 }, () => patient.start()));
    const { reason = 'none' } = await mesh.workflows.get('old').status();
    for (const line of ['doctor', 'workflows show old', 'workflows --state waiting'])
      expect(await out(line)).toContain(reason);
    expect(await out('top')).toContain('quorate workflows cancel old');
  });
});

it('shows schedules in top, and the failed run of one in doctor', async () => {
  mesh.workflows.define('digest', () => Promise.reject(fetchFailed()));
  await mesh.schedules.set('daily', { everyMs: 86_400_000, workflow: 'digest' });
  const id = await mesh.schedules.trigger('daily');
  await expect(mesh.workflows.get(id).result()).rejects.toThrow();
  expect(await out('top')).toMatch(/daily +next in 24 h; .* ago: failed/);
  expect(await out('doctor')).toContain('The last run of schedule daily failed');
});

it('finds a schedule that cannot start its work behind a hundred others', async () => {
  await using small = await createMesh({ coordination: { quotaBytes: 1 << 20 } });
  const definition = { queue: 'jobs', everyMs: 1e9 };
  await Promise.all(Array.from({ length: 100 }, (_, at) => small.schedules.set(`a${at}`, definition)));
  await small.schedules.set('big', definition);
  await small.schedules.pause('big');
  await small.schedules.set('big', { queue: 'jobs', at: Date.now(), input: new Uint8Array(30_000) });
  const fill = async (): Promise<void> => {
    for (let key = 0; ; key++) await small.coordination.map('ballast').set(String(key), new Uint8Array(10_000));
  };
  await expect(fill()).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  await small.schedules.resume('big');
  const concerns = async () =>
    concernsOfWork({ ...(await readHeld(small, new AbortController().signal)), agents: [] }, Date.now());
  await expect
    .poll(concerns)
    .toMatchObject([{ what: 'Schedule big cannot start its work', why: expect.stringContaining('storage is full') }]);
});

it('does not say that all is well while the work cannot be read', async () => {
  vi.spyOn(mesh.workflows, 'list').mockRejectedValue(new Error('no answer'));
  for (const line of ['top', 'doctor']) expect(await out(line)).toContain('were not checked: no answer');
});

/** Incidents with tasks, approvals, alarms and delayed messages, on the command line and over HTTP. */
import { afterAll, expect, it, vi } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import { createMesh, defineAgent } from '../../../src/index.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { otherVersion } from '../../../src/protocols/store/store.ts';
import { run, runUntil } from '../../cli/ran.ts';
import { runtimeFolder } from '../../cli/runtime-folder.ts';
import { apiOf } from '../../integrations/http/api.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

const runtime = runtimeFolder('quorate-incidents-');
const mesh = await createMesh({ logger: quiet });
await serveControl(mesh);
afterAll(async () => {
  await mesh.stop();
  runtime.remove();
});

const quorate = (line: string) => run(...line.split(' ')).then(({ code, out, err }) => `${code} ${out}${err}`);
const undo = (report: string) => quorate(/To undo it: quorate (.*)/.exec(report)?.[1] ?? 'no undo');
const tenants = ['acme', 'acme', 'acme', 'bell'];
const { tasks } = mesh.coordination;

it('a tenant floods a queue', async () => {
  const pad = 'x'.repeat(100_000);
  await tasks('mail').add(
    tenants.map((tenant, at) => ({ key: `m${at}`, input: { tenant, ...(at === 1 && { pad }) } })),
  );
  expect(await quorate('tasks list queue=mail state=ready --count-by input.tenant')).toMatch(/\n3 +acme .*\n1 +bell /);
  expect(await quorate('tasks cancel --where queue=mail input.tenant=acme --dry-run')).toContain('3 to change');
  const report = await quorate('tasks cancel --where queue=mail input.tenant=acme');
  expect(report).toMatch(/^0 .*3 done/);
  expect(await quorate('tasks list mail open=true --fields key,input.tenant --csv')).toBe(
    '0 key,input.tenant\r\nm3,bell\r\n',
  );
  expect(await quorate('tasks retry --where queue=mail')).toMatch(/^4 .*Nothing matches/s);
  expect(await undo(report)).toContain('3 done: it was cancelled, and is added again');
  expect(await tasks('mail').get('m1')).toMatchObject({ state: 'ready', input: { pad } });
  expect(await quorate('log')).toMatch(/tasks cancel +queue=mail input.tenant=acme as bulk-/);
});

it('tasks have failed', async () => {
  const bills = tasks('bills');
  for (const error of ['503 for order 1', '503 for order 2', 'no address']) {
    await bills.add({ input: 1, attempts: 1 });
    await (await bills.take())?.fail(new Error(error));
  }
  expect(await quorate('tasks list state=failed --count-by queue,error')).toMatch(/\n2 +bills +503 for order # /);
  expect(await quorate('tasks error~address')).toMatch(/^0 QUEUE.*\nbills +\w+ +failed .* no address\n$/);
  expect(await quorate('tasks retry --where error~503')).toMatch(/^0 .*2 done/);
  expect(await quorate('tasks delete --where queue=bills')).toMatch(/1 done, 2 skipped/);
  expect(await quorate('tasks bills --count-by state')).toMatch(/\n2 +ready .*\n2 tasks in all/);
});

it('tasks ask', async () => {
  const reviews = tasks<{ tenant: string }>('reviews');
  const answers: Promise<unknown>[] = [];
  for (const tenant of ['acme', 'bell']) {
    await reviews.add({ input: { tenant } });
    answers.push(reviews.take().then(async (task) => [await task?.askHuman('Ship?'), await task?.askHuman('Sure?')]));
  }
  const asked = () => quorate('tasks questions --count-by question,input.tenant --csv');
  await expect.poll(asked).toContain('2 tasks in all');
  expect(await quorate('tasks answer yes --where input.tenant=acme')).toMatch(/^0 .*1 done/);
  await expect.poll(asked).toMatch(/Sure\?,acme/);
  expect(await asked()).toMatch(/Ship\?,bell/);
  await quorate('tasks answer no --where question=Sure?');
  expect(await answers[0]).toEqual(['yes', 'no']);
  await Promise.all([quorate('tasks cancel --where state=asking'), expect(answers[1]).rejects.toThrow('withdrawn')]);
});

it('approvals wait', async () => {
  const refund = mesh.workflows.define('refund', async (flow, { cents }: { tenant: string; cents: number }) => {
    const { by } = await flow.approve('pay', { cents, pad: 'x'.repeat(cents) });
    await flow.approve('close');
    return by;
  });
  const runs = await Promise.all(tenants.map((tenant, at) => refund.start({ tenant, cents: 20_000 * at })));
  const asked = () => quorate('workflows list approval!=null --count-by approval,input.tenant');
  await expect.poll(asked).toMatch(/\n3 +pay +acme .*\n1 +pay +bell /);
  expect(await quorate('workflows list question.cents>30000 --oldest-first --fields input.tenant,approval --csv')).toBe(
    '0 input.tenant,approval\r\nacme,pay\r\nbell,pay\r\n',
  );
  expect(await quorate('workflows approve --where input.tenant=acme --by ada')).toMatch(/^0 .*3 done/);
  await expect.poll(asked).toMatch(/\n3 +close +acme /);
  expect(await quorate('workflows approve --where approval=pay --reject --note fraud')).toMatch(/^0 .*1 done/);
  await expect(runs[3]?.result()).rejects.toThrow('fraud');
  await quorate('workflows approve --where approval=close');
  expect(await runs[0]?.result()).toBe('ada');
});

it('alarms ring too often, and delayed charges are wrong', async () => {
  const accounts = mesh.agents.host(
    defineAgent({
      name: 'account',
      actions: {
        async open({ alarms, send, key }, { everyMs, plan }: { everyMs: number; plan: string }) {
          await alarms.set('poll', { everyMs, input: { plan } });
          send<{ charge(input: object): void }>('account', key).charge({ plan }, { delayMs: 3_600_000 });
        },
        poll: () => undefined,
        charge: () => undefined,
      },
    }),
  );
  for (const [key, everyMs, plan] of [
    ['a', 60_000, 'old'],
    ['b', 60_000, 'new'],
    ['c', 9e6, 'old'],
  ] as const)
    await accounts.get(key).open({ everyMs, plan });
  await mesh.schedules.set('digest', { everyMs: 60_000, workflow: 'digest' });
  expect(await quorate('schedules list type=alarm --count-by kind,name,everyMs')).toMatch(/\n2 +account +poll +60000 /);
  const report = await quorate('schedules pause --where type=alarm everyMs<100000');
  expect(await quorate('schedules state=paused --fields agent,input.plan --csv')).toBe(
    '0 agent,input.plan\r\naccount/a,old\r\naccount/b,new\r\n',
  );
  expect(await undo(report)).toMatch(/^0 .*2 done/);

  expect(await quorate('schedules list type=message action=charge --count-by input.plan')).toMatch(/\n2 +old /);
  const deleted = await quorate('schedules delete --where type=message action=charge input.plan=old');
  expect(deleted).toContain('2 done: a delayed message');
  expect(deleted).not.toContain('undo');
  expect(await quorate('schedules list agent=account/b')).toMatch(
    /\nalarm +poll .*\nmessage +from account\/b .*charge/,
  );
  expect(await quorate('schedules --count-by type')).toMatch(/\n3 +alarm .*\n1 +schedule .*\n1 +message /);
});

it('a term finds bulk changes, and a wrong cancel is undone', async () => {
  for (const id of ['w1', 'w2', 'w3']) await mesh.workflows.start('idle', null, { id });
  await mesh.workflows.get('w1').cancel();
  const report = await quorate('workflows cancel --where workflow=idle');
  expect(await undo(report)).toMatch(/^0 .*2 done, 0 skipped/);
  expect(await quorate('workflows list workflow=idle rerun=true --fields id --csv')).toBe('0 id\r\nw3\r\nw2\r\n');
  const [id] = /bulk-\w+/.exec(report) ?? [];
  expect(await quorate('workflows list workflow=quorate.bulk')).toContain(id);
  expect(await quorate('workflows list workflow~quorate --count')).toBe('0 0\n');
  expect(await quorate(`tasks list change=${id}`)).toMatch(/^2 .*was 'workflows cancel'/s);
});

it.each([
  ['tasks list stat=failed --count', "Did you mean 'state'"],
  ['tasks list tenant=acme --count', 'input.tenant'],
  ['tasks list queue!=mial', "Did you mean 'mail'"],
  ['tasks list queue=mail input.tenat=null', "Did you mean 'tenant'"],
  ['tasks list state=ready --scope home', 'zone/HOME/NAME'],
  ['tasks cancel mail --where all', 'cannot be combined'],
  ['tasks retry mail', 'Give <key>, or --where'],
  ['tasks answer --where all', 'answer'],
  ['schedules pause --where kind!=acount', "Did you mean 'account'"],
  ['workflows rerun --where change=bulk-1', 'no bulk change'],
  ['workflows list change~bulk', 'change takes = or !='],
  ['workflows list --count-by change', 'only for terms'],
])('refuses %s', async (line, advice) => {
  expect(await run(...line.split(' '))).toMatchObject({ code: 2, out: '', err: expect.stringContaining(advice) });
});

it('an unreadable item is named, and fails the command', async () => {
  using _ = vi.spyOn(CommandClient.prototype, 'loadValue').mockRejectedValueOnce(otherVersion());
  expect(await quorate('tasks list queue=mail input.tenant=acme --count')).toMatch(
    /^1 2\nLeft out: mail m0 cannot be read.*decoded/,
  );
});

it.each(['tasks list --count-by input.tenant', 'tasks cancel --where input.tenant=acme --dry-run'])(
  'a long %s tells its progress',
  async (line) => {
    await tasks('long').add(
      Array.from({ length: 150 }, (_, at) => ({ key: `${1_000 + at}`, input: { tenant: 'acme', at } })),
    );
    const told = Promise.withResolvers<void>();
    const { loadValue } = CommandClient.prototype;
    using _ = vi.spyOn(CommandClient.prototype, 'loadValue').mockImplementation(async function (
      this: CommandClient,
      ...given
    ) {
      const value = await loadValue.apply(this, given);
      if (Reflect.get(Object(value), 'at') === 149) await told.promise;
      return value;
    });
    const { code, err } = await runUntil(new AbortController().signal, () => told.resolve(), ...line.split(' '));
    expect([code, err]).toEqual([0, expect.stringMatching(/^1\d\d (counted|to change).* after \d+ s/)]);
  },
);

it('a queue may be named like a term', async () => {
  await tasks('tenant=acme').add({ key: 'k', input: 1 });
  expect(await quorate('tasks tenant=acme')).toMatch(/^0 TASK.*\nk /);
});

it('a client sees and changes only the queues and runs that it manages', async () => {
  const api = await apiOf(mesh);
  const as = async (grant: object) => {
    const authorization = `Bearer ${await mesh.access.grant({ subject: 'ada', ...grant })}`;
    return (route: string, input: object) => api.ask(route, input, { authorization });
  };
  const user = await as({ tasks: [{ prefix: '' }], runs: [{ prefix: '', can: ['read', 'approve'] }] });
  const mailer = await as({ tasks: [{ name: 'mail', can: ['manage'] }] });
  const owner = await as({
    tasks: [{ prefix: '', can: ['manage'] }],
    runs: [{ prefix: '', can: ['manage', 'approve'] }],
  });
  const statuses = (route: string, input: object) =>
    Promise.all([user, mailer, owner].map(async (ask) => (await ask(route, input)).status));
  const dry = { dryRun: true, where: 'queue=mail' };
  expect(await statuses('tasks/select', { where: 'queue=mail', fields: ['input'] })).toEqual([403, 200, 200]);
  expect(await statuses('tasks/count', { where: 'queue=mail,bills' })).toEqual([403, 403, 200]);
  expect(await statuses('tasks/count', { where: 'input.tenant=acme' })).toEqual([403, 403, 200]);
  for (const verb of ['retry', 'cancel', 'delete'])
    expect(await statuses(`tasks/${verb}-each`, dry)).toEqual([403, 200, 200]);
  expect(await statuses('tasks/answer-each', { ...dry, answer: 1 })).toEqual([403, 200, 200]);
  expect(await statuses('workflows/count', { where: 'input.tenant=acme' })).toEqual([403, 403, 200]);
  expect(await statuses('schedules/count', { where: 'all' })).toEqual([403, 403, 403]);

  await tasks('a2a').add({ input: 1 });
  expect((await owner('tasks/count', { where: 'queue~a2' })).body).toMatchObject({ total: 0 });
  const asking = await mesh.workflows.define('ask', async (flow) => (await flow.approve('go')).by).start(undefined);
  await expect.poll(() => quorate('workflows approval=go --count')).toBe('0 1\n');
  expect(await statuses('workflows/approve-each', { where: 'approval=go', by: 'bob' })).toEqual([403, 403, 200]);
  expect(await asking.result()).toBe('ada');
});

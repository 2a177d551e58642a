/** The commands for streams and for agents that sleep, and the names that new commands must leave usable. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { runCli } from '../../../src/cli/program.ts';
import { createMesh, defineAgent, type Mesh } from '../../../src/index.ts';
import { type RuntimeFolder, runtimeFolder } from '../../cli/runtime-folder.ts';
import { apiOf } from '../../integrations/http/api.ts';
import { defineAccounts } from './accounts.ts';

let mesh: Mesh;
let server: ControlServer;
let runtime: RuntimeFolder;

beforeAll(async () => {
  runtime = runtimeFolder('quorate-per-user-');
  mesh = await createMesh({ name: 'here' });
  server = await serveControl(mesh);
});
afterAll(async () => {
  await server.stop();
  await mesh.stop();
  runtime.remove();
});

/** Returns the exit code, a space, and the output. */
async function quorate(line: string, onOutput?: () => void): Promise<string> {
  let told = '';
  const write = (text: string): void => {
    told += text;
    onOutput?.();
  };
  const terminal = { out: write, err: write, isTty: false, columns: 200 };
  return `${await runCli(line.split(' '), terminal, new AbortController().signal)} ${told}`;
}

it('lists, reads and deletes streams', async () => {
  const offset = await mesh.streams.get('orders').append({ tea: 1 });
  await mesh.streams.get('orders').append('milk');
  await mesh.streams.get('chat/1').pipeFrom(['a']);
  expect(await quorate('streams')).toMatch(/^0 STREAM.*\nchat\/1 +ended +1 .*\norders +topic +2 /);
  expect(await quorate('streams chat')).toMatch(/^0 STREAM.*\nchat\/1 .*\n$/);
  expect(await quorate('streams read orders')).toMatch(/^0 \S+ {"tea":1}\n\S+ "milk"\n$/);
  expect(await quorate(`streams read orders --after ${offset}`)).toMatch(/^0 \S+ "milk"\n$/);
  expect(await quorate('streams delete')).toMatch(/^2 /);
  expect(await quorate('streams delete --prefix chat/')).toBe('0 1 stream deleted\n');
  expect(await quorate('streams delete orders')).toBe('0 1 stream deleted\n');
  for (const verb of ['read', 'delete']) expect(await quorate(`streams ${verb} orders`)).toMatch(/^4 .*no stream/);
});

it('follows a stream to its end', async () => {
  const writer = await mesh.streams.get('answer').open();
  await writer.write('a');
  const printed = Promise.withResolvers<void>();
  const told = quorate('streams read answer --follow', printed.resolve);
  await printed.promise;
  await writer.write('b');
  await writer.end();
  expect(await told).toMatch(/^0 \S+ "a"\n\S+ "b"\n$/);
});

it('lists the agents of a kind, also those that sleep', async () => {
  const chat = defineAgent({
    name: 'chat',
    idleMs: 600_000,
    state: { text: '' },
    actions: { say: ({ state }, text: string) => void Object.assign(state, { text }) },
  });
  const chats = mesh.agents.host(chat);
  for (const key of ['ada', 'bob']) await chats.get(key).say('hello');
  await mesh.agents.stop('chat/ada');
  expect(await quorate('agents --all chat')).toMatch(/^0 AGENT.*\nchat\/ada +asleep .*\nchat\/bob +awake +here/);
  expect(await quorate('agents --all chat --prefix b')).toMatch(/^0 AGENT.*\nchat\/bob .*\n$/);
  expect(await quorate('agents --all chat --limit 1')).toMatch(/^0 AGENT.*\nchat\/ada .*\n$/);
  for (const wrong of ['--prefix b', 'zone=a --all chat']) expect(await quorate(`agents ${wrong}`)).toMatch(/^2 /);
});

it('searches awake and sleeping agents by criteria, and for a client only below a prefix that it may read', async () => {
  const judge = defineAgent({
    name: 'judge',
    idleMs: 600_000,
    capabilities: ['law'],
    state: { language: 'ts' },
    actions: { learn: ({ state }, language: string) => void Object.assign(state, { language }) },
    metadata: ({ language }) => ({ language }),
  });
  const judges = mesh.agents.host(judge);
  for (const key of ['ada', 'adam', 'bob']) await judges.get(key).learn(key === 'adam' ? 'py' : 'ts');
  await mesh.agents.stop('judge/ada');
  const line = 'agents search capabilities=law custom.language=ts';
  expect(await quorate(line)).toMatch(
    /^0 AGENT.*\njudge\/ada +law +default +asleep +language="ts"\njudge\/bob .* here .*\n$/,
  );
  expect(await quorate(`${line} --limit 1`)).toMatch(/\njudge\/ada .*\nMore .* --after judge\/ada\n$/);
  expect(await quorate(`${line} --prefix judge/c`)).toBe('4 No agent matches.\n');

  const api = await apiOf(mesh);
  const typed = await api.send('agents/search', {
    method: 'POST',
    body: '{"where":"kind=judge  custom.language=py"}',
  });
  expect(await typed.json()).toMatchObject({ agents: [{ id: 'judge/adam' }] });
  const token = await mesh.access.grant({ subject: 'ada', agents: ['judge/ada', { prefix: 'judge/b/' }] });
  const ask = (prefix?: string) => api.ask('agents/search', { prefix }, { authorization: `Bearer ${token}` });
  expect((await ask('judge/b/')).body).toMatchObject({ agents: [] });
  const all = {
    authorization: `Bearer ${await mesh.access.grant({ subject: 'ada', agents: [{ prefix: 'judge/' }] })}`,
  };
  expect((await api.ask('agents/search', { prefix: 'judge/b' }, all)).body).toMatchObject({
    agents: [{ id: 'judge/bob' }],
  });
  for (const prefix of [undefined, 'judge/', 'judge/ada']) expect((await ask(prefix)).status).toBe(403);
  await mesh.agents.deleteAll('judge');
});

it('shows an operator who called whom and who holds a lock, and a client neither', async () => {
  const greedy = defineAgent({
    name: 'greedy',
    actions: { take: async ({ flow }) => void (await Promise.all([flow.lock('gpu'), flow.lock('gpu')])) },
  });
  const boss = defineAgent({ name: 'boss', actions: { order: ({ send }) => send(greedy, 'bob').take() } });
  mesh.agents.host(greedy);
  const order = await mesh.agents.host(boss).get('ada').order.start();
  await order.result();
  const [taking] = (await order.status()).sent ?? [];
  await expect.poll(() => quorate('workflows list'), { timeout: 20_000 }).toContain("greedy/bob.take → lock 'gpu'");
  expect(await quorate(`workflows show ${order.id}`)).toContain(`sent ${taking}`);
  expect(await quorate(`workflows show ${taking}`)).toContain(`called by ${order.id}`);
  expect(await quorate('lock list')).toMatch(/gpu +lock +greedy\/bob +1: greedy\/bob/);

  const api = await apiOf(mesh);
  const token = await mesh.access.grant({ subject: 'eve', runs: [order.id, `${taking}`], locks: ['gpu'] });
  const seen = async (route: string, input: Record<string, string>): Promise<string> => {
    const { status, body } = await api.ask(route, input, { authorization: `Bearer ${token}` });
    expect(status).toBe(200);
    return JSON.stringify(body);
  };
  expect(await seen('workflows/status', { id: order.id })).not.toContain('greedy');
  expect(await seen('workflows/status', { id: `${taking}` })).not.toMatch(/boss|gpu/);
  expect(await seen('lock/show', { name: 'gpu' })).not.toContain('"agent"');
  await mesh.workflows.get(`${taking}`).cancel();
});

it.each(['delete', 'pause'])(
  "a queue or an agent named '%s' is reached by 'tasks list' and 'agents id='",
  async (name) => {
    await mesh.coordination.tasks(name).add([{ key: 'the-key', input: 1 }]);
    expect(await quorate(`tasks list ${name}`)).toMatch(/^0 .*the-key/s);
    mesh.agents.define(`of-${name}`, () => () => 'hi');
    await mesh.agents.start(`of-${name}`, { id: name });
    expect(await quorate(`agents id=${name}`)).toMatch(new RegExp(`^0 AGENT.*\\n${name} `));
  },
);

it("'tasks pause QUEUE' pauses", async () => {
  expect(await quorate('tasks pause --timeout 9000 mail')).toMatch(/^0 mail is paused/);
});

describe('durable agents', () => {
  let accounts: ReturnType<typeof defineAccounts>;
  const id = 'account/ada#1%';
  beforeAll(async () => {
    accounts = defineAccounts(mesh);
    for (const key of ['ada#1%', 'ada#1%/work', 'bob']) await accounts.get(key).note(`of ${key}\u001b[2J`);
    await expect(accounts.get('ada#1%').peek('no luck')).rejects.toThrow();
    await mesh.agents.stop(id);
  });

  it('shows what one has, and leaves it asleep', async () => {
    const told = await quorate(`inspect ${id}`);
    expect(told).toMatch(
      /^0 \S+ is asleep.*"note": "of ada.*orders +2.*remind +peek.*done.*news +topic.*in peek.*no luck/s,
    );
    expect(told).not.toContain('work');
    expect(told).not.toContain('\u001b');
    expect(await quorate(`inspect ${id} --no-state --json`)).not.toContain('of ada');

    expect(await quorate('top')).toMatch(/account +2 awake, 1 asleep/);
    expect(await quorate('inspect account/nobody')).toMatch(/^4 .*Nothing is kept/);
  });

  it('serves keys and states over HTTP only for administration', async () => {
    const [client, admin] = [await apiOf(mesh), await apiOf(mesh, { admin: true })];
    for (const route of ['kinds', 'find', 'inspect']) expect((await client.ask(`agents/${route}`)).status).toBe(403);
    expect(await client.ok('workflows/list', { agent: id })).toMatchObject([{ workflow: 'account.note' }]);
    expect(await admin.ok('agents/kinds', {})).toContainEqual({ kind: 'account', agents: 3, awake: 2 });
    expect(await admin.ok('agents/inspect', { id })).toMatchObject({ state: { note: 'of ada#1%\u001b[2J' } });
    for (const asked of [{ prefix: 'ada#1%/' }, { prefix: `${id}/` }, { kind: 'account', after: 'ada#1%', limit: 1 }]) {
      expect(await admin.ok('agents/find', asked)).toMatchObject([{ id: `${id}/work` }]);
    }
    expect(await admin.ok('agents/find', { prefix: 'x'.repeat(1_000) })).toEqual([]);
    expect((await admin.ask('agents/find', { after: 'a' })).status).toBe(400);
  });

  it('takes queued calls for no trouble, and shows the one that holds them up', async () => {
    const bob = accounts.get('bob');
    const first = await bob.pay.start(undefined, { idempotencyKey: 'first' });
    for await (const { waitsFor } of first.watch()) if (waitsFor.length > 0) break;
    await Promise.all(Array.from({ length: 101 }, () => bob.pay.start()));
    expect(await quorate('doctor')).not.toContain('account');
    const top = await quorate('top');
    expect(top).toContain('account/bob asks: pay?');
    expect(top).not.toContain('waiting');
    expect(await quorate('inspect account/bob')).toMatch(
      /queued.*:first +running.*approval pay.*--agent account\/bob/s,
    );
    expect(await quorate('workflows list --agent account/bob --limit 1')).toMatch(
      /\n.* queued .*pay:first\nOnly the newest 1 run: .*\n$/,
    );
  });

  it('reports a failed call with its error, until it is deleted', async () => {
    const run = await accounts.get('cy').charge.start('card declined');
    await expect(run.result()).rejects.toThrow();
    for (const line of ['doctor', 'top', 'inspect account/cy'])
      expect(await quorate(line)).toMatch(/failed.*card\s+declined/s);
    await run.delete();
    expect(await quorate('doctor')).not.toContain('declined');
  });
});

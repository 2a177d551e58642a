/** The commands for streams and for agents that sleep, and the names that new commands must leave usable. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { runCli } from '../../../src/cli/program.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { type RuntimeFolder, runtimeFolder } from '../../cli/runtime-folder.ts';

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
  const chats = mesh.agents.define('chat', ({ save }) => ({ say: (text: string) => save(text) }), { idleMs: 600_000 });
  for (const key of ['ada', 'bob']) await chats.get(key).say('hello');
  await mesh.agents.stop('chat/ada');
  expect(await quorate('agents --all chat')).toMatch(/^0 AGENT.*\nchat\/ada +asleep .*\nchat\/bob +awake +here/);
  expect(await quorate('agents --all chat --prefix b')).toMatch(/^0 AGENT.*\nchat\/bob .*\n$/);
  expect(await quorate('agents --all chat --limit 1')).toMatch(/^0 AGENT.*\nchat\/ada .*\n$/);
  for (const wrong of ['--prefix b', 'zone=a --all chat']) expect(await quorate(`agents ${wrong}`)).toMatch(/^2 /);
});

it.each(['get', 'delete', 'pause', 'resume', 'groups', 'limit'])("'tasks %s' alone lists that queue", async (name) => {
  await mesh.coordination.tasks(name).add([{ key: 'the-key', input: 1 }]);
  for (const flags of ['', ' --state ready --json --timeout=9000']) {
    expect(await quorate(`tasks ${name}${flags}`)).toMatch(/^0 .*the-key/s);
  }
});

it("'tasks pause QUEUE' pauses, and 'agents delete' alone shows that agent", async () => {
  expect(await quorate('tasks pause --timeout 9000 mail')).toMatch(/^0 mail is paused/);
  mesh.agents.define('plain', () => () => 'hi');
  await mesh.agents.start('plain', { id: 'delete' });
  expect(await quorate('agents delete')).toMatch(/^0 AGENT.*\ndelete /);
});

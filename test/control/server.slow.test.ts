/** The socket as a program of the same user, friendly or not, finds it. The mesh is one of one process. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type ControlServer, serveControl } from '../../src/admin.ts';
import { isQuorateError } from '../../src/base/errors.ts';
import { type ControlClient, connectControl, findNodes } from '../../src/control/client.ts';
import { socketPath } from '../../src/control/directory.ts';
import { encodeFrame, maxRequestBytes } from '../../src/control/wire.ts';
import { type CallContext, createMesh, type Mesh, type Value } from '../../src/index.ts';

let directory: string;
let mesh: Mesh;
let server: ControlServer;
let client: ControlClient;
const cancelled: string[] = [];

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-socket-'));
  mesh = await createMesh({ mesh: 'lab' });
  await mesh.registry.register(
    'worker',
    {
      echo: (message: unknown) => message,
      fail: () => {
        throw new Error('no');
      },
      hang: (_message: unknown, { signal }: CallContext) =>
        new Promise((_resolve, reject) => {
          signal.addEventListener('abort', () => {
            cancelled.push('hang');
            reject(signal.reason);
          });
        }),
      count: async function* (to: number) {
        for (let i = 0; i < to; i++) yield i;
      },
    },
    { capabilities: ['work'], custom: { big: 2n ** 80n } },
  );
  server = await serveControl(mesh, { directory });
  client = await connectControl(server.path);
});
afterEach(async () => {
  client.close();
  await server.stop();
  await mesh.stop();
  rmSync(directory, { recursive: true, force: true });
  cancelled.length = 0;
});

/** A connection that says whatever it likes; resolves when the node has had enough of it. */
async function hostile(send: (socket: Socket) => void): Promise<void> {
  const socket = connect(server.path);
  socket.on('error', () => undefined); // Being cut off is the point.
  socket.resume();
  await new Promise<void>((resolve) => {
    socket.once('close', () => resolve());
    socket.once('connect', () => send(socket));
  });
}

const coded = (code: string): unknown => expect.toSatisfy((error) => isQuorateError(error, code as 'STOPPED'));

describe('the control socket', () => {
  it('is there again after somebody has deleted its directory', async () => {
    const gone = join(directory, 'run');
    await using other = await serveControl(mesh, { directory: gone });
    const before = await connectControl(other.path);
    rmSync(gone, { recursive: true });
    await expect.poll(() => existsSync(other.path), { timeout: 30_000 }).toBe(true);
    const after = await connectControl(other.path);
    for (const connected of [before, after]) {
      expect(await connected.request('status')).toMatchObject({ mesh: 'lab' });
      connected.close();
    }
    await other.stop();
    expect(readdirSync(gone)).toEqual([]);
  });

  it('moves to where others look for it', async () => {
    vi.stubEnv('QUORATE_RUNTIME_DIR', join(directory, 'before'));
    try {
      await using other = await serveControl(mesh);
      vi.stubEnv('QUORATE_RUNTIME_DIR', join(directory, 'after'));
      await expect.poll(() => other.path, { timeout: 30_000 }).toContain('after');
      (await connectControl(other.path)).close();
      expect(readdirSync(join(directory, 'before'))).toEqual([]);
    } finally {
      vi.unstubAllEnvs();
    }
  });

  it('belongs to its owner alone and is gone after the stop', async () => {
    expect(statSync(server.path).mode & 0o777).toBe(0o600);
    expect(statSync(directory).mode & 0o777).toBe(0o700);
    await server.stop();
    expect(readdirSync(directory)).toEqual([]);
    await expect(connectControl(server.path)).rejects.toThrow(coded('CONTROL_UNAVAILABLE'));
  });

  it('is found, and says who answers', async () => {
    const [found] = (await findNodes(directory)).answering;
    expect(found?.greeting).toMatchObject({ node: mesh.id, mesh: 'lab', pid: process.pid });
    found?.close();
  });

  it('is removed when its node was killed, whatever process has its number now', async () => {
    const program = `const socket = require('node:net').createServer().listen(process.argv[1], () => process.kill(process.pid, 'SIGKILL'));`;
    const dead = socketPath(directory, process.pid, '12D3KooWabcdefgh');
    spawnSync(process.execPath, ['-e', program, dead]);
    expect(existsSync(dead)).toBe(true);
    const { answering: found, silent } = await findNodes(directory);
    expect(silent).toEqual([]);
    expect(found.map(({ path }) => path)).toEqual([server.path]);
    for (const node of found) node.close();
    expect(existsSync(dead)).toBe(false);
  });

  it('answers about members and agents', async () => {
    expect(await client.request('status')).toMatchObject({ mesh: 'lab', id: mesh.id });
    expect(await client.request('members')).toMatchObject([{ id: mesh.id, state: 'alive', self: true }]);
    expect(await client.request('members', { why: mesh.id.slice(-6) })).toMatchObject({ accusations: [] });
    const records = await client.request('agents', { criteria: { capabilities: 'work' } });
    expect(records).toMatchObject([{ id: 'worker', custom: { big: 2n ** 80n } }]);
    expect(await client.request('agents', { criteria: { capabilities: 'sing' } })).toEqual([]);
  });

  it('calls agents and carries what JSON cannot', async () => {
    const message = { bytes: Uint8Array.of(1, 2), at: new Date(5), big: 2n ** 70n };
    expect(await client.request('call', { agent: 'worker', message, method: 'echo' })).toEqual(message);
    const items: Value[] = [];
    for await (const item of client.stream('call', { agent: 'worker', message: 600, method: 'count', stream: true }))
      items.push(item);
    expect(items).toEqual(Array.from({ length: 600 }, (_, i) => i));
  });

  it('passes on the coded reason of what failed', async () => {
    const call = (args: Record<string, Value>): Promise<Value> => client.request('call', args);
    await expect(call({ agent: 'worker', method: 'fail' })).rejects.toThrow(coded('HANDLER_FAILED'));
    await expect(call({ where: { capabilities: 'sing' } })).rejects.toThrow(coded('NO_MATCH'));
    await expect(call({ agent: 'worker', message: 1, colour: 'red' })).rejects.toThrow(coded('INVALID_ARGUMENT'));
    await expect(client.request('fly')).rejects.toThrow(coded('INVALID_ARGUMENT'));
    await expect(client.request('toString')).rejects.toThrow(coded('INVALID_ARGUMENT'));
    await expect(client.request('agents', { criteria: [['a', 1, 'near']] })).rejects.toThrow(coded('INVALID_CRITERIA'));
    await expect(client.request('members', { why: 'nobody' })).rejects.toThrow(coded('NOT_FOUND'));
  });

  it('streams changes until the client leaves', async () => {
    const seen: string[] = [];
    for await (const item of client.stream('watch')) {
      const event = item as { type: string; record?: { id: string } };
      seen.push(event.record === undefined ? event.type : `${event.type} ${event.record.id}`);
      if (seen.length === 2) await mesh.registry.register('late', () => null, { capabilities: ['work'] });
      if (seen.length === 3) break;
    }
    expect(seen).toEqual(['member', 'up worker', 'up late']);
    expect(await client.request('status')).toMatchObject({ mesh: 'lab' });
  });

  it('cancels the call of a client that went away', async () => {
    const abandoned = await connectControl(server.path);
    const outcome = expect(abandoned.request('call', { agent: 'worker', method: 'hang' })).rejects.toThrow(
      coded('CONTROL_UNAVAILABLE'),
    );
    await expect.poll(() => mesh.status().calls.mailboxes).toMatchObject([{ running: 1 }]);
    abandoned.close();
    await outcome;
    await expect.poll(() => cancelled).toEqual(['hang']);
  });

  it('warns of a task that has failed', async () => {
    const tasks = mesh.coordination.tasks('invoices');
    await tasks.add({ input: 1, attempts: 1 });
    await (await tasks.take())?.fail('no database');
    const found = expect.stringMatching(/1 task of invoices failed.*no database/);
    expect(await client.request('doctor')).toContainEqual(expect.objectContaining({ level: 'warn', found }));
  });

  it('warns when it cannot read the tasks and workflow runs', async () => {
    const warning = (found: RegExp) =>
      expect.objectContaining({ check: 'work', level: 'warn', found: expect.stringMatching(found) });
    vi.spyOn(mesh.workflows, 'list').mockRejectedValue(new Error('too slow'));
    expect(await client.request('doctor')).toContainEqual(warning(/were not checked: too slow/));
    const status = mesh.coordination.status();
    vi.spyOn(mesh.coordination, 'status').mockReturnValue({ ...status, present: [] });
    expect(await client.request('doctor')).toContainEqual(warning(/were not checked: too few validators/));
  });

  it('does not show a healthy overview when the checks cannot run', async () => {
    vi.spyOn(mesh.membership, 'checkups').mockRejectedValue(new Error('too slow'));
    const overview: Record<string, Value> = {};
    for await (const parts of client.stream('top')) {
      if (Object.assign(overview, parts)['isLooking'] === false) break;
    }
    expect(overview['concerns']).toMatchObject([{ what: 'The health checks could not run: too slow' }]);
  });

  it('checks the node it serves', async () => {
    const checks = (await client.request('doctor')) as unknown as { check: string; level: string }[];
    expect(checks.map(({ check }) => check)).toEqual(
      expect.arrayContaining(['node', 'data', 'clock', 'event loop', 'port', 'members', 'feeds', 'refused']),
    );
    expect(checks.filter(({ level }) => level === 'fail')).toEqual([]);
  });
});

describe('a hostile client', () => {
  it.each<[string, (socket: Socket) => void]>([
    ['sends text', (socket) => socket.write('GET / HTTP/1.1\r\n\r\n')],
    ['announces a frame over the limit', (socket) => socket.write(Buffer.of(255, 255, 255, 255))],
    ['sends a frame that is no CBOR', (socket) => socket.write(Buffer.of(0, 0, 0, 2, 0xff, 0xff))],
    ['sends a frame that is no request', (socket) => socket.write(Buffer.of(0, 0, 0, 1, 0x01))],
    [
      'nests deeper than allowed',
      (socket) => socket.write(Buffer.concat([Buffer.of(0, 0, 39, 16), Buffer.alloc(10_000, 0x81)])),
    ],
    [
      'uses one number twice at once',
      (socket) => {
        const frame = encodeFrame({ type: 'request', id: 1, op: 'watch', args: {} }, maxRequestBytes);
        socket.write(Buffer.concat([frame, frame]));
      },
    ],
    [
      'asks for more at once than is allowed',
      (socket) => {
        for (let id = 0; id < 65; id++) {
          socket.write(encodeFrame({ type: 'request', id, op: 'watch', args: {} }, maxRequestBytes));
        }
      },
    ],
  ])('%s: it is cut off and counted, and the node serves on', async (_what, send) => {
    const before = server.refused;
    await hostile(send);
    expect(server.refused).toBe(before + 1);
    expect(await client.request('status')).toMatchObject({ mesh: 'lab' });
  });

  it('opens connections without end: those over the bound are closed, the others live', async () => {
    const sockets = Array.from({ length: 80 }, () =>
      connect(server.path)
        .on('error', () => undefined)
        .resume(),
    );
    await expect.poll(() => sockets.filter((socket) => socket.closed).length).toBe(80 - 63);
    expect(await client.request('status')).toMatchObject({ mesh: 'lab' });
    for (const socket of sockets) socket.destroy();
  });

  it('reads nothing of what it asked for: others are served', async () => {
    const deaf = await new Promise<Socket>((resolve) => {
      const socket = connect(server.path, () => resolve(socket));
    });
    deaf.pause();
    for (let id = 0; id < 60; id++) {
      deaf.write(
        encodeFrame(
          { type: 'request', id, op: 'call', args: { agent: 'worker', method: 'echo', message: 'x'.repeat(100_000) } },
          maxRequestBytes,
        ),
      );
    }
    expect(await client.request('status')).toMatchObject({ mesh: 'lab' });
    deaf.destroy();
  });
});

it('closes when its mesh stops', async () => {
  await mesh.stop();
  await expect.poll(() => client.isOpen).toBe(false);
  expect(existsSync(server.path)).toBe(false);
});

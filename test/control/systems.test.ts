/** The control socket as macOS and Windows have it. Here, the name of a pipe is a socket in the current folder. */
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { systemOf } from '../../src/base/system.ts';
import { connectControl } from '../../src/control/client.ts';
import { checkDataDir } from '../../src/control/diagnosis/diagnosis.ts';
import { controlDirectories, controlDirectory, socketsInAll } from '../../src/control/directory.ts';
import { listenAt } from '../../src/control/listener.ts';
import { controlVersion, encodeFrame } from '../../src/control/wire.ts';

const own = `quorate-${process.getuid?.()}`;
const windows = systemOf('win32');
const cwd = process.cwd();
let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-'));
  process.chdir(folder);
});
afterEach(() => {
  process.chdir(cwd);
  rmSync(folder, { recursive: true, force: true });
});

describe.runIf(systemOf().hasModes)('on macOS', () => {
  const macos = () => ({ ...systemOf('darwin'), sharedTemporary: folder });

  it('the directory is the same with and without TMPDIR', () => {
    for (const env of [{}, { TMPDIR: '/var/folders/a/T/' }]) {
      expect(controlDirectory(env, folder, macos())).toBe(join(folder, own));
    }
  });

  it('TMPDIR is the way out if something else has that place', () => {
    writeFileSync(join(folder, own), '');
    const env = { TMPDIR: join(folder, 'T') };
    expect(controlDirectory(env, folder, macos())).toBe(join(folder, 'T', own));
    expect(socketsInAll(controlDirectories(env, folder, macos()))).toEqual([]);
  });

  it('nodes that cannot write to /tmp are looked for too, even without TMPDIR', () => {
    mkdirSync('bin');
    const getconf = '#!/bin/sh\n[ "$1" = DARWIN_USER_TEMP_DIR ] && echo /var/folders/a/T/\n';
    writeFileSync('bin/getconf', getconf, { mode: 0o700 });
    for (const env of [{ PATH: join(folder, 'bin') }, { TMPDIR: '/var/folders/a/T/' }]) {
      expect(controlDirectories(env, folder, macos())).toEqual([join(folder, own), `/var/folders/a/T/${own}`]);
    }
    expect(controlDirectories({ PATH: folder }, folder, macos())).toEqual([join(folder, own)]);
    expect(controlDirectories({ QUORATE_RUNTIME_DIR: '/a', TMPDIR: '/b' }, folder, macos())).toEqual(['/a']);
  });

  it.each([
    ['darwin', 103],
    [process.platform, systemOf().maxSocketBytes as number],
  ] as const)('a path that is too long for %s is called so', async (platform, limit) => {
    const callers = { onConnection: () => undefined, onRefused: () => undefined };
    const ofBytes = (bytes: number) => `${join(folder, 'é').padEnd(bytes - 6, 'a')}.sock`;
    await expect(listenAt(ofBytes(limit + 1), callers, systemOf(platform))).rejects.toThrow(
      `too long (${limit + 1} bytes, and this system allows ${limit}). Set QUORATE_RUNTIME_DIR`,
    );
    expect(readdirSync(folder)).toEqual([]);
    await (await listenAt(ofBytes(limit), callers, systemOf(platform))).close();
  });
});

describe('on Windows', () => {
  const greeting = { quorate: controlVersion, node: 'id', name: 'ada', mesh: 'lab', version: '1', pid: 7 };

  async function listening() {
    const path = join(folder, 'run', '7-id.sock');
    const seen = { admitted: 0, refused: 0 };
    const onConnection = (socket: Socket) => {
      seen.admitted++;
      socket.end(encodeFrame(greeting, 1_000)).resume();
    };
    const listener = await listenAt(path, { onConnection, onRefused: () => seen.refused++ }, windows);
    onTestFinished(() => listener.close());
    return { path, seen, listener, pipe: `\\\\.\\pipe\\quorate-${readFileSync(path, 'latin1').split(' ')[0]}` };
  }

  it('the directory is in the profile, whatever TEMP says', () => {
    const env = { LOCALAPPDATA: folder, TEMP: '/shared' };
    expect(controlDirectories(env, folder, windows)).toEqual([join(folder, 'quorate-run')]);
  });

  it('only a client that can read the file is told anything', async () => {
    const { path, pipe, seen } = await listening();
    const without = connect(pipe);
    without.write('0'.repeat(32));
    expect(await without.toArray()).toEqual([]);
    await expect.poll(() => seen).toEqual({ admitted: 0, refused: 1 });
    const client = await connectControl(path, windows);
    client.close();
    expect(client.greeting).toEqual(greeting);
    expect(seen).toEqual({ admitted: 1, refused: 1 });
  });

  it('connections that say nothing keep neither the user out nor the node from stopping', async () => {
    const { path, pipe, seen, listener } = await listening();
    const idle = Array.from({ length: 70 }, () => connect(pipe).toArray());
    await expect.poll(() => seen.refused).toBe(6);
    (await connectControl(path, windows)).close();
    await listener.close();
    expect((await Promise.all(idle)).flat()).toEqual([]);
  });

  it('another program at the pipe of an ended node is not taken for it', async () => {
    const { path, pipe, listener } = await listening();
    await listener.close();
    const other = createServer((socket) => socket.end(encodeFrame(greeting, 1_000)).resume()).listen(pipe);
    await once(other, 'listening');
    await expect(connectControl(path, windows)).rejects.toThrow('does not know the secret');
    await once(other.close(), 'close');
  });

  it('the file of an ended node is removed', async () => {
    const { path, listener } = await listening();
    await listener.close();
    await expect(connectControl(path, windows)).rejects.toMatchObject({ code: 'CONTROL_UNAVAILABLE' });
    expect(existsSync(path)).toBe(false);
    await expect(connectControl(path, windows)).rejects.toMatchObject({ code: 'CONTROL_UNAVAILABLE' });
  });

  it('doctor does not judge a data directory by its mode', () => {
    writeFileSync('node.key', '', { mode: 0o666 });
    const found = checkDataDir(folder, windows);
    expect(found.map(({ level }) => level)).not.toContain('fail');
    expect(JSON.stringify(found)).toContain('access list');
  });
});

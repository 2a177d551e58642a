/** Two nodes in processes of their own, met and asked through the command line as a person would. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { cli, invocation } from '../programs.ts';
import { QuorateProcess, quorate } from './quorate-process.ts';

let folder: string;
let runtime: string;
let first: QuorateProcess;
let second: QuorateProcess;
let ready: { node: string; join: string; control: string; addresses: string[]; pid: number };
const name = `cli-${process.pid}`;

const jsonLines = (out: string): Record<string, never>[] =>
  out
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line));

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-process-'));
  runtime = join(folder, 'run');
  const dataDir = join(folder, 'data');
  first = new QuorateProcess(['up', '--json', '--mesh', name, '--zone', 'east', '--data-dir', dataDir], runtime);
  ready = (await first.json({ event: 'ready' })) as unknown as typeof ready;
  // What the first one printed is taken at its word; only the way to start it and what to print are added.
  const words = ready.join.replace(`${invocation} `, '').split(' ');
  const tuner = join(folder, 'tuner.mjs');
  writeFileSync(
    tuner,
    "export default (mesh) => void mesh.variables.float('temperature', { min: 0, max: 2, default: 0.7, unit: '°C' });",
  );
  const tuning = ['--echo', '--load', tuner, '--json'];
  second = new QuorateProcess([...words, '--zone', 'west', ...tuning], join(folder, 'run-2'));
  await second.json({ event: 'ready' });
  await first.json({ event: 'agent-up' });
});
afterAll(async () => {
  await first.destroy();
  await second.destroy();
  rmSync(folder, { recursive: true, force: true });
});

describe('a node in the foreground', () => {
  it('prints who it is and the line with which another joins', () => {
    expect(ready.node).toMatch(/^12D3KooW/);
    expect(ready.join).toBe(`${invocation} up --mesh ${name} --zone east --bootstrap ${ready.addresses[0]}`);
    expect(ready.pid).toBe(first.pid);
  });

  it('has a control socket for its owner alone, and its key too', () => {
    expect(statSync(ready.control).mode & 0o777).toBe(0o600);
    expect(statSync(runtime).mode & 0o777).toBe(0o700);
  });

  it('has an id that can be asked for while it runs', async () => {
    const { out } = await quorate(runtime, 'keygen', '--data-dir', join(folder, 'data'));
    expect(out).toBe(`${ready.node}\n`);
  });

  it('is asked by the other commands', async () => {
    const members = await quorate(runtime, 'members', '--json');
    expect(members.code).toBe(exitCodes.ok);
    expect(jsonLines(members.out)).toHaveLength(2);
    expect(jsonLines(members.out)).toEqual(
      expect.arrayContaining([
        expect.objectContaining({ id: ready.node, state: 'alive', zone: 'east', self: true }),
        expect.objectContaining({ state: 'alive', zone: 'west', self: false }),
      ]),
    );
    const agents = await quorate(runtime, 'agents', 'capabilities=echo', 'zone=west', '--json');
    expect(jsonLines(agents.out)).toMatchObject([{ id: 'echo', capabilities: ['echo'] }]);
    expect(await quorate(runtime, 'agents', 'capabilities=sing')).toMatchObject({ code: exitCodes.noMatch });
  });

  it('calls an agent of the other process', async () => {
    const reply = await quorate(runtime, 'call', 'echo', '{"hello":"mesh"}', '--json');
    expect(reply).toMatchObject({ code: exitCodes.ok, out: '{"hello":"mesh"}\n' });
    expect(await quorate(runtime, 'call', 'nobody', '1')).toMatchObject({
      code: expect.toSatisfy((code) => code !== 0),
    });
  });

  it('shows and tunes a variable that only the other process has defined', async () => {
    await expect.poll(async () => (await quorate(runtime, 'variables')).out).toContain('0.7 °C');
    expect(await quorate(runtime, 'variables', 'set', 'temperature', '3')).toMatchObject({ code: exitCodes.failure });
    expect(await quorate(runtime, 'variables', 'set', 'temperature', '1.5')).toMatchObject({ code: exitCodes.ok });
    const there = async (): Promise<string> =>
      (await quorate(join(folder, 'run-2'), 'variables', 'get', 'temperature')).out;
    await expect.poll(there).toBe('1.5\n');
    expect(await quorate(runtime, 'variables', 'withdraw', 'temperature')).toMatchObject({ code: exitCodes.ok });
    await expect.poll(there).toBe('0.7\n');
  });

  it('survives garbage on its control socket', async () => {
    await new Promise<void>((resolve) => {
      const socket = connect(ready.control, () => socket.write(Buffer.alloc(100_000, 0x7f)));
      socket.on('error', () => undefined).once('close', () => resolve());
      socket.resume();
    });
    expect(await quorate(runtime, 'members')).toMatchObject({ code: exitCodes.ok });
  });

  it('is found well by the doctor', async () => {
    const { code, out } = await quorate(runtime, 'doctor', '--json');
    const checks = jsonLines(out);
    expect(checks.filter(({ level }) => level === 'fail')).toEqual([]);
    expect(checks.map(({ check }) => check)).toEqual(
      expect.arrayContaining(['running', 'control', 'data', 'key', 'port']),
    );
    expect(code).toBe(exitCodes.ok);
  });
});

describe('when the other process is killed', () => {
  it('its node becomes unreachable, its agents go, and it can be asked who says so', async () => {
    second.kill('SIGKILL');
    const { member } = (await first.line((line) => {
      const event = JSON.parse(line) as { event: string; member?: { state: string } };
      return event.member?.state === 'unreachable' ? event : undefined;
    })) as unknown as { member: { id: string } };
    await first.json({ event: 'agent-down' });
    const why = await quorate(runtime, 'members', '--why', member.id, '--json');
    expect(jsonLines(why.out)).toMatchObject([
      { member: { state: 'unreachable' }, accusations: [{ accuser: ready.node, accused: member.id }] },
    ]);
    expect(await quorate(runtime, 'agents', 'capabilities=echo')).toMatchObject({ code: exitCodes.noMatch });
  });

  it('its socket is no running node any more', async () => {
    expect(await quorate(join(folder, 'run-2'), 'members')).toMatchObject({ code: exitCodes.noNode });
    expect(readdirSync(join(folder, 'run-2')).filter((name) => name.endsWith('.sock'))).toEqual([]);
  });
});

describe('a user id without a name, as in a container', () => {
  const user = { uid: 54_321, gid: 54_321 };
  const look = ['-e', `require('node:fs').accessSync(${JSON.stringify(cli)})`];
  const canTry = process.getuid?.() === 0 && spawnSync(process.execPath, look, user).status === 0;

  it.runIf(canTry)('is told how to use the program, and that no node of it runs', () => {
    const home = join(folder, 'home');
    mkdirSync(home);
    chmodSync(folder, 0o755);
    chmodSync(home, 0o777);
    const { QUORATE_RUNTIME_DIR: _, XDG_RUNTIME_DIR: __, ...env } = process.env;
    const run = (...args: string[]) =>
      spawnSync(process.execPath, [cli, ...args], { ...user, env: { ...env, TMPDIR: home }, encoding: 'utf8' });
    expect(run('--help')).toMatchObject({ status: exitCodes.ok, stderr: '' });
    expect(run('members')).toMatchObject({
      status: exitCodes.noNode,
      stderr: expect.stringContaining('This user has no running node'),
    });
  });
});

describe('when nobody reads the output any more', () => {
  it('the node says goodbye, and ends with an error', async () => {
    const [address = ''] = ready.addresses;
    const unread = new QuorateProcess(['up', '--json', '--mesh', name, '--bootstrap', address], join(folder, 'run-3'));
    const { node } = await unread.json({ event: 'ready' });
    unread.child.stdout?.destroy();
    // `up` writes a line when one that it knows comes or goes, and finds out.
    const visitor = new QuorateProcess(['up', '--json', '--mesh', name, '--bootstrap', address], join(folder, 'run-4'));
    await visitor.json({ event: 'ready' });
    const { code, err } = await unread.ended;
    expect({ code, err }).toEqual({
      code: exitCodes.failure,
      err: expect.stringContaining('can no longer be written'),
    });
    await first.line((line) => {
      const { member } = JSON.parse(line) as { member?: { id: string; state: string } };
      return member !== undefined && member.id === String(node) && member.state === 'left' ? member : undefined;
    });
    await visitor.destroy();
  });
});

describe('a node that stands still', () => {
  it('loses its locks for those who hold them through it too, and is no node that does not run', async () => {
    const own = join(folder, 'run-6');
    const node = new QuorateProcess(['up', '--json', '--validators', 'self', '--no-durable'], own);
    await node.json({ event: 'ready' });
    const work = ['--', process.execPath, '-e', "console.log('[]'); setInterval(() => {}, 1000)"];
    const holder = new QuorateProcess(['lock', 'x', '--lease', '5000', '--kill-after', '50', ...work], own);
    await holder.line((line) => line);
    // The terminal is closed: the command must not go on without its lock.
    const orphan = ['--', process.execPath, '-e', 'console.log(process.pid); setInterval(() => {}, 1000)'];
    const closing = new QuorateProcess(['lock', 'y', ...orphan], own);
    const pid = Number(await closing.line((line) => line));
    closing.kill('SIGHUP');
    await closing.ended;
    expect(() => process.kill(pid, 0)).toThrow('ESRCH');
    node.kill('SIGSTOP');
    expect(await holder.ended).toMatchObject({ code: exitCodes.lost, err: expect.stringContaining('GRANT_LOST') });
    expect(await quorate(own, 'members')).toMatchObject({
      code: exitCodes.noNode,
      err: expect.stringContaining('does not answer'),
    });
    await node.destroy();
  });
});

describe('Ctrl-C', () => {
  it('ends a node that is still joining, before it is ready', async () => {
    // Takes connections and never answers, as a peer does that stands still.
    const silent = createServer((socket) => void socket.on('error', () => socket.destroy())).listen(0, '127.0.0.1');
    const dialled = once(silent, 'connection');
    await once(silent, 'listening');
    const { port } = silent.address() as AddressInfo;
    const joining = new QuorateProcess(['up', '--json', '--bootstrap', `127.0.0.1:${port}`], join(folder, 'run-5'));
    await dialled;
    joining.kill('SIGTERM');
    const { code, signal, out } = await joining.ended;
    expect({ code, signal }).toEqual({ code: exitCodes.ok, signal: null });
    // On a slow machine it has said meanwhile that it waits.
    expect(jsonLines(out).filter(({ event }) => event !== 'joining')).toMatchObject([{ event: 'stopped' }]);
    silent.close();
  });

  it('ends the node with a goodbye, and nothing is left', async () => {
    first.kill('SIGINT');
    const { code, out, err } = await first.ended;
    expect({ code, err }).toEqual({ code: exitCodes.ok, err: '' });
    expect(jsonLines(out).at(-1)).toMatchObject({ event: 'stopped' });
    expect(readdirSync(runtime).filter((name) => name.endsWith('.sock'))).toEqual([]);
    expect(await quorate(runtime, 'members')).toMatchObject({ code: exitCodes.noNode });
  });
});

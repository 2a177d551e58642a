/** The command line in processes that take Linux for Windows (`as-windows.ts`). */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateProcess } from './quorate-process.ts';

describe.runIf(process.platform === 'linux')('as on Windows', () => {
  const cwd = process.cwd();
  const started: QuorateProcess[] = [];
  let folder: string;
  let node: QuorateProcess;

  function start(line: string | string[]): QuorateProcess {
    const command = new QuorateProcess(typeof line === 'string' ? line.split(' ') : line, '', {
      NODE_OPTIONS: `--import ${new URL('as-windows.ts', import.meta.url)}`,
      QUORATE_STATE_DIR: undefined,
      LOCALAPPDATA: folder,
      SystemRoot: folder,
      comspec: join(folder, 'cmd.exe'),
    });
    started.push(command);
    return command;
  }

  async function up(): Promise<void> {
    node = start('up --json --mesh CON --network-key-file key');
    await node.json({ event: 'ready' });
  }

  const script = (file: string, text: string) => writeFileSync(file, `#!/bin/sh\n${text}\n`, { mode: 0o700 });

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-windows-'));
    process.chdir(folder);
    writeFileSync('key', `${'ab'.repeat(32)}\r\n`);
    symlinkSync('/bin/sh', 'sh.exe');
    script('cmd.exe', 'echo "cmd $*"');
    mkdirSync('System32');
    const tree = 'end() { below=$(cat /proc/$1/task/*/children); kill -9 $1; for one in $below; do end $one; done; }';
    script('System32/taskkill.exe', `${tree}\n[ "$1 $3 $4" = "/pid /T /F" ] && end $2`);
    await up();
  });
  afterAll(async () => {
    for (const command of started) await command.destroy();
    process.chdir(cwd);
    rmSync(folder, { recursive: true, force: true });
  });

  it('a node starts, is found, and is in order', async () => {
    const { out, code } = await start('doctor').ended;
    expect(out).toContain('named pipe');
    expect({ out, code }).toMatchObject({ code: 0 });
    expect(readdirSync('quorate')).toEqual([expect.stringMatching(/^\+CON\+/)]);
  });

  it('a batch file runs under a lock', async () => {
    writeFileSync('build.cmd', '');
    const { out, code } = await start('lock build -- ./build.cmd now').ended;
    expect(out).toMatch(/^cmd .*\/c .*build\.cmd.*now/);
    expect(code).toBe(0);
  });

  it('a lost lock ends the command and what it has started, and the node that held it is forgotten', async () => {
    const holder = start(['lock', 'deploy', '--', './sh.exe', '-c', 'sleep 1000 & echo $!; wait']);
    const sleeper = await holder.line(Number);
    node.kill('SIGKILL');
    // The output closes only once all that share it have ended.
    const { err } = await holder.ended;
    expect(err).toContain("The lock 'deploy' was lost");
    expect(err).not.toMatch(/Windows refuses|taskkill/);
    const stat = `/proc/${sleeper}/stat`;
    expect(!existsSync(stat) || readFileSync(stat, 'utf8').includes(') Z')).toBe(true);
    expect((await node.ended).err).not.toContain('Windows refuses');
    expect((await start('members').ended).err).toContain('no running node');
    expect(readdirSync('quorate-run').filter((name) => name.endsWith('.sock'))).toEqual([]);
  });

  it('a node starts again from its files, and stops', async () => {
    await up();
    expect(await start('lock deploy -- ./sh.exe -c true').ended).toMatchObject({ code: 0 });
    node.kill('SIGINT');
    const { code, err } = await node.ended;
    expect(err).not.toContain('Windows refuses');
    expect(code).toBe(0);
  });
});

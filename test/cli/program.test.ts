/** Commands against a running node, in this process: what they print and the exit codes. */

import { once } from 'node:events';
import { chmodSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { type ControlServer, serveControl } from '../../src/admin.ts';
import { currentCommit } from '../../src/base/commit.ts';
import { describeFormats, formats, version } from '../../src/base/version.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { type CallContext, createMesh, type Mesh } from '../../src/index.ts';
import { type Ran as Printed, runUntil as printed } from './ran.ts';
import { type RuntimeFolder, runtimeFolder } from './runtime-folder.ts';

let folder: string;
let mesh: Mesh;
let server: ControlServer;
let runtime: RuntimeFolder;

interface Ran extends Printed {
  /** Standard output as JSON lines. */
  readonly lines: Record<string, never>[];
}

async function runUntil(...args: Parameters<typeof printed>): Promise<Ran> {
  const result = await printed(...args);
  const json = args.includes('--json') ? result.out.split('\n').filter((line) => line !== '') : [];
  return { ...result, lines: json.map((line) => JSON.parse(line)) };
}

const run = (...args: string[]): Promise<Ran> => runUntil(new AbortController().signal, () => undefined, ...args);

beforeAll(async () => {
  runtime = runtimeFolder('quorate-cli-');
  folder = runtime.path;
  mesh = await createMesh({ mesh: 'lab', name: 'bench-1', zone: 'east' });
  for (const [id, cpu] of [
    ['small', 1],
    ['large', 8],
  ] as const) {
    await mesh.registry.register(
      id,
      {
        echo: (message: unknown) => message,
        letters: async function* (text: string) {
          yield* text;
        },
        drip: async function* (_message: unknown, { signal }: CallContext) {
          yield 'drop';
          await once(signal, 'abort');
        },
        fail: () => {
          throw new Error('the handler said no');
        },
        hang: (_message: unknown, { signal }: CallContext) => once(signal, 'abort'),
      },
      { capabilities: ['work'], capacity: { cpu } },
    );
  }
  // Without a directory, the socket would move when a test changes the environment.
  server = await serveControl(mesh, { directory: join(folder, 'run') });
});
afterAll(async () => {
  await server.stop();
  await mesh.stop();
  runtime.remove();
});

describe('quorate members', () => {
  it('lists them', async () => {
    const { code, out } = await run('members');
    expect(code).toBe(exitCodes.ok);
    expect(out).toMatch(/^NODE +STATE +FOR +ZONE +RTT +VERSION +COMMIT +FORMATS +ADDRESSES$/m);
    expect(out).toMatch(/^bench-1 +alive /m);
    expect(out.replaceAll(/ +/g, ' ')).toContain(`${version} ${currentCommit() ?? '–'} ${describeFormats(formats)}`);
    expect((await run('members', '--json')).lines).toMatchObject([
      { id: mesh.id, state: 'alive', zone: 'east', self: true },
    ]);
  });

  it('says who accuses a member', async () => {
    expect((await run('members', '--why', 'bench-1')).out).toMatch(/^bench-1 .*\n.*\n +Nobody accuses it\.$/m);
    for (const which of [mesh.id, mesh.id.slice(-8), `…${mesh.id.slice(-8)}`]) {
      expect((await run('members', '--why', which, '--json')).lines).toMatchObject([
        { member: { id: mesh.id }, accusations: [] },
      ]);
    }
    expect(await run('members', '--why', 'nobody')).toMatchObject({
      code: exitCodes.noMatch,
      err: expect.stringContaining("No member is called 'nobody'. There are bench-1."),
    });
  });
});

describe('quorate agents', () => {
  it('list, filter, sort and limit', async () => {
    expect((await run('agents')).out).toMatch(/^large +work +healthy +east +bench-1 +cpu=8$/m);
    const sorted = await run('agents', '--json', '--order', 'capacity.cpu', '--desc');
    expect(sorted.lines).toMatchObject([{ id: 'large' }, { id: 'small' }]);
    expect((await run('agents', '--json', '--limit', '1')).lines).toHaveLength(1);
    expect((await run('agents', 'capability=work', 'capacity.cpu>=4', '--json')).lines).toMatchObject([
      { id: 'large' },
    ]);
  });

  it('exit 4 when a query finds nobody, 2 when it makes no sense', async () => {
    expect(await run('agents', 'capabilities=sing')).toMatchObject({
      code: exitCodes.noMatch,
      out: 'No agent matches.\n',
    });
    expect(await run('agents', 'capabilities=sing', '--json')).toMatchObject({ code: exitCodes.noMatch, out: '' });
    expect(await run('agents', 'nonsense', 'a=1')).toMatchObject({ code: exitCodes.usage });
    expect(await run('counter', 'hits', '1')).toMatchObject({ err: expect.stringContaining("type '--add 1'") });
    expect(await run('up', '--port', '1')).toMatchObject({ err: expect.stringContaining("type '--listen 4700'") });
    expect(await run('up', '--listen', '99999')).toMatchObject({ err: expect.stringContaining('at most 65535') });
    expect(await run('agents', '[["a",1,"near"]]')).toMatchObject({ code: exitCodes.usage });
    expect(await run('agents', 'a=1', '--limit', 'many')).toMatchObject({ code: exitCodes.usage });
    expect(await run('nodes')).toMatchObject({
      code: exitCodes.usage,
      err: expect.stringContaining('quorate members'),
    });
  });
});

describe('quorate agents NAME', () => {
  it('shows what the agent takes, and gives it as tools', async () => {
    const input = z.object({
      question: z.string().describe('What to find out'),
      quotes: z.int().default(2),
      from: z.array(z.enum(['web', 'books'])).optional(),
    });
    const methods = { ask: { description: 'Answers one question', input }, stop: { description: 'Stops' } };
    const researcher = { ask: () => 'because', stop: () => undefined };
    await using _ada = await mesh.registry.register('ada', researcher, { description: 'Reads sources', methods });
    const { out } = await run('agents', 'ada');
    expect(out.split('\n').slice(2)).toEqual([
      '',
      'Reads sources',
      '',
      'METHOD  TAKES     TYPE                     ABOUT',
      'ask                                        Answers one question',
      '        question  string                   What to find out',
      '        quotes?   integer                  (default 2)',
      '        from?     list of "web" | "books"',
      'stop                                       Stops',
      '',
    ]);
    expect((await run('agents', 'ada', '--json')).lines).toMatchObject([
      { id: 'ada', tools: [{ name: 'ada_ask', inputSchema: { required: ['question'] } }, { name: 'ada_stop' }] },
    ]);
    expect((await run('agents', 'small')).out).toBe((await run('agents', 'id=small')).out);
  });

  it('fails when there is no such agent', async () => {
    expect(await run('agents', 'smal')).toMatchObject({
      code: exitCodes.noMatch,
      err: expect.stringContaining("There is no agent 'smal'"),
    });
  });
});

describe('quorate call', () => {
  it('prints the reply', async () => {
    expect(await run('call', 'small', '{"hello":"mesh"}', '--method', 'echo')).toMatchObject({
      code: exitCodes.ok,
      out: '{\n  "hello": "mesh"\n}\n',
    });
    expect((await run('call', 'small', 'hello mesh', '--method', 'echo')).out).toBe('hello mesh\n');
    expect((await run('call', 'small', 'hello', '--method', 'echo', '--json')).out).toBe('"hello"\n');
  });

  it('says which commands help when there is no such agent', async () => {
    expect(await run('call', 'smal', 'hello')).toMatchObject({
      code: exitCodes.noMatch,
      err: expect.stringContaining("with 'quorate agents'"),
    });
  });

  it('names the method that an agent does not have', async () => {
    const { code, err } = await run('call', 'small', 'hello', '--method', 'ech');
    expect(code).toBe(exitCodes.failure);
    expect(err).toContain("it has no method 'ech'");
  });

  it('chooses by what agents can do', async () => {
    const where = ['--where', 'capacity.cpu>=4', '--method', 'echo'];
    expect(await run('call', 'hi', ...where)).toMatchObject({ code: exitCodes.ok, out: 'hi\n' });
    expect(await run('call', 'hi', '--where', 'capabilities=sing')).toMatchObject({ code: exitCodes.noMatch });
    expect(await run('call', 'small', 'hi', ...where)).toMatchObject({ code: exitCodes.usage });
  });

  it('calls all that match, and says by its exit code that one failed', async () => {
    const { registry } = mesh;
    const deaf = await registry.register('deaf', () => Promise.reject(new Error('what?')), { capabilities: ['choir'] });
    const loud = await registry.register('loud', (text: string) => text.toUpperCase(), { capabilities: ['choir'] });
    const all = ['call', 'la', '--all', '--where', 'capabilities=choir'];
    const { code, out } = await run(...all);
    expect(out.split('\n').sort()).toEqual(['', 'deaf: The handler of deaf failed: what?', 'loud: LA']);
    expect(code).toBe(exitCodes.failure);
    await deaf.unregister();
    const { out: line, ...alone } = await run(...all, '--json');
    expect([alone.code, JSON.parse(line)]).toEqual([exitCodes.ok, { agent: 'loud', ok: true, value: 'LA' }]);
    await loud.unregister();
    expect(await run(...all)).toMatchObject({ code: exitCodes.noMatch });
    expect(await run(...all, '--stream')).toMatchObject({ code: exitCodes.usage });
    expect(await run('call', 'small', 'la', '--all')).toMatchObject({ code: exitCodes.usage });
  });

  it('streams', async () => {
    expect((await run('call', 'small', 'abc', '--method', 'letters', '--stream')).out).toBe('a\nb\nc\n');
    expect(await run('call', 'small', 'abc', '--stream', '--key', 'k')).toMatchObject({ code: exitCodes.usage });
  });

  it('says by its exit code that Ctrl-C has cut a stream off', async () => {
    const ctrlC = new AbortController();
    const stream = ['call', 'small', '--method', 'drip', '--stream'];
    const cut = await runUntil(ctrlC.signal, () => ctrlC.abort(), ...stream);
    expect(cut).toMatchObject({ code: exitCodes.interrupted, out: 'drop\n' });
  });

  it('tells failures apart by exit code', async () => {
    expect(await run('call', 'small', '--method', 'fail')).toMatchObject({ code: exitCodes.failure });
    const late = await run('call', 'small', '--method', 'hang', '--timeout', '30');
    expect(late.code).toBe(exitCodes.unknownOutcome);
    expect(late.err).toContain("No answer from 'small' within 30 ms. Raise --timeout if it needs longer.");
    expect(await run('call', 'small', '{"open":', '--method', 'echo')).toMatchObject({ code: exitCodes.usage });
    expect(await run('call')).toMatchObject({ code: exitCodes.usage });
    const { err } = await run('call', 'small', '--method', 'fail', '--json');
    expect(JSON.parse(err)).toMatchObject({ error: { code: 'HANDLER_FAILED' } });
  });
});

describe('quorate watch', () => {
  it('prints what is there and what changes, until it is interrupted', async () => {
    const interrupt = new AbortController();
    let registered: Promise<unknown> | undefined;
    const { code, lines } = await runUntil(
      interrupt.signal,
      (out) => {
        if (out.includes('"small"'))
          registered ??= mesh.registry.register('late', () => null, { capabilities: ['work'] });
        if (out.includes('"late"')) interrupt.abort();
      },
      'watch',
      '--json',
    );
    expect(code).toBe(exitCodes.ok);
    expect(lines.map(({ type }) => type)).toEqual(['member', 'up', 'up', 'up']);
    await registered;
  });
});

describe('quorate doctor', () => {
  it('finds nothing wrong', async () => {
    const { code, lines } = await run('doctor', '--json');
    expect(lines.filter(({ level }) => level === 'fail')).toEqual([]);
    expect(code).toBe(exitCodes.ok);
    expect((await run('doctor')).out).toMatch(/✓ control +.*0600/);
  });

  it('fails on a log that prevents the start', async () => {
    const dataDir = join(folder, 'stopped');
    await (await createMesh({ mode: 'cluster', dataDir, coordination: { validators: ['self'] } })).stop();
    expect(await run('doctor', '--data-dir', dataDir)).toMatchObject({
      code: exitCodes.ok,
      out: expect.stringContaining('✓ files'),
    });
    writeFileSync(join(dataDir, 'validator', 'pbft.log'), 'damaged');
    const { code, out } = await run('doctor', '--data-dir', dataDir);
    expect(code).toBe(exitCodes.failure);
    expect(out).toMatch(/✗ files +.*pbft\.log cannot be used.*\n +→ .*give it a new seat/);
  });

  it('says what is wrong and what to do', async () => {
    const { code, out } = await run('doctor', '--data-dir', join(folder, 'nowhere'), '--bootstrap', '127.0.0.1:1');
    expect(code).toBe(exitCodes.failure);
    expect(out).toMatch(/✗ data +.*nowhere/);
    expect(out).toMatch(/✗ bootstrap .*ECONNREFUSED\n +→ Check the address, and that the node is running/);
  });
});

describe('which node', () => {
  it('is asked for when several meshes run here; of several nodes of one mesh only doctor tells', async () => {
    const other = await createMesh({ mesh: 'other' });
    const twin = await createMesh({ mesh: 'lab' });
    const otherServer = await serveControl(other);
    expect(await run('members')).toMatchObject({ code: exitCodes.noNode, err: expect.stringContaining('--node') });
    expect(await run('members', '--json', '--node', 'other')).toMatchObject({ lines: [{ id: other.id }] });
    expect(await run('members', '--json', '--node', mesh.id.slice(-6))).toMatchObject({ lines: [{ id: mesh.id }] });
    await otherServer.stop();
    const twinServer = await serveControl(twin);
    expect(await run('members')).toMatchObject({ code: exitCodes.ok, err: '' });
    expect(await run('doctor')).toMatchObject({ err: expect.stringContaining("2 nodes of mesh 'lab'") });
    expect(await run('members', '--node', 'nobody')).toMatchObject({ code: exitCodes.noNode });
    await twinServer.stop();
    await other.stop();
    await twin.stop();
  });

  it('is none when none runs', async () => {
    const before = process.env['QUORATE_RUNTIME_DIR'];
    process.env['QUORATE_RUNTIME_DIR'] = join(folder, 'empty');
    try {
      expect(await run('members')).toMatchObject({
        code: exitCodes.noNode,
        err: expect.stringContaining('quorate up'),
      });
      expect((await run('doctor')).out).toContain('This user has no running node on this machine');
    } finally {
      process.env['QUORATE_RUNTIME_DIR'] = before;
    }
  });
});

describe('quorate keygen', () => {
  it('makes network keys, on request in a file that only the user reads and that is never overwritten', async () => {
    const { out } = await run('keygen', '--network');
    expect(out).toMatch(/^[0-9a-f]{64}\n$/);
    const file = join(folder, 'network.key');
    const written = await run('keygen', '--network', '--out', file);
    expect(written.out).not.toMatch(/[0-9a-f]{64}/);
    expect(statSync(file).mode & 0o777).toBe(0o600);
    const before = readFileSync(file, 'utf8');
    expect(await run('keygen', '--network', '--out', file)).toMatchObject({ code: exitCodes.usage });
    expect(readFileSync(file, 'utf8')).toBe(before);
    expect(await run('keygen')).toMatchObject({ code: exitCodes.usage });
  });
});

describe('quorate keygen --data-dir', () => {
  it('makes the key of a node once, and prints its id', async () => {
    const dataDir = join(folder, 'node');
    const { code, out } = await run('keygen', '--data-dir', dataDir);
    expect({ code, out }).toEqual({ code: exitCodes.ok, out: expect.stringMatching(/^12D3KooW\w+\n$/) });
    expect(statSync(join(dataDir, 'node.key')).mode & 0o777).toBe(0o600);
    expect((await run('keygen', '--data-dir', dataDir, '--json')).lines).toEqual([{ node: out.trim(), dataDir }]);
    expect(await run('keygen', '--data-dir', dataDir, '--network')).toMatchObject({ code: exitCodes.usage });
  });
});

describe('quorate up', () => {
  it('refuses a network key that others can read, or that is none, without showing it', async () => {
    const file = join(folder, 'open.key');
    writeFileSync(file, 'ab'.repeat(32));
    chmodSync(file, 0o644);
    expect(await run('up', '--network-key-file', file)).toMatchObject({
      code: exitCodes.failure,
      err: expect.stringContaining('chmod 600'),
    });
    writeFileSync(file, 'secret-but-wrong');
    chmodSync(file, 0o600);
    const { code, err } = await run('up', '--network-key-file', file);
    expect(code).toBe(exitCodes.failure);
    expect(err).not.toContain('secret-but-wrong');
  });

  it('names every wrong option', async () => {
    const { code, err } = await run('up', '--mesh', 'no spaces', '--listen', 'nowhere');
    expect(code).toBe(exitCodes.usage);
    expect(err).toMatch(/mesh: .*\n.*listen/);
  });
});

describe('quorate', () => {
  it('helps, with the exit codes', async () => {
    for (const args of [
      ['call', '--help'],
      ['help', 'call'],
      ['lock', 'show', '--help'],
    ]) {
      const { code, out } = await run(...args);
      expect(code).toBe(exitCodes.ok);
      expect(out).toContain('Exit codes: 0 done');
    }
    expect((await run('--version')).out).toMatch(/^\d+\.\d+\.\d+ \((commit [\w-]+, )?wire \d+, state \d+\)\n$/);
  });

  it('has help that fits a terminal of 80 columns', async () => {
    const { out } = await run('help', 'commands');
    const commands = [...out.matchAll(/^ {2}([a-z]+)/gm)].map(([, name = '']) => name);
    expect(commands).toContain('tasks');
    for (const name of commands.filter((one) => one !== 'help')) {
      const { out: help } = await run(name, '--help');
      expect(help.split('\n').filter((line) => line.length > 80)).toEqual([]);
    }
  });

  it('suggests the same for a mistyped command after help as without it', async () => {
    expect((await run('help', 'stauts')).err).toContain('Did you mean status?');
    for (const typed of ['stauts', 'runs']) expect(await run('help', typed)).toEqual(await run(typed));
    expect((await run('constructor')).err).not.toContain('function');
  });

  it('says what has another name here', async () => {
    for (const [typed, meant] of Object.entries({ runs: 'workflows', budget: 'limits', queues: 'tasks' })) {
      expect(await run(typed)).toMatchObject({
        code: exitCodes.usage,
        err: expect.stringContaining(`try 'quorate ${meant}'`),
      });
    }
  });

  it.each([
    ['up --mode hybrid', '--hybrid'],
    ['up --mode=hybrid', '--hybrid'],
    ['up --network-key abc', '--network-key-file'],
    ['status --mesh shop', '--node'],
    ['--json status', 'after the command'],
    ['lock deploy echo -n hi', "put '--' before the command"],
    ['health', 'quorate doctor'],
    ['up --listen 0.0.0.0:0', '--no-network-key'],
    ['up --data-dir=~/data', '--data-dir contains ~'],
    ['keygen --network --out "key"', '--out contains "'],
    ['init $HOME/app', 'contains $HOME'],
    ['mcp --http 0', 'Set QUORATE_MCP_SECRET'],
  ])('points from %s to %s', async (typed, meant) => {
    const { err } = await run(...typed.split(' '));
    expect(err).toContain(meant);
    expect(err).not.toContain('--zone');
  });

  it('says that the file of --load is missing', async () => {
    expect(await run('up', '--ephemeral', '--load', 'missing.ts')).toMatchObject({
      code: exitCodes.usage,
      err: expect.stringContaining('--load: there is no file'),
    });
  });

  it.each([[['fly']], [['members', '--wings']], [['place']]])('%j is wrong usage', async (args) => {
    expect(await run(...args)).toMatchObject({ code: exitCodes.usage, out: '' });
  });
});

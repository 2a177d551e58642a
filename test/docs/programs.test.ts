/** Every program of the documents runs, as its reader would run it, and prints what they say. What is only a part of a program has the right types. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { execArgv } from '../programs.ts';

const root = join(import.meta.dirname, '../..');
const pages = readdirSync(join(root, 'docs')).filter((name) => name.endsWith('.md'));
const documents = ['README.md', ...pages.map((name) => `docs/${name}`)];

interface Block {
  readonly document: string;
  readonly language: string;
  /** Of a file, or of the file that prints this. */
  readonly name: string;
  readonly body: string;
}

/** What is between fences, also in lists. */
const blocks: readonly Block[] = documents.flatMap((document) =>
  [...readFileSync(join(root, document), 'utf8').matchAll(/^( *)```(\w+) ?(\S*)\n([\s\S]*?)^ *```$/gm)].map(
    ([, indent = '', language = '', name = '', body = '']) => ({
      document,
      language,
      name,
      body: body.replaceAll(new RegExp(`^${indent}`, 'gm'), ''),
    }),
  ),
);
const isCode = ({ language }: Block): boolean => language === 'ts' || language === 'js';
const programs = new Map(blocks.filter((block) => isCode(block) && block.name !== '').map((at) => [at.name, at.body]));
const printed = new Map(blocks.filter(({ language }) => language === 'text').map(({ name, body }) => [name, body]));
const fragments = blocks.filter((block) => isCode(block) && block.name === '');

let directory: string;
const children = new Set<ChildProcess>();

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-docs-'));
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(root, join(directory, 'node_modules/quorate'));
  const frameworks = Object.keys(manifest.peerDependenciesMeta).map((name) => name.replace(/\/.*/, ''));
  for (const name of new Set(['zod', '@chainsafe', '@libp2p', '@mastra', ...frameworks])) {
    symlinkSync(join(root, 'node_modules', name), join(directory, 'node_modules', name));
  }
  writeFileSync(join(directory, 'package.json'), '{"type":"module"}');
  for (const [name, body] of programs) writeFileSync(join(directory, name), body);
});

afterEach(async () => {
  for (const child of children) if (child.kill('SIGKILL')) await once(child, 'exit');
  children.clear();
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

interface Program {
  readonly child: ChildProcess;
  /** The next line it prints; undefined at its end. */
  line(): Promise<string | undefined>;
  /** All that it prints from now on, until it ends. */
  rest(): Promise<string>;
}

function run(name: string, args: readonly string[] = [], env: NodeJS.ProcessEnv = {}): Program {
  const child = spawn(process.execPath, [...execArgv, name, ...args], {
    cwd: directory,
    env: { ...process.env, NO_COLOR: '1', QUORATE_RUNTIME_DIR: join(directory, 'run'), ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.add(child);
  child.once('exit', () => children.delete(child));
  const lines = createInterface({ input: child.stdout as NodeJS.ReadableStream })[Symbol.asyncIterator]();
  const line = async (): Promise<string | undefined> => (await lines.next()).value;
  return {
    child,
    line,
    async rest() {
      let text = '';
      for (let next = await line(); next !== undefined; next = await line()) text += `${next}\n`;
      return text;
    },
  };
}

async function stop({ child }: Program): Promise<void> {
  const ended = once(child, 'exit');
  child.kill('SIGTERM');
  expect((await ended)[0]).toBe(0);
}

/** Programs that need others beside them, or arguments: each has a test of its own. */
const withOthers = [
  'worker.ts',
  'client.ts',
  'watch.ts',
  'reader.ts',
  'ask.ts',
  'hybrid.ts',
  'office.ts',
  'till.ts',
  'split.test.ts',
  'node.ts',
];
const onOneMachine = ['build.mjs', 'agents.mts'];

describe('a program', () => {
  test.each([...programs.keys()].filter((name) => ![...withOthers, ...onOneMachine].includes(name)))(
    '%s prints what its page says',
    async (name) => {
      expect(printed.get(name)).toBeDefined();
      expect(await run(name).rest()).toBe(printed.get(name));
    },
  );

  test('that of the README counts on after a restart, and that of calls.md finds an agent by what it can do', async () => {
    const site = { QUORATE_STATE_DIR: join(directory, 'readme') };
    expect(await run('build.mjs', [], site).rest()).toBe('build 1\n');
    expect(await run('build.mjs', [], site).rest()).toBe('build 2\n');
    expect(await run('agents.mts', [], site).rest()).toBe('A\nlong\nstory\n…\n');
  });

  test('the client finds and calls the worker in another process', async () => {
    const worker = run('worker.ts');
    const address = (await worker.line()) as string;
    expect(await run('client.ts', [address]).rest()).toBe(printed.get('client.ts'));
    await stop(worker);
  });

  test('a killed worker is told of, by whom it was missed', async () => {
    const worker = run('worker.ts');
    const address = (await worker.line()) as string;
    const watch = run('watch.ts', [address]);
    expect(await watch.line()).toBe('up');
    worker.child.kill('SIGKILL');
    const told = (await watch.rest()).trim().split('\n').sort();
    expect(told).toEqual(['down: node-down', 'worker is unreachable: connection-reset']);
  });

  test('an agent reads on in another process after its own was killed', async () => {
    // In which they find each other.
    const site = { QUORATE_STATE_DIR: join(directory, 'state') };
    const readers = [run('reader.ts', [], site), run('reader.ts', [], site)];
    for (const reader of readers) expect(await reader.line()).toBe('ready');
    const ask = async (): Promise<string[]> =>
      /^(page \d), read in process (\d+)\n$/.exec(await run('ask.ts', [], site).rest()) ?? [];
    const [, first, pid] = await ask();
    expect(first).toBe('page 1');
    const killed = readers.find(({ child }) => child.pid === Number(pid)) as Program;
    killed.child.kill('SIGKILL');
    await once(killed.child, 'exit');
    const [, second, other] = await ask();
    expect(second).toBe('page 2');
    expect(readers.map(({ child }) => String(child.pid))).toContain(other);
    for (const reader of readers) if (reader !== killed) await stop(reader);
  });

  test('a node of a shop decides alone', async () => {
    const shop = run('hybrid.ts', [], { QUORATE_STATE_DIR: join(directory, 'shop') });
    expect(await shop.rest()).toBe(printed.get('hybrid.ts'));
  });

  test('a till tells the office what it has sold', async () => {
    const office = run('office.ts', [], { QUORATE_STATE_DIR: join(directory, 'office') });
    const till = run('till.ts', [(await office.line()) as string], { QUORATE_STATE_DIR: join(directory, 'till') });
    expect(await till.rest()).toBe(printed.get('till.ts'));
    await stop(office);
  });

  test('the test of agents in a split network passes', async () => {
    const test = run('split.test.ts', [], { NODE_TEST_CONTEXT: '' });
    expect(await test.rest()).toMatch(/^. pass 1$/m);
  });

  test('a node for real use starts, and stops when asked to', async () => {
    const node = run('node.ts', [], {
      PORT: '0',
      NODE_DIR: join(directory, 'node'),
      QUORATE_NETWORK_KEY: 'ab'.repeat(32),
    });
    expect(`${await node.line()}\n`).toBe(printed.get('node.ts'));
    await stop(node);
  });
});

/** What parts of programs take from the rest of theirs. */
const around = `
  type Quorate = typeof import('quorate');
  declare const createMesh: Quorate['createMesh'], mesh: import('quorate').Mesh, logger: import('quorate').Logger;
  declare const bootstrap: string[], otherIds: import('quorate').NodeId[], goal: string, prompt: string;
  declare function tryAgain(): Promise<void>;
  declare function findOutWhetherItRan(): Promise<void>;
  declare function deploy(version: string, options: { fencing: number; signal: AbortSignal }): Promise<void>;
  declare function llm(prompt: string, options: { temperature: number }): Promise<string>;
  declare function score(answer: string): number;
  declare function page(message: string): void;`;

test('every program, and every part of one, has the right types', async () => {
  writeFileSync(join(directory, 'around.d.ts'), around);
  const parts = fragments.map(({ document, body }, index) => {
    const file = `${document.replaceAll(/\W/g, '-')}-${index + 1}.ts`;
    writeFileSync(join(directory, file), `${body}\nexport {};\n`);
    return file;
  });
  const config = {
    extends: join(root, 'tsconfig.json'),
    compilerOptions: { typeRoots: [join(root, 'node_modules/@types')] },
    include: [],
    exclude: [],
    files: ['around.d.ts', ...programs.keys(), ...parts].filter((name) => /\.m?ts$/.test(name)),
  };
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify(config));
  const { stdout } = await promisify(execFile)(join(root, 'node_modules/.bin/tsc'), ['-p', directory]).catch(
    (error: { readonly stdout: string }) => error,
  );
  expect(stdout).toBe('');
});

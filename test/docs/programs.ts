/** Runs each program of the documents as its reader would, and checks the types of what is only a part of one. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { execArgv } from '../programs.ts';

export const root = join(import.meta.dirname, '../..');

interface Block {
  readonly document: string;
  readonly language: string;
  /** Of a file, or of the file that prints this. */
  readonly name: string;
  readonly body: string;
}

/** What is between fences, also in lists. A comment above a fence declares what a part of a program needs. */
const fence = /^(?: *<!--\s((?:(?!-->)[\s\S])*)-->\n+)?( *)```(\w+) ?(\S*)\n([\s\S]*?)^ *```$/gm;
const isCode = ({ language }: Block): boolean => ['ts', 'tsx', 'js'].includes(language);
export const isExcerpt = ({ name }: Block): boolean => /^\w+\//.test(name);
export const isProgram = (block: Block): boolean => isCode(block) && block.name !== '' && !isExcerpt(block);

/** Returns the fences of the hand-written pages of a checkout. */
export function blocksIn(folder: string): readonly Block[] {
  const documents = globSync(['README.md', 'docs/{guide,operations,reference}/*.md'], { cwd: folder }).filter(
    (page) => !/reference\/(options|errors|limits|commands|routes|metrics|python)\.md$/.test(page),
  );
  return documents.flatMap((document) =>
    [...readFileSync(join(folder, document), 'utf8').matchAll(fence)].map(
      ([, declared = '', indent = '', language = '', name = '', body = '']) => ({
        document,
        language,
        name,
        body: (name === '' ? `${declared}\n` : '') + body.replaceAll(new RegExp(`^${indent}`, 'gm'), ''),
      }),
    ),
  );
}

interface Program {
  readonly child: ChildProcess;
  /** The next line it prints; undefined at its end. */
  line(): Promise<string | undefined>;
  /** All that it prints from now on, until it ends. */
  rest(): Promise<string>;
}

async function stop({ child }: Program): Promise<void> {
  const ended = once(child, 'exit');
  child.kill('SIGTERM');
  expect((await ended)[0]).toBe(0);
}

/** Programs that need others beside them, or arguments: each has a test of its own. */
const withOthers = [
  'agent.mjs',
  'support.ts',
  'host.ts',
  'request.ts',
  'approve.ts',
  'hybrid.ts',
  'node.ts',
  'repair.ts',
];

/** What parts of programs take from the rest of theirs. */
const around = `
  type Quorate = typeof import('quorate');
  declare const createMesh: Quorate['createMesh'], mesh: import('quorate').Mesh;`;

interface Exceptions {
  /** The programs that another suite runs as they are. They are left to a release. */
  readonly covered?: readonly string[];
  /** The programs that must fail, or print something else. */
  readonly differing?: readonly string[];
  readonly typeErrors?: readonly RegExp[];
}

/** Declares the tests of these fences, on today's package. */
export function testPrograms(
  blocks: readonly Block[],
  { covered = [], differing = [], typeErrors = [] }: Exceptions = {},
): void {
  const whole = blocks.filter(isProgram);
  const programs = new Map(whole.map(({ name, body }) => [name, body]));
  const printed = new Map(blocks.filter(({ language }) => language === 'text').map(({ name, body }) => [name, body]));
  const fragments = blocks.filter((block) => isCode(block) && block.name === '');

  let directory: string;
  const children = new Set<ChildProcess>();

  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'quorate-docs-'));
    mkdirSync(join(directory, 'node_modules'));
    symlinkSync(root, join(directory, 'node_modules/quorate'));
    const frameworks = Object.keys(manifest.peerDependenciesMeta).map((name) => name.replace(/\/.*/, ''));
    for (const name of new Set([
      'zod',
      '@types',
      '@ai-sdk',
      '@opentelemetry',
      '@chainsafe',
      '@libp2p',
      '@mastra',
      ...frameworks,
    ])) {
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

  function check(names: readonly string[], title: string, body: () => Promise<void>): void {
    const fails = names.some((name) => differing.includes(name));
    test(title, { fails, tags: names.every((name) => covered.includes(name)) ? ['large'] : [] }, body);
  }

  describe('a program', () => {
    const alone = whole.filter(({ name }) => !withOthers.includes(name));
    for (const { document, name } of alone)
      check([name], `${document}: ${name} does what the page says`, async () => {
        const program = run(name, [], { NODE_TEST_CONTEXT: '' });
        const [text, [code]] = await Promise.all([program.rest(), once(program.child, 'exit')]);
        if (name.endsWith('.test.ts')) expect(text).toMatch(/^. pass [1-9]/m);
        else expect(text).toBe(printed.get(name));
        expect(code).toBe(0);
      });

    check(['agent.mjs'], 'the agent of the README continues with the step in which it was killed', async () => {
      const site = { QUORATE_STATE_DIR: join(directory, 'readme') };
      const killer = `const { log } = console;
      console.log = (line) => (log(line), line.startsWith('writing') && process.kill(process.pid, 'SIGKILL'));
      await import('./agent.mjs');`;
      writeFileSync(join(directory, 'killer.mjs'), killer);
      const first = await run('killer.mjs', [], site).rest();
      const second = await run('agent.mjs', [], site).rest();
      expect(`$ node agent.mjs\n${first}Killed\n$ node agent.mjs\n${second}`).toBe(printed.get('agent.mjs'));
    });

    check(
      ['support.ts', 'host.ts', 'request.ts', 'approve.ts'],
      'the refund of the tutorial is checked by one host, and paid by the other',
      async () => {
        const site = { QUORATE_STATE_DIR: join(directory, 'tutorial') };
        const hosts = [run('host.ts', [], site), run('host.ts', [], site)];
        for (const host of hosts) expect(await host.line()).toMatch(/^ready/);
        expect(await run('request.ts', [], site).rest()).toBe(printed.get('request.ts'));
        const lines = hosts.map(async ({ child, line }) => ({ child, text: await line() }));
        const { child } = await Promise.race(lines);
        child.kill('SIGKILL');
        await once(child, 'exit');
        expect(await run('approve.ts', [], site).rest()).toBe(printed.get('approve.ts'));
        const texts = (await Promise.all(lines)).map(({ text }) => text);
        expect(texts.sort()).toEqual([`checking in process ${child.pid}`, 'paying 20']);
      },
    );

    check(['hybrid.ts'], 'a node of a shop decides alone', async () => {
      const shop = run('hybrid.ts', [], { QUORATE_STATE_DIR: join(directory, 'shop') });
      expect(await shop.rest()).toBe(printed.get('hybrid.ts'));
    });

    check(['node.ts'], 'a node for real use starts, and stops when asked to', async () => {
      const node = run('node.ts', [], {
        QUORATE_STATE_DIR: join(directory, 'node'),
        QUORATE_NETWORK_KEY: 'ab'.repeat(32),
      });
      expect(`${await node.line()}\n`).toBe(printed.get('node.ts'));
      await stop(node);
    });
  });

  test('every program, and every part of one, has the right types', async () => {
    writeFileSync(join(directory, 'around.d.ts'), around);
    const parts = fragments.map(({ document, language, body }, index) => {
      const file = `${document.replaceAll(/\W/g, '-')}-${index + 1}.${language === 'tsx' ? 'tsx' : 'ts'}`;
      writeFileSync(join(directory, file), `${body}\nexport {};\n`);
      return file;
    });
    const config = {
      extends: join(root, 'tsconfig.json'),
      compilerOptions: { jsx: 'react-jsx', typeRoots: [join(root, 'node_modules/@types')] },
      include: [],
      exclude: [],
      files: ['around.d.ts', ...programs.keys(), ...parts].filter((name) => /\.m?tsx?$/.test(name)),
    };
    writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify(config));
    const { stdout } = await promisify(execFile)(join(root, 'node_modules/.bin/tsc'), ['-p', directory]).catch(
      (error: { readonly stdout: string }) => error,
    );
    const errors = stdout.split(/^(?=\S)/m).filter((error) => error !== '');
    expect(errors.filter((error) => !typeErrors.some((known) => known.test(error)))).toEqual([]);
    expect(typeErrors.filter((known) => !errors.some((error) => known.test(error)))).toEqual([]);
  });
}

/** The indexing demo: its result is right although processes are killed, and nothing is left behind. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import type { DemoSummary } from '../../src/cli/demo/indexing/summary.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { runCli } from '../../src/cli/program.ts';
import { invocation } from '../programs.ts';
import { QuorateProcess, quorate } from './quorate-process.ts';

let folder: string;
let texts: string;
let runtime: string;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-demo-'));
  texts = join(folder, 'texts');
  runtime = join(folder, 'run');
  mkdirSync(texts);
  const words = ['gossip', 'replica', 'quorum', 'witness', 'ledger', 'beacon', 'harbour', 'lantern'];
  for (let i = 0; i < 120; i++) {
    const text = words.filter((_, w) => (i * 7 + w * 3) % 5 < 2).join(' ');
    writeFileSync(join(texts, `f${i}.txt`), `${text} common text number unique${i}letters ${'filler '.repeat(40)}`);
  }
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('the indexing job', () => {
  it.each(['--json', '--stay', '--no-kill', '--indexers=5', '--pace=0', '--deadline=120000'])(
    'is chosen by %s alone',
    async (flag) => {
      using _cwd = vi.spyOn(process, 'cwd').mockReturnValue(mkdtempSync(join(folder, 'empty-')));
      const printed: string[] = [];
      const print = (text: string): unknown => printed.push(text);
      await runCli(['demo', flag], { out: print, err: print, isTty: false, columns: 80 }, new AbortController().signal);
      expect(printed.join('')).toContain('There is no text file in');
    },
  );

  it('survives the kill of a process with the right answer', async () => {
    const run = new QuorateProcess(['demo', texts, '--json', '--pace', '20'], runtime, {
      NODE_COMPILE_CACHE: undefined,
    });
    const { code, out, err } = await run.ended;
    expect({ code, err }).toEqual({ code: exitCodes.ok, err: '' });
    const summary = JSON.parse(out) as DemoSummary;
    expect(summary).toMatchObject({ ok: true, countsVerified: true, nodes: 6, agents: 5, files: 120 });
    expect(summary.kill).toMatchObject({ agent: expect.stringMatching(/^indexer-\d$/), noticedMs: expect.any(Number) });
    expect(summary.kill?.lostBatches).toBeGreaterThan(0);
    expect(summary.reindexedBatches).toBeGreaterThanOrEqual(summary.kill?.lostBatches ?? 1);
    expect(summary.reroutedCalls).toBeGreaterThan(0);
    expect(summary.searches.length).toBeGreaterThanOrEqual(2);
    expect(summary.searches.every(({ verified, files }) => verified && files > 0)).toBe(true);
    expect(summary.calls).toBeGreaterThanOrEqual(summary.batches + summary.reindexedBatches);
    // The indexers have made no compile cache of their own inside their parent's.
    const cached = readdirSync(join(runtime, 'compile-cache'), { recursive: true, withFileTypes: true });
    expect(cached.filter((entry) => entry.isDirectory())).toHaveLength(1);
    // From sources, a program that has built the page ends a moment later.
    await expect.poll(() => run.groupRuns).toBe(false);
  });

  it('tells its story in plain lines; --stay keeps the mesh up until Ctrl-C, to be joined and asked', async () => {
    const run = new QuorateProcess(['demo', texts, '--no-kill', '--stay'], runtime);
    const join = await run.line((line) => new RegExp(`${invocation} (up .*)$`).exec(line)?.[1]);
    const joined = new QuorateProcess([...join.split(' '), '--json'], `${runtime}-2`);
    await joined.json({ event: 'agent-up' });
    const reply = await quorate(runtime, 'agents', 'capabilities=index-text', '--json');
    expect(reply.out.trim().split('\n')).toHaveLength(5);
    const found = await quorate(runtime, 'call', 'search', 'Unique7letters', '--json');
    expect(JSON.parse(found.out)).toMatchObject({ files: 1, top: [{ path: 'f7.txt' }] });
    run.kill('SIGINT');
    const { code, out } = await run.ended;
    expect(code).toBe(exitCodes.ok);
    expect(out).toMatch(/all 5 have joined/);
    expect(out).toMatch(/✓ The answer is right: one process alone counts the same [\d,]+ words/);
    expect(out).toMatch(/Why it matters: 6 processes found each other/);
    expect(out).not.toContain('\x1b[');
    expect(out.split('\n').filter((line) => line.length > 80 && !line.includes(texts))).toEqual([]);
    await expect.poll(() => run.groupRuns).toBe(false);
    await joined.destroy();
  });

  it.each([
    ['SIGINT', { code: 130, signal: null }],
    ['SIGKILL', { code: null, signal: 'SIGKILL' }],
  ] as const)('leaves no process behind after %s', async (signal, outcome) => {
    const run = new QuorateProcess(['demo', texts, '--pace', '2000'], runtime, { TMPDIR: folder });
    await run.line((line) => (line.includes('have joined') ? true : undefined));
    run.kill(signal);
    expect(await run.ended).toMatchObject(outcome);
    await expect.poll(() => run.groupRuns).toBe(false);
  });

  it('fails when it cannot end in time, and on a folder without text', async () => {
    const late = await quorate(runtime, 'demo', texts, '--pace', '5000', '--deadline', '3000');
    expect(late.code).not.toBe(0);
    expect(late.err).toContain('did not end within 3 s');
    mkdirSync(join(folder, 'empty'));
    expect(await quorate(runtime, 'demo', join(folder, 'empty'))).toMatchObject({ code: exitCodes.usage });
  });
});

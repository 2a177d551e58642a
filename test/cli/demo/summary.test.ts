/** What a newcomer reads before and after the job: it fits into his terminal, and is true of what happened. */
import { describe, expect, it } from 'vitest';
import { type DemoSummary, printPlan, printSummary } from '../../../src/cli/demo/indexing/summary.ts';

const search = { files: 212, agents: 4, ms: 3, verified: true };
const summary: DemoSummary = {
  ok: true,
  folder: '/texts',
  mesh: 'demo-1',
  nodes: 6,
  agents: 5,
  batches: 50,
  files: 1_012,
  words: 1_912_321,
  distinctTerms: 31_204,
  postings: 200_000,
  topTerms: [],
  calls: 70,
  reroutedCalls: 2,
  reindexedBatches: 5,
  kill: { agent: 'indexer-3', node: 'n', pid: 7, noticedMs: 212, runsAgainMs: 830, accusedBy: [], lostBatches: 5 },
  searches: [
    {
      ...search,
      terms: ['gossip', 'replica'],
      top: [{ path: `${'folder/'.repeat(20)}a.md`, score: 1 }],
      wasLost: false,
    },
    { ...search, terms: ['lantern'], top: [{ path: 'b.md', score: 1 }], wasLost: true },
  ],
  countsVerified: true,
  wallMs: 9_000,
};

function printed(print: (terminal: Parameters<typeof printSummary>[0]) => void, columns = 80): string {
  let text = '';
  const out = (more: string): void => {
    text += more;
  };
  print({ out, err: out, isTty: false, columns });
  return text;
}

const longest = (text: string): number => Math.max(...text.split('\n').map((line) => line.length));

describe('what the job says', () => {
  it('fits into 80 columns, and uses what a wide terminal has', () => {
    const plan = printed((terminal) => printPlan(terminal, '/texts', 33, true));
    expect(plan).toContain('/texts\n');
    expect(longest(plan)).toBeLessThanOrEqual(80);
    expect(longest(printed((terminal) => printSummary(terminal, summary)))).toBe(80);
    expect(longest(printed((terminal) => printSummary(terminal, summary), 140))).toBe(140);
  });

  it('ends with why it matters, which is what happened', () => {
    const killed = printed((terminal) => printSummary(terminal, summary));
    expect(killed).toMatch(/"lantern" is found again: the killed process had its index\./);
    expect(killed).toMatch(/\n\nWhy it matters: one process died [^.]*\.\n\n$/);
    const unharmed = printed((terminal) => printSummary(terminal, { ...summary, kill: undefined, searches: [] }));
    expect(unharmed).toMatch(/\n\nWhy it matters: 6 processes found each other[^.]*\.\n\n$/);
    expect(unharmed).not.toMatch(/died|kill/);
  });

  it('says what is wrong, and then not why it matters', () => {
    const searches = summary.searches.map((found) => ({ ...found, verified: false }));
    const text = printed((terminal) =>
      printSummary(terminal, { ...summary, ok: false, countsVerified: false, searches }),
    );
    expect(text).toContain('✗ The answer is wrong');
    expect(text).toContain('✗ "gossip replica" is not found as one process alone finds it.');
    expect(text).not.toContain('Why it matters');
  });

  it('cannot be made to steer the terminal by the names of files', () => {
    const top = [{ path: 'a\u001b[2J.md', score: 1 }];
    const searches = [{ ...search, terms: ['x'], top, wasLost: false }];
    expect(printed((terminal) => printSummary(terminal, { ...summary, searches }))).toContain('a\\u{1b}[2J.md');
  });
});

/** What the demonstration prints before it begins and after it has ended. */

import { resolve } from 'node:path';
import { printable } from '../../../base/reporting/printable.ts';
import type { Terminal } from '../../../control/shell/terminal.ts';
import { paint } from '../../../control/text.ts';
import type { SearchResult } from './job.ts';
import { endOf } from './view.ts';

export interface KillSummary {
  readonly agent: string;
  readonly node: string;
  readonly pid: number;
  /** The time from the kill to the coordinator's `unreachable` event. */
  readonly noticedMs: number;
  /** The time from the kill until the agent could be called in another process. */
  readonly runsAgainMs: number;
  /** The members that had accused the node when the coordinator declared it unreachable, with their evidence. */
  readonly accusedBy: readonly { readonly agent: string; readonly evidence: string; readonly detail: string }[];
  readonly lostBatches: number;
}

export interface CheckedSearch extends SearchResult {
  /** Whether a single process finds the same hits. */
  readonly verified: boolean;
  /** Whether the terms occur only in files whose index was lost with the killed process. */
  readonly wasLost: boolean;
}

export interface DemoSummary {
  /** Whether the result is correct and the kill, if requested, took place. */
  readonly ok: boolean;
  readonly folder: string;
  readonly mesh: string;
  readonly nodes: number;
  readonly agents: number;
  readonly batches: number;
  readonly files: number;
  readonly words: number;
  readonly distinctTerms: number;
  readonly postings: number;
  readonly topTerms: readonly { readonly term: string; readonly count: number }[];
  readonly calls: number;
  readonly reroutedCalls: number;
  readonly reindexedBatches: number;
  readonly kill: KillSummary | undefined;
  readonly searches: readonly CheckedSearch[];
  readonly countsVerified: boolean;
  readonly wallMs: number;
}

/** Prints the plan. Call it before any slow step. */
export function printPlan(terminal: Terminal, folder: string, processes: number, kill: boolean): void {
  const lines = [
    paint.bold(`A mesh of ${processes} processes does one job together, with no server between them.`),
    `The job: count every word in the texts of ${printable(resolve(folder))}`,
    ...(kill
      ? [
          'Halfway through, one process is killed. Its agent restarts in another one, and\nthe answer must still be right.',
        ]
      : []),
    '',
  ];
  terminal.out(`${lines.join('\n')}\n`);
}

export function printSummary(terminal: Terminal, summary: DemoSummary): void {
  const { kill, searches, nodes, ok } = summary;
  const words = summary.words.toLocaleString('en-US');
  const check = (good: boolean, right: string, wrong: string): void =>
    terminal.out(`${good ? `${paint.green('✓')} ${right}` : `${paint.red('✗')} ${wrong}`}\n`);
  terminal.out('\n');
  check(
    summary.countsVerified,
    `The answer is right: one process alone counts the same ${words} words.`,
    `The answer is wrong: one process alone does not count the same ${words} words.`,
  );
  if (kill !== undefined) {
    const since = `${(kill.runsAgainMs / 1000).toFixed(1)} s after its process was killed`;
    terminal.out(`${paint.green('✓')} ${kill.agent} ran again in another process ${since}.\n`);
  }
  for (const { terms, files, top, verified, wasLost } of searches) {
    const text = `"${terms.join(' ')}"`;
    const begin = `${text} is in ${files === 1 ? '1 file' : `${files} files`}; best match: `;
    const found = wasLost
      ? `${text} is found again: the killed process had its index.`
      : `${begin}${endOf(printable(top[0]?.path ?? ''), terminal.columns - begin.length - 2)}`;
    check(verified, found, `${text} is not found as one process alone finds it.`);
  }
  if (!ok) return;
  const what =
    kill === undefined
      ? `${nodes} processes found each other, shared the work\nand gave the right answer`
      : 'one process died in the middle of the work, and the others\nnoticed, ran its agent again and gave the right answer';
  terminal.out(`\n${paint.bold('Why it matters:')} ${what}, without a server,\nbroker or database to run.\n\n`);
}

/** Adds up the results of an import. */
import type { ImportProblem, ImportReport } from '../api/import.ts';

export const counts = ['created', 'replaced', 'unchanged', 'repeated', 'erased', 'failed', 'overdueAlarms'] as const;
const maxProblems = 1_000;

export const failure = (problem: ImportProblem): Partial<ImportReport> => ({ failed: 1, problems: [problem] });

export function sumOf(parts: readonly Partial<ImportReport>[]): ImportReport {
  const sums = counts.map((count) => [count, parts.reduce((sum, part) => sum + (part[count] ?? 0), 0)]);
  const problems = parts.flatMap((part) => part.problems ?? []).sort((a, b) => a.line - b.line);
  return { ...Object.fromEntries(sums), problems: problems.slice(0, maxProblems) };
}

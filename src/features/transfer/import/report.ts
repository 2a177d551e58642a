/** Adds up the results of an import. */
import type { ImportProblem, ImportReport } from '../api/import.ts';

export const counts = [
  'created',
  'replaced',
  'unchanged',
  'repeated',
  'erased',
  'failed',
  'overdueAlarms',
  'withLosses',
] as const;
const maxListed = 1_000;

export const failure = (problem: ImportProblem): Partial<ImportReport> => ({ failed: 1, problems: [problem] });

const firstOf = <Item extends { readonly line: number }>(items: Item[]): Item[] =>
  items.sort((a, b) => a.line - b.line).slice(0, maxListed);

export function sumOf(parts: readonly Partial<ImportReport>[]): ImportReport {
  const sums = counts.map((count) => [count, parts.reduce((sum, part) => sum + (part[count] ?? 0), 0)]);
  const losses = firstOf(parts.flatMap((part) => part.losses ?? []));
  return { ...Object.fromEntries(sums), losses, problems: firstOf(parts.flatMap((part) => part.problems ?? [])) };
}

/** Imports through a node in another process, with one request for each batch. */
import { isQuorateError } from '../../../base/errors.ts';
import type { ImportReport } from '../api/import.ts';
import { type Group, linesIn, type Numbered, nameOf } from '../import/grouping.ts';
import { failure, sumOf } from '../import/report.ts';
import type { Reading } from './import-reading.ts';

/** Returns a `send` for `importLines`. Its problems and losses have the numbers of the whole input, and not those of a request. */
export const sendingBy =
  (request: (lines: readonly string[]) => Promise<ImportReport>): Reading['send'] =>
  async (groups) => {
    const lines = groups.flatMap(linesIn);
    try {
      const report = await request(lines.map(({ text }) => text.replace(/\n\s*/g, '')));
      const renumbered = <Item extends { readonly line: number }>(items: readonly Item[] = []): Item[] =>
        items.map((one) => ({ ...one, line: (lines[one.line - 1] as Numbered).number }));
      return { ...report, losses: renumbered(report.losses), problems: renumbered(report.problems) };
    } catch (error) {
      if (!isQuorateError(error, 'PAYLOAD_TOO_LARGE')) throw error;
      return sumOf(groups.map(tooLarge));
    }
  };

const tooLarge = ({ first }: Group): Partial<ImportReport> =>
  failure({
    line: first.number,
    name: nameOf(first.line),
    reason: 'refused',
    message: "Its lines are too large for one request to the node. Import them with importData of 'quorate/admin'.",
  });

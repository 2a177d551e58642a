/** The report of a bulk change, as a schema and in words. */

import * as v from 'valibot';
import { homesInWords } from '../../../base/absent-homes.ts';
import { leftOutInWords, otherHomes } from '../../../base/links/left-out.ts';
import { isUnderWay } from '../../../base/under-way.ts';
import type { Outcome } from '../../../control/operation.ts';
import { list, named, sitesLeftOut, text, whole } from '../../../control/replies.ts';
import { quote } from '../../../control/shell/join-line.ts';
import { paint } from '../../../control/text.ts';
import type { BulkReport } from '../api/changes.ts';

const outcomes = ['done', 'skipped', 'failed'] as const;

export const reportSchema = named(
  'BulkReport',
  v.object({
    id: v.optional(text),
    verb: text,
    terms: text,
    state: text,
    problem: v.optional(text),
    total: v.optional(whole),
    done: whole,
    skipped: whole,
    failed: whole,
    groups: list(v.object({ outcome: v.picklist(outcomes), reason: text, count: whole, examples: list(text) })),
    absent: list(text),
    sitesLeftOut,
    notes: list(text),
    undo: v.optional(text),
  }),
);

export const describeCounts = ({ state, done, skipped, failed, total }: BulkReport): string =>
  `${done} ${state === 'planned' ? 'to change' : 'done'}, ${skipped} skipped, ${failed} failed${total === undefined ? '' : `, of ${total}`}`;

export const describeControls = (id: string): string =>
  `It goes on without this command. Use 'quorate workflows progress ${quote(id)}', or pause or cancel that run.`;

export function describeReport(report: BulkReport): string {
  const { id = '', verb, terms, state, problem, groups, notes, sitesLeftOut: leftOut = [] } = report;
  const absent = otherHomes(report.absent, leftOut);
  const rows = outcomes
    .flatMap((outcome) => groups.filter((group) => group.outcome === outcome))
    .map(({ outcome, reason, count, examples }) => {
      const what = `${count} ${outcome === 'done' && state === 'planned' ? 'to change' : outcome}${reason && `: ${reason}`}`;
      const some = [...examples, ...(count > examples.length ? ['…'] : [])].join(', ');
      return `  ${outcome === 'failed' ? paint.red(what) : what}\n    ${paint.dim(some)}`;
    });
  const lines = [
    `${paint.bold(`${verb} ${terms}`)}: ${describeCounts(report)}`,
    ...rows,
    ...notes,
    absent.length > 0 && paint.yellow(`Left out: ${homesInWords(absent)} did not answer. Repeat the command later.`),
    ...leftOutInWords(leftOut).map((line) => paint.yellow(`Left out. ${line}`)),
    outcomeOfReport(report) === 'noMatch' && 'Nothing matches.',
    state === 'planned' && 'This was a dry run, and nothing was changed.',
    hasUncounted(report) &&
      'The change has ended. The other items no longer matched at their turn, or a crash has lost their count.',
    isUnderWay(report) && describeControls(id),
    isCutShort(report) && paint.yellow(`The change ${id} is ${state}, and has left out all later items.`),
    problem,
    report.undo && `To undo it: ${report.undo}`,
  ];
  return `${lines.filter(Boolean).join('\n')}\n`;
}

const hasUncounted = ({ state, absent, done, skipped, failed, total = 0 }: BulkReport): boolean =>
  state === 'done' && absent.length === 0 && done + skipped + failed < total;

const isCutShort = ({ state }: BulkReport): boolean =>
  state !== 'done' && state !== 'planned' && !isUnderWay({ state });

export function outcomeOfReport(report: BulkReport): Outcome | undefined {
  const { failed, absent, groups, notes } = report;
  if (isUnderWay(report)) return undefined;
  if (failed > 0 || absent.length > 0 || isCutShort(report)) return 'failure';
  return groups.length + notes.length === 0 ? 'noMatch' : undefined;
}

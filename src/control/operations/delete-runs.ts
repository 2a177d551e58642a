/** `workflows delete`, and the words in which it says what it has done. */
import * as v from 'valibot';
import { type CleanupOptions, type CleanupReport, cleanUpRuns, type RunTally } from '../../base/cleanup.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { printable } from '../../base/reporting/printable.ts';
import { hiddenWorkflow, nameOfWorkflow } from '../../base/reporting/run-names.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, flag, option, text, timeout, words } from '../field.ts';
import { needs, type Operation, operation } from '../operation.ts';
import type { WaitOptions } from '../overview/runs.ts';
import * as replies from '../replies.ts';
import { plural } from '../text.ts';

/** Only a deletion with `--ended` has the tallies. */
type Report = Pick<CleanupReport, 'deleted' | 'kept'> & Partial<CleanupReport>;

const tallies = v.optional(v.array(v.object({ workflow: v.string(), count: replies.whole, ids: v.array(v.string()) })));
const maxPrinted = 3;

export const deleteRuns: Operation = operation({
  name: 'workflows delete',
  help: `
Deleting a run frees its idempotency key, so a repeat of its request runs again.
An owed message that you name will never take effect.

--ended says which keys it has freed, and --keep-keys frees none. It spares the
messages that are owed, and the runs that open work still needs.`,
  access: needs('manage', 'runs', 'ids'),
  reply: v.object({
    deleted: replies.whole,
    kept: replies.whole,
    spared: tallies,
    dismissed: tallies,
    freedKeys: tallies,
  }),
  summary: 'delete runs that have ended, and free their space',
  input: {
    ids: argument('[ids...]', 'the ids of the runs', words),
    ended: option('--ended', 'all runs that have ended, except owed messages', flag),
    workflow: option('--workflow <name>', 'with --ended: only runs of this workflow', text),
    keepKeys: option('--keep-keys', 'with --ended: keep the runs that have an idempotency key', flag),
    includeOwed: option(
      '--include-owed',
      'with --ended: also messages that have failed, or that a ban has ended',
      flag,
    ),
    timeoutMs: timeout(),
  },
  check({ ids = [], ended = false, workflow, keepKeys, includeOwed }) {
    const isNarrowed = workflow !== undefined || keepKeys || includeOwed;
    if (ended ? ids.length === 0 : ids.length > 0 && !isNarrowed) return;
    const advice = 'Give either the ids of runs, or --ended and perhaps --workflow, --keep-keys or --include-owed.';
    throw new QuorateError('INVALID_ARGUMENT', advice);
  },
  async run({ workflows }, { ids = [], ended, ...options }, { signal }): Promise<Report> {
    if (ended) return deleteEnded(workflows, { ...options, signal });
    return deleteNamed(workflows, ids, { timeoutMs: options.timeoutMs, signal });
  },
  text: (report, _, { keepKeys }) => describe(report, keepKeys),
});

async function deleteNamed(
  workflows: Mesh['workflows'],
  ids: readonly string[],
  options: WaitOptions,
): Promise<Report> {
  for (const [deleted, id] of ids.entries()) {
    try {
      await workflows.get(id).delete(options);
    } catch (error) {
      if (deleted === 0 || !isQuorateError(error)) throw error;
      throw new QuorateError(error.code, `${error.message} Deleted ${plural(deleted, 'run')} before it.`, {
        ...error.data,
        changed: deleted,
      });
    }
  }
  return { deleted: ids.length, kept: 0 };
}

/** Also takes `workflow` as the tables print it. */
async function deleteEnded(workflows: Mesh['workflows'], options: CleanupOptions): Promise<CleanupReport> {
  const report = await cleanUpRuns(workflows, options);
  const workflow = options.workflow && hiddenWorkflow(options.workflow);
  const hasMatched = report.deleted + report.kept + report.spared.length > 0;
  return hasMatched || workflow === options.workflow ? report : cleanUpRuns(workflows, { ...options, workflow });
}

function describe({ deleted, kept, spared = [], dismissed = [], freedKeys = [] }: Report, keepsKeys = false): string {
  const why = keepsKeys ? 'their keys, or for open work' : 'open work';
  const lines = [
    `${plural(deleted, 'run')} deleted${kept === 0 ? '' : `; kept for ${why}: ${plural(kept, 'run')}`}`,
    ...section(
      "Spared these owed messages. Run them again ('quorate workflows list --owed'), or add --include-owed:",
      spared,
    ),
    ...section('Deleted these owed messages, which will never take effect:', dismissed),
    ...section('Freed the idempotency keys of these runs, so a repeat runs again. --keep-keys avoids that:', freedKeys),
  ];
  return `${lines.join('\n')}\n`;
}

function section(heading: string, all: readonly RunTally[]): string[] {
  const lines = all.map(({ workflow, count, ids }) => {
    const more = count > maxPrinted ? ', …' : '';
    return printable(`  ${count} of ${nameOfWorkflow(workflow)}: ${ids.slice(0, maxPrinted).join(', ')}${more}`);
  });
  return lines.length === 0 ? [] : [heading, ...lines];
}

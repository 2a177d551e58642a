/**
 * The code of the workflow `quorate.bulk`. One step reads a page of the selection and changes it, so no item is changed
 * on the strength of an old reading, however long the run was paused. Its result is the whole progress so far.
 *
 * A step that is interrupted loses its counts, and its repeat no longer finds the items that it has changed. So each
 * result also names the items that the next step is to change.
 *
 * Open runs replay this code after an upgrade, so its steps keep their names and their order.
 */
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { outsideOfRuns } from '../../../base/run-scope.ts';
import { Deadline, firstOf } from '../../../base/runtime/waiting.ts';
import { NonRetryableError } from '../../../base/thrown.ts';
import { widestOf } from '../../../work/homes/homes.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import { Batch, type BatchParts } from './batch.ts';
import { readBulkFacts } from './facts.ts';
import { nameOf, type Progress } from './order.ts';
import { changedEarlier, withGroup, withUnreadable } from './outcomes.ts';
import { type BulkInput, digestOf, idOf } from './run-id.ts';
import type { BulkParts, Item } from './verbs/verb.ts';
import { selectionOf } from './verbs/verbs.ts';

/** The run continues as new after this many steps, which bounds its journal. */
const maxSteps = 50;
const maxBatch = 500;
const retries = 10;
/** The attempts of a step that wait for an absent home. Later ones go on without it. */
const patientAttempts = 3;
const countMs = 2_000;

export async function runBulkChange(parts: BulkParts, flow: MeshFlow, input: BulkInput): Promise<Progress> {
  const { order } = input;
  const { id } = flow;
  const { client } = widestOf(parts.homes).store;
  const step = (name: string, work: (parts: BatchParts, attempt: number) => Promise<Progress>): Promise<Progress> =>
    flow.step(
      name,
      // Within a run, the items would join its chain, and escape overload control and limits. They must count as new work.
      ({ signal, attempt }) =>
        outsideOfRuns(async () => {
          const { starter } = await readBulkFacts(client, id, { signal });
          if (starter === undefined || idOf(order) !== id)
            throw new NonRetryableError('No selection has ordered this change, so it changes nothing.');
          const given = { ...parts, order, id, starter, signal };
          return withDue(given, await work(given, attempt));
        }),
      { retries },
    );
  let progress = input.progress;
  if (!input.hasContinued) progress = await step('begin', (given) => begin(given, progress));
  for (let steps = 0; progress.after !== undefined || progress.sites !== undefined; steps++) {
    if (steps === maxSteps) return flow.continueAsNew({ order, progress, hasContinued: true });
    progress = await step('change', (given, attempt) =>
      progress.after === undefined ? advanceSites(given, progress) : advance(given, progress, attempt),
    );
  }
  return progress;
}

export function logChange({ id, order, operationsLog }: BatchParts): Promise<void> {
  const { terms, by, reason } = order;
  return operationsLog.record({ id: order.nonce, verb: nameOf(order), target: `${terms} as ${id}`, by, reason });
}

/** Writes the entry of the operations log, and counts the items if that is quick. */
async function begin(parts: BatchParts, before: Progress): Promise<Progress> {
  const { order, signal, homes } = parts;
  await logChange(parts);
  if (order.sites !== undefined) return before;
  const late = (): Error => new QuorateError('TIMED_OUT', 'The count would delay the change.');
  using deadline = new Deadline(widestOf(homes).store.clock, countMs, late);
  const counted = selectionOf(parts).count({ after: before.after, signal: firstOf(signal, deadline.signal) });
  const { total, unreadable } = (await counted.catch(ignoring('TIMED_OUT', 'NO_QUORUM'))) ?? {};
  return { ...before, total: total === undefined ? undefined : total + (unreadable?.count ?? 0) };
}

async function advanceSites({ loadSites, order, id, signal }: BatchParts, before: Progress): Promise<Progress> {
  const sites = await loadSites({ signal });
  if (sites !== undefined) return sites.advance(order, before, id, signal);
  throw new QuorateError('NOT_DELIVERED', 'This change is for linked sites, and no node accepts links. Start one.');
}

const limitOf = ({ perSecond }: Progress): number => Math.min(maxBatch, Math.ceil(perSecond));
/** The journal outlasts an erasure, so it has no ids beyond the examples. */
const markOf = ({ id }: Item): string => digestOf(id).slice(0, 12);

async function withDue(parts: BatchParts, { due: _, ...progress }: Progress): Promise<Progress> {
  const { after, absent } = progress;
  const { signal } = parts;
  if (after === undefined || absent.length > 0) return progress;
  const items = await selectionOf(parts)
    .page({ after, limit: limitOf(progress), signal, timeoutMs: countMs })
    .then((page) => new Batch(parts, progress).due(page.items))
    // The counts of this step matter more than those of a repeat of the next.
    .catch(ignoring('TIMED_OUT', 'NO_QUORUM', () => signal.aborted));
  return items === undefined ? progress : { ...progress, due: { after, items: items.map(markOf) } };
}

/** Resolves with whether this step has been begun before. After a pause it has not, and others may have changed its items. */
async function isRepeat({ workflows, id, signal }: BatchParts): Promise<boolean> {
  const events = (await workflows.get(id).history({ last: 2 * retries, largeValues: false, signal })).map(
    ({ what }) => what,
  );
  const since = events.slice(Math.max(events.lastIndexOf('done'), events.indexOf('started') + 1) + 1);
  return !since.includes('resume') && (since.includes('taken') || since.includes('failing'));
}

export async function advance(parts: BatchParts, before: Progress, attempt: number): Promise<Progress> {
  const { signal } = parts;
  const absent = new Set(before.absent);
  const isPatient = absent.size === 0 && attempt <= patientAttempts;
  const { items, next, unreadable } = await selectionOf(parts).page({
    after: before.after,
    limit: limitOf(before),
    signal,
    onAbsent: isPatient ? undefined : (home) => void absent.add(home),
  });
  const { due, after } = before;
  const isAgain = due !== undefined && due.after === after && absent.size === 0 && (await isRepeat(parts));
  const wasDue = new Set(isAgain ? due.items : []);
  const changed = await new Batch(parts, before).change(items, (item) => wasDue.has(markOf(item)));
  // A cancelled change still reports its last items. Any other abort must not move the cursor past the rest.
  if (!isQuorateError(signal.reason, 'WORKFLOW_FAILED')) signal.throwIfAborted();
  const gone = { ...changedEarlier, count: wasDue.difference(new Set(items.map(markOf))).size, examples: [] };
  const groups = withUnreadable(gone.count > 0 ? withGroup(changed.groups, gone) : changed.groups, unreadable);
  return { ...before, ...changed, groups, after: next, absent: [...absent] };
}

/** The verbs that change selected runs. */

import * as v from 'valibot';
import { ignoring } from '../../../../base/catching.ts';
import { invalid } from '../../../../base/checks/arguments.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { storedRunId } from '../../../../base/reporting/run-names.ts';
import { valuesOf } from '../../../../base/selection/conditions.ts';
import { ofRuns } from '../../../../base/selection/vocabularies.ts';
import { termFor } from '../../../../base/terms.ts';
import { givenName, parseReply, unwrap } from '../../../../protocols/store/store.ts';
import { widestOf } from '../../../../work/homes/homes.ts';
import { isProtected } from '../../../../work/workflows/handles/cleanup.ts';
import { silentMs } from '../../../../work/workflows/journal/commands.ts';
import type { SelectedRun } from '../../../selections/api/runs.ts';
import type { ScanOptions } from '../../../selections/api/selection.ts';
import { bulkWorkflow } from '../../validator/part.ts';
import { done, failed, type Outcome, skipped, stillUndoing } from '../outcomes.ts';
import { hasStep, isRepeatedByAsker, rerunIdOf, stemsFromChange } from './reruns.ts';
import {
  askedBefore,
  type BulkParts,
  endsSoon,
  flag,
  onlyValuesOf,
  outcomeOfRun,
  type Source,
  type Verb,
} from './verb.ts';

const ownerSchema = v.object({ agent: v.optional(v.string()) });

const source: Source<SelectedRun> = {
  vocabulary: ofRuns,
  select({ selections, scope }, where) {
    const selection = selections.workflows({ scope }, where);
    return { ...selection, page: (options) => selection.page({ ...options, oldestFirst: true }) };
  },
  async permit({ policies, homes }, { id }, node) {
    if (policies.byKind.keys().every((kind) => policies.allows(node, kind))) return;
    const { client } = (await homes.find(id)).store;
    // The id of a child need not name its agent.
    const { agent = id } = parseReply(ownerSchema, unwrap(await client.query({ kind: 'journal.agent', id })));
    for (const name of [id, agent]) policies.require(name, node);
  },
};

/** Why a run is skipped, by the reason with which the validators refuse to change it. */
const refusals = {
  ended: 'it has ended',
  open: 'it has not ended',
  awaited: 'open work still needs it',
  copying: 'a rerun is still copying results',
  'was-rerun': 'it was run again already',
  'nothing-to-ask': 'it has nothing to ask again, or that would repeat a finished step; see --from',
  'of-round': 'it answers a round, which takes one answer from each agent',
  'agent-paused': "its agent is paused; use 'quorate agents unpause'",
  'workflow-paused': 'its workflow is paused; add --whole',
} as const;

/** Returns the outcome for an error that only says that an item is not as it was when it was selected. */
export function skipFor(error: unknown): Outcome | undefined {
  if (isQuorateError(error, 'NOT_FOUND') && error.data['id'] !== undefined) return skipped('it is gone');
  const isRefusal = isQuorateError(error, 'NOT_PERMITTED') || isQuorateError(error, 'CONFLICT');
  const reason: string | undefined = isRefusal ? Reflect.get(refusals, String(error.data['reason'])) : undefined;
  return reason === undefined ? undefined : skipped(reason);
}

/** Throws unless a chain begins with this run. That run itself may be gone. */
async function checkOrigin({ workflows }: BulkParts, id: string, scan: ScanOptions): Promise<void> {
  const { origin } = await workflows.tree(id, { limit: 1, ...scan });
  if (origin === storedRunId(id)) return;
  const text = `Run '${id}' begins no chain, so nothing was changed. For the whole chain that it is in, use ${termFor('origin', origin)}.`;
  throw new QuorateError('INVALID_ARGUMENT', text, { id, origin });
}

const takenAway = 'its undoing has stalled, so it is taken from its node, and an undo that was running starts again';

const cancel: Verb<SelectedRun> = {
  source,
  async prepare(context, scan, isDry) {
    const { workflows, order, scope } = context;
    // A chain may pass through any agent, so a hub that may operate only some of them cannot stop it.
    if (scope?.isWhole === false) return [];
    // Only open runs are cancelled anyway. Any other term means that a part of the chain is to go on.
    const narrowing = order.conditions.filter(([path, values, op]) => `${path} ${op} ${values}` !== 'open in true');
    const origins = onlyValuesOf(narrowing, 'origin') ?? [];
    for (const origin of origins) await checkOrigin(context, origin, scan);
    for (const origin of isDry ? [] : origins) await workflows.stopChain(origin, scan);
    return origins.map((origin) => `The chain of '${origin}' ${isDry ? 'would be' : 'is'} stopped, and cannot grow.`);
  },
  plan({ open, state, changedAt }, { homes }) {
    if (!open) return skipped(refusals.ended);
    if (state !== 'undoing') return done();
    // A second cancellation takes the run from a node that has made no progress since the first.
    const isSilent = widestOf(homes).store.clock.wallNow() - changedAt >= silentMs;
    return isSilent ? done(takenAway) : skipped('it is being undone already');
  },
  async apply({ id, state }, { workflows }) {
    const run = workflows.get(id);
    await run.cancel();
    const hasEnded = await endsSoon(run);
    if (state !== 'undoing') return done(hasEnded ? '' : stillUndoing);
    return done(hasEnded ? takenAway : `${takenAway}; it is still being undone`);
  },
};

/** Few events follow a pause: the ends of the steps that were running, and signals. */
const eventsSincePause = 100;

const pause: Verb<SelectedRun> = {
  source,
  options: { whole: flag },
  async plan({ id, open, state }, { workflows }) {
    if (!open) return skipped(refusals.ended);
    if (state !== 'paused') return done();
    // It may only be held by the pause of its agent or workflow. An earlier pause of its own must outlast an undo.
    const events = await workflows.get(id).history({ last: eventsSincePause, largeValues: false });
    const latest = events.findLast(({ what, name }) => (what === 'pause' || what === 'resume') && name === undefined);
    return latest?.what === 'pause' ? skipped('it is paused already') : done();
  },
  apply: ({ id }, { workflows }) => workflows.get(id).pause(),
};

const resume: Verb<SelectedRun> = {
  source,
  options: { whole: flag },
  plan: ({ state }) => (state === 'paused' || state === 'stuck' ? done() : skipped('it is neither paused nor stuck')),
  apply: ({ id }, { workflows }) => workflows.get(id).resume(),
};

const notOwed =
  'it is not owed: any caller that waited got the error, and may have tried again since; owed=true leaves it out';

const rerun: Verb<SelectedRun> = {
  source,
  options: { again: flag, askAgain: flag, from: v.optional(givenName), newKeys: flag },
  async prepare({ order: { askAgain, from } }, _scan, isDry) {
    if (askAgain && from !== undefined)
      throw invalid('Nothing was run again', { askAgain: 'cannot be combined with from' });
    return askAgain && isDry ? ['Runs that have nothing to ask again are counted here, and would be skipped.'] : [];
  },
  async plan(run, context) {
    const { state, open, owed, rerunAs } = run;
    if (run.workflow === bulkWorkflow) return skipped('it is a bulk change; give its command again');
    if (rerunAs !== undefined) return skipped(refusals['was-rerun']);
    if (open && state !== 'stuck') return skipped(refusals.open);
    if (state === 'done') return skipped('it has succeeded');
    if (await isRepeatedByAsker(run, context))
      return skipped('its parent or caller has failed too; rerun that, which repeats this one');
    const { from } = context.order;
    if (from !== undefined && !(await hasStep(run, from, context))) return skipped(`it has no step named '${from}'`);
    // The runs of one change cannot be the reruns of this one.
    const { again = valuesOf(context.order.conditions, 'change') !== undefined } = context.order;
    const isRepeat = !again && (await stemsFromChange(run, context));
    if (isRepeat) return skipped('it is the rerun of an earlier change; for another try, add --again');
    return owed || open ? done() : done(notOwed);
  },
  async apply(run, context) {
    const { from, askAgain, newKeys } = context.order;
    const again = await context.workflows.get(run.id).rerun({ id: rerunIdOf(run), from, askAgain, newKeys });
    return outcomeOfRun(again, run.agent, context);
  },
};

const whyKept = {
  debt: 'it is an owed message; run it again, or add --include-owed',
  dependent: refusals.awaited,
  key: 'it has an idempotency key',
};
const whatIsLost = {
  debt: 'it is an owed message, which will never take effect',
  dependent: '',
  key: 'this frees its idempotency key, so a repeat runs again; --keep-keys avoids that',
};

const remove: Verb<SelectedRun> = {
  source,
  options: { keepKeys: flag, includeOwed: flag },
  // Entries in the operations log would take the space that the deletion is to free.
  skipsItemLog: true,
  plan({ open, keptFor }, { order }) {
    if (open) return skipped(refusals.open);
    if (keptFor === undefined) return done();
    return isProtected(keptFor, order) ? skipped(whyKept[keptFor]) : done(whatIsLost[keptFor]);
  },
  apply: ({ id }, { workflows }) => workflows.get(id).delete(),
};

const maybeText = v.optional(v.string('must be text'));
const decision = v.union(
  [v.boolean(), v.strictObject({ approved: v.boolean(), by: maybeText, note: maybeText })],
  'must be true, false or an object such as { approved: true }',
);

const approve: Verb<SelectedRun> = {
  source,
  options: { decision },
  narrow: askedBefore,
  plan: ({ id, approval }, { scope }) =>
    scope?.mayApprove(id) === false ? failed("the site's offer lacks 'approve'") : done(`the approval '${approval}'`),
  async apply({ id, approvalIds = [] }, { workflows, order, scope }) {
    const given = typeof order.decision === 'object' ? order.decision : { approved: order.decision === true };
    // A site does not take the hub's word for a name of its own.
    const by = scope === undefined ? (given.by ?? order.by) : order.by;
    const answer = { ...given, ...(by !== undefined && { by }) };
    const answered = approvalIds.map(async (question) => {
      const approving = workflows.get(id).approve(question, answer);
      return approving.then(() => true, ignoring('NOT_FOUND', isEnded));
    });
    return (await Promise.all(answered)).includes(true) ? undefined : skipped('it no longer asks that');
  },
};

const isEnded = (error: unknown): boolean => isQuorateError(error) && error.data['reason'] === 'ended';

export const runVerbs = {
  'workflows approve': approve,
  'workflows cancel': cancel,
  'workflows rerun': rerun,
  'workflows pause': pause,
  'workflows resume': resume,
  'workflows delete': remove,
};

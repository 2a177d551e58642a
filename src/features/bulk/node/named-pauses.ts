/**
 * Pauses and unpauses the kinds, agents or workflows that the terms name. Each takes one command, so this needs no scan
 * and no run.
 */

import { ignoring } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import { widestOf } from '../../../work/homes/homes.ts';
import type { Pause, PauseOptions, PauseOutcome } from '../../pauses/api/pauses.ts';
import { pausedIn } from '../../pauses/node/reading.ts';
import { checkWorkflow } from '../../pauses/node/workflow-pauses.ts';
import type { Scope } from '../../selections/node/sites.ts';
import type { BulkGroup } from '../api/changes.ts';
import type { Order, Progress } from './order.ts';
import { done, skipped, withItem } from './outcomes.ts';
import { noProgress } from './planning.ts';
import { checkKinds } from './verbs/agents.ts';
import { type Context, onlyValuesOf } from './verbs/verb.ts';

interface Target {
  readonly sort: Exclude<Pause['sort'], 'queue'>;
  readonly name: string;
}

const covered = {
  kind: 'the whole kind, with its future agents',
  agent: '',
  workflow: 'the whole workflow, with its future runs',
};

/** Returns undefined if the order needs a scan. */
export function namedTargetsOf({ verb, conditions, whole }: Order): Target[] | undefined {
  const named = (sort: Target['sort'], field: string = sort): Target[] | undefined =>
    onlyValuesOf(conditions, field)?.map((name) => ({ sort, name }));
  if (verb === 'agents pause' || verb === 'agents unpause') return named('kind') ?? named('agent', 'id');
  if (!whole) return undefined;
  const workflows = named('workflow');
  if (workflows !== undefined) return workflows;
  const text = '--whole takes only the term workflow=NAME, and terms that name linked sites. Nothing was changed.';
  throw new QuorateError('INVALID_ARGUMENT', text);
}

/**
 * Returns the named targets that this site has, because sites differ in those. Returns undefined if a scan is needed, as
 * for a kind of which the site offers only some agents.
 */
export function targetsWithin({ order, homes }: Context, scope: Scope): Target[] | undefined {
  if (order.whole && !scope.isWhole) {
    const text = "Any agent may start a workflow, so its pause needs 'operate' on all agents. Ask the site's operator.";
    throw new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted' });
  }
  const targets = namedTargetsOf(order)?.filter(({ sort, name }) =>
    sort === 'kind' ? homes.schemeOf(name) === 'zone' : sort === 'workflow' || scope.hasAgent(name),
  );
  return targets?.every(({ sort, name }) => sort !== 'kind' || scope.hasKind(name)) ? targets : undefined;
}

async function isPaused({ agents, homes }: Context, { sort, name }: Target): Promise<boolean> {
  if (sort === 'agent') {
    for await (const { id } of agents.paused()) if (id === name) return true;
  } else for await (const pause of pausedIn(widestOf(homes).store, sort)) if (pause.name === name) return true;
  return false;
}

function change(
  context: Context,
  { sort, name }: Target,
  pauses: boolean,
  options: PauseOptions,
): Promise<PauseOutcome> {
  const verb = pauses ? 'pause' : 'unpause';
  if (sort === 'workflow') return context.workflows[verb](name, options);
  return context.agents[verb](sort === 'kind' ? { kind: name } : { id: name }, options);
}

/** Throws if a target looks mistyped. Sites differ in their workflows, so a site returns false for one that it lacks. */
async function exists(context: Context, { sort, name }: Target, signal: AbortSignal | undefined): Promise<boolean> {
  if (sort === 'kind') await checkKinds(context, [name]);
  if (sort !== 'workflow') return true;
  const checking = checkWorkflow(context, name, { ...(signal && { signal }) }).then(() => true);
  return context.scope === undefined ? checking : ((await checking.catch(ignoring('NOT_FOUND'))) ?? false);
}

export async function changePauses(
  context: Context,
  named: readonly Target[],
  { isDry, signal }: { readonly isDry: boolean; readonly signal: AbortSignal | undefined },
): Promise<Progress> {
  const { order } = context;
  const pauses = order.verb.endsWith(' pause');
  const options = { by: order.by, reason: order.reason, ...(signal && { signal }) };
  let groups: BulkGroup[] = [];
  const notes = new Set<string>();
  const absent = new Set<string>();
  const targets: Target[] = [];
  for (const target of named) if (!pauses || (await exists(context, target, signal))) targets.push(target);
  for (const target of targets) {
    const result = isDry
      ? { hasChanged: pauses !== (await isPaused(context, target)), notes: [], absent: [] }
      : await change(context, target, pauses, options);
    // A target that is gone may still have a pause to lift.
    if (!pauses && !result.hasChanged) await exists(context, target, signal);
    const unchanged = skipped(pauses ? 'it is paused already' : 'it is not paused');
    groups = withItem(groups, target.name, result.hasChanged ? done(covered[target.sort]) : unchanged);
    for (const note of result.notes) notes.add(note);
    for (const home of result.absent) absent.add(home);
  }
  return { ...noProgress(order), groups, total: targets.length, notes: [...notes], absent: [...absent] };
}

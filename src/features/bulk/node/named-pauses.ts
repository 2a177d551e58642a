/** Pauses and unpauses kinds or agents that the terms name. Each takes one command, so this needs no scan and no run. */

import type { PauseTarget } from '../../pauses/api/pauses.ts';
import type { BulkGroup } from '../api/changes.ts';
import type { Order, Progress } from './order.ts';
import { done, skipped, withItem } from './outcomes.ts';
import { noProgress } from './planning.ts';
import { checkKinds } from './verbs/agents.ts';
import { type Context, onlyValuesOf } from './verbs/verb.ts';

/** Returns undefined if the order needs a scan. */
export function namedTargetsOf({ verb, conditions }: Order): PauseTarget[] | undefined {
  if (verb !== 'agents pause' && verb !== 'agents unpause') return undefined;
  return (
    onlyValuesOf(conditions, 'kind')?.map((kind) => ({ kind })) ?? onlyValuesOf(conditions, 'id')?.map((id) => ({ id }))
  );
}

async function isPaused({ agents }: Context, target: PauseTarget): Promise<boolean> {
  for await (const { kind, id } of agents.paused())
    if ('id' in target ? id === target.id : id === undefined && kind === target.kind) return true;
  return false;
}

export async function changePauses(
  context: Context,
  targets: readonly PauseTarget[],
  { isDry, signal }: { readonly isDry: boolean; readonly signal: AbortSignal | undefined },
): Promise<Progress> {
  const { agents, order } = context;
  const pauses = order.verb === 'agents pause';
  const options = { by: order.by, reason: order.reason, ...(signal && { signal }) };
  let groups: BulkGroup[] = [];
  const notes = new Set<string>();
  const absent = new Set<string>();
  const kinds = targets.flatMap((target) => ('kind' in target ? target.kind : []));
  if (pauses) await checkKinds(context, kinds);
  for (const target of targets) {
    const result = isDry
      ? { hasChanged: pauses !== (await isPaused(context, target)), notes: [], absent: [] }
      : await agents[pauses ? 'pause' : 'unpause'](target, options);
    // A kind that is gone may still have a pause to lift.
    if (!pauses && !result.hasChanged && 'kind' in target) await checkKinds(context, [target.kind]);
    const changed = done('kind' in target ? 'the whole kind, with its future agents' : '');
    const outcome = result.hasChanged ? changed : skipped(pauses ? 'it is paused already' : 'it is not paused');
    groups = withItem(groups, 'kind' in target ? target.kind : target.id, outcome);
    for (const note of result.notes) notes.add(note);
    for (const home of result.absent) absent.add(home);
  }
  return { ...noProgress(order), groups, total: targets.length, notes: [...notes], absent: [...absent] };
}

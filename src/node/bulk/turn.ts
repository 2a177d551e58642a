/** A site's turn in a change of its hub. The first fixes the items, and each later one changes a page of them. */
import type { PauseTarget } from '../../features/api.ts';
import type { Progress } from '../../work/bulk/order.ts';
import type { Turn } from '../../work/bulk/sites.ts';
import type { Scope } from '../../work/selection/sites.ts';
import { flagsOf, setFlags } from './flags.ts';
import { dryRun, noProgress, prepare } from './planning.ts';
import type { Context } from './verb.ts';
import { selectionOf } from './verbs.ts';
import { advance, logChange } from './workflow.ts';

export async function takeTurn(given: Context, { id, after, pace, scope, signal }: Turn): Promise<Progress> {
  const context = { ...given, scope };
  const { order, policies } = context;
  const flags = flagsWithin(context, scope);
  if (flags !== undefined) return setFlags(context, flags, { isDry: id === undefined, signal });
  if (id === undefined) return dryRun(context, signal);

  const parts = { ...context, id, signal, starter: policies.self };
  if (after !== undefined) {
    // The site keeps no record of earlier turns, and a repeat adds no entry.
    await logChange(parts);
    const perSecond = Math.min(order.perSecond, pace ?? order.perSecond);
    return advance(parts, { ...noProgress(order), after, perSecond }, 1);
  }
  const first = await prepare(context, { isDry: false, signal });
  const { items, next } = await selectionOf(context).page({ after: first.after, limit: 1, signal });
  // Most sites of a fleet have nothing to change. They take one turn, and write nothing.
  const isUntouched = items.length === 0 && next === undefined && first.notes.length === 0;
  return isUntouched ? { ...first, after: undefined } : first;
}

/** Sites differ in their kinds, so a missing one is no slip. Of a kind that is offered in part, a scan finds that part. */
function flagsWithin({ order, homes }: Context, scope: Scope): PauseTarget[] | undefined {
  const flags = flagsOf(order)?.filter((target) =>
    'id' in target ? scope.hasAgent(target.id) : homes.schemeOf(target.kind) === 'zone',
  );
  return flags?.every((target) => 'id' in target || scope.hasKind(target.kind)) ? flags : undefined;
}

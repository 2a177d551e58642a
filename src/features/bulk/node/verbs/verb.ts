/** What a verb of bulk changes declares, and what several verbs share. */

import * as v from 'valibot';
import { isQuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { errorGroupOf } from '../../../../base/reporting/error-group.ts';
import type { Condition, Where } from '../../../../base/selection/conditions.ts';
import { type Vocabulary, valuesOf } from '../../../../base/selection/conditions.ts';
import { describeThrown } from '../../../../base/thrown.ts';
import type { Needs } from '../../../../node/service-parts.ts';
import type { WorkflowRun } from '../../../../work/workflows/workflows.ts';
import type { AgentPause } from '../../../pauses/api/pauses.ts';
import type { ScanOptions, Selection } from '../../../selections/api/selection.ts';
import type { LoadSites, Scope } from '../../../selections/node/sites.ts';
import type { Selections } from '../../../selections/service.ts';
import type { Order } from '../order.ts';
import { done, failed, type Outcome } from '../outcomes.ts';
import type { Sites } from '../sites.ts';

export interface BulkParts
  extends Needs<'homes' | 'workflows' | 'agents' | 'hosts' | 'definitions' | 'policies' | 'operationsLog'> {
  readonly selections: Selections;
  readonly loadSites: LoadSites<Sites>;
}

export interface Context extends BulkParts {
  readonly order: Order;
  /** Set for a change that the hub has ordered. */
  readonly scope?: Scope;
}

export interface Item {
  readonly id: string;
}

/** The sort of items that a verb changes, such as runs. */
export interface Source<Of extends Item> {
  readonly vocabulary: Vocabulary;
  /** The pages come in the order in which the items are changed. */
  select(context: Context, where: Where): Pick<Selection<Of>, 'start' | 'page' | 'count'>;
  /** Throws `NOT_PERMITTED` if the `hosts` of a kind keep that node from changing the item. */
  permit?(parts: BulkParts, item: Of, node: NodeId): Promise<void> | void;
}

export interface Verb<Of extends Item = Item> {
  readonly source: Source<Of>;
  /** Its own options and arguments. */
  readonly options?: v.ObjectEntries;
  /** Set if the operations log gets no entry for each item. */
  readonly skipsItemLog?: boolean;
  /** Returns conditions that the verb adds to the operator's, once. `now` is the date of the order. */
  narrow?(conditions: readonly Condition[], now: number): Condition[];
  /** Throws if the order looks mistyped. */
  check?(context: Context): Promise<void>;
  /** Runs before the items are fixed, and returns notes for the report. A dry run must change nothing. */
  prepare?(context: Context, scan: ScanOptions, isDry: boolean): Promise<string[]>;
  /** Says whether the item is to be changed or skipped. It changes nothing, and is all that a dry run does. */
  plan(item: Of, context: Context): Outcome | Promise<Outcome>;
  /** Must be safe to repeat. It returns an outcome if that may differ from the plan. */
  apply(item: Of, context: Context): Promise<Outcome | undefined> | Promise<void>;
}

export const flag = v.optional(v.boolean('must be true or false'));

/** Returns the values of a field, if the conditions ask for nothing else. */
export const onlyValuesOf = (conditions: readonly Condition[], field: string): string[] | undefined =>
  conditions.length === 1 ? valuesOf(conditions, field)?.filter((value) => typeof value === 'string') : undefined;

/** Keeps an answer from a question that its sender cannot have seen, such as the one that follows an answered one. */
export const askedBefore = (_: unknown, now: number): Condition[] => [[['askedAt'], now, 'lte']];

export const reasonOf = (error: unknown): string => errorGroupOf(describeThrown(error));

/** Resolves with the pause of an agent, or else with that of its kind. */
export const pauseOf = async ({ id }: Item, { agents }: BulkParts): Promise<AgentPause | undefined> =>
  (await agents.inspect(id, { largeValues: false }))?.pause;

/** How long a change waits for a run that it has started. The report then has quick failures, and a slow run does not delay it. */
const awaitedMs = 1_000;

export async function outcomeOfRun(run: WorkflowRun, agent: string | undefined, parts: BulkParts): Promise<Outcome> {
  try {
    await run.result({ timeoutMs: awaitedMs });
    return done();
  } catch (error) {
    if (isQuorateError(error, 'WORKFLOW_FAILED'))
      return failed(`its new run failed: ${reasonOf(error.cause ?? error)}`);
    if (!isQuorateError(error, 'TIMED_OUT')) throw error;
    if (agent && (await pauseOf({ id: agent }, parts))) return done('its new run waits until its agent is unpaused');
    const { delay } = await run.status({ largeValues: false });
    return done(delay?.kind === 'host' ? 'its new run waits for a host' : 'its new run was still open after a second');
  }
}

/** Resolves with whether a run ends while a change waits for it, in whichever way. One that is gone has ended. */
export const endsSoon = (run: WorkflowRun): Promise<boolean> =>
  run.result({ timeoutMs: awaitedMs }).then(
    () => true,
    (error: unknown) => {
      if (isQuorateError(error, 'TIMED_OUT')) return false;
      if (isQuorateError(error, 'WORKFLOW_FAILED') || isQuorateError(error, 'NOT_FOUND')) return true;
      throw error;
    },
  );

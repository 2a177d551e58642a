/** The table of all verbs. */

import { whereOf } from '../../../../base/selection/conditions.ts';
import type { BulkVerb } from '../../api/changes.ts';
import { agentVerbs } from './agents.ts';
import { runVerbs } from './runs.ts';
import { scheduleVerbs } from './schedules.ts';
import { taskVerbs } from './tasks.ts';
import type { Context, Item, Source, Verb } from './verb.ts';

export const verbs: Readonly<Record<BulkVerb, Verb>> = { ...runVerbs, ...agentVerbs, ...taskVerbs, ...scheduleVerbs };

export const selectionOf = (context: Context): ReturnType<Source<Item>['select']> =>
  verbs[context.order.verb].source.select(context, whereOf(context.order.conditions));

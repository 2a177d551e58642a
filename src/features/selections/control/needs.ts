/** What a client's grant must cover for it to use a selection. */

import type { Need, Verbs } from '../../../base/access/access.ts';
import { prefixOf } from '../../../base/selection/agent-filter.ts';
import { type Condition, conditionsOf, valuesOf, type Where } from '../../../base/selection/conditions.ts';
import { ofAgents, ofRuns, ofTasks } from '../../../base/selection/vocabularies.ts';
import { notGranted } from '../../../control/access/guard.ts';
import { allNames } from '../../../control/operation.ts';
import { withFields } from './terms.ts';

/** Terms such as `site.release` would reveal the list of links, which no grant covers. */
function refuseSiteFields(conditions: readonly Condition[]): void {
  const [path] = conditions.find(([[field, inner]]) => field === 'site' && inner !== undefined) ?? [];
  if (path)
    throw notGranted(`The term ${path.join('.')} is for administration. Name sites with home=NAME, or site=true.`);
}

/** Terms, counts and cursors tell of the runs of all users, and errors and inputs are only for those who manage a run. */
export const managingAllRuns = {
  confine<Asked extends { readonly where: Where }>(asked: Asked): Asked {
    refuseSiteFields(conditionsOf(asked.where, ofRuns, 0));
    return asked;
  },
  needs: (): [Need] => [{ verb: 'manage', resource: 'runs', name: allNames }],
  help: '`manage` on all `runs`',
};

/** Whoever manages a queue may list its tasks with their inputs, and change them. */
export const managingQueues = {
  confine<Asked extends { readonly where: Where }>(asked: Asked): Asked {
    refuseSiteFields(conditionsOf(asked.where, ofTasks, 0));
    // A2A keeps the messages of all its clients there, so even a grant of all queues leaves it out.
    return { ...asked, where: withFields(asked.where, { queue: { neq: 'a2a' } }) };
  },
  needs({ where }: { readonly where: Where }): [Need, ...Need[]] {
    const queues = valuesOf(conditionsOf(where, ofTasks, 0), 'queue') ?? [allNames];
    return queues.map((queue): Need => ({ verb: 'manage', resource: 'tasks', name: String(queue ?? allNames) })) as [
      Need,
    ];
  },
  help: '`manage` on `tasks` for the queues in the term `queue`, or else for all',
};

/** Returns what a client needs to use a verb on selected agents, and to read these fields of them. */
export function needsOfAgents(verb: Verbs['agents'], where: Where, fields: readonly string[] = []): [Need, ...Need[]] {
  const conditions = conditionsOf(where, ofAgents, 0);
  refuseSiteFields(conditions);
  const prefix = prefixOf(conditions);
  // Asking for two names keeps out a client that was granted only the one id that equals the prefix.
  const onPrefix = (needed: Verbs['agents']): [Need, Need] => [
    { verb: needed, resource: 'agents', name: prefix },
    { verb: needed, resource: 'agents', name: `${prefix}*` },
  ];
  const paths = [...conditions.map(([path]) => path), ...fields.map((field) => field.split('.'))];
  // Only a client that may host an agent sees its state.
  return [...onPrefix(verb), ...(paths.some(([field]) => field === 'state') ? onPrefix('serve') : [])];
}

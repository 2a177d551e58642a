/** The service of `agents.pause` and `workflows.pause`. On validators, it also copies pauses between homes, and tells health of them. */

import type { AgentPlugin } from '../../agents/durable/plugins.ts';
import type { MeshAgents } from '../../agents/mesh-agents.ts';
import { ofKind, ofPrefix, unlessValidator } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import { defineService } from '../../node/service.ts';
import type { Needs } from '../../node/service-parts.ts';
import { validatorJobs } from '../../node/wiring/between-homes.ts';
import type { GuardContext } from '../../protocols/store/declare.ts';
import { kindAbove } from '../../work/host-lists.ts';
import type { Pauses, WorkflowPauses } from './api/pauses.ts';
import { AgentPauses, pauseOfAgent } from './node/agent-pauses.ts';
import type { PauseParts } from './node/changing.ts';
import { syncPausesWithRoot } from './node/copies.ts';
import { FirstCopies } from './node/first-copies.ts';
import { agentPausesIn, allPausesIn, allSorts } from './node/listing.ts';
import { pausesIn } from './node/reading.ts';
import { PauseWatch } from './node/watch.ts';
import { explainPause } from './node/wording.ts';
import { changeWorkflowPause } from './node/workflow-pauses.ts';
import { type PauseCommand, sortOf } from './validator/commands.ts';
import { pauses } from './validator/rows.ts';

/** An agent of any kind may start a workflow, so its pause acts on all kinds. */
const byTarget = ({ target, of }: PauseCommand, sender: GuardContext) =>
  of === 'workflow' ? unlessValidator(sender, ofPrefix('', sender)) : ofKind(kindAbove(target) || target, sender);

/** Adds the methods of pauses to `mesh.agents`, and returns the plugin for durable agents. */
function addPauses(agents: MeshAgents, parts: PauseParts): AgentPlugin {
  const agentPauses = new AgentPauses(parts, agents);
  const firstCopies = new FirstCopies(parts.homes);
  Object.assign(agents, {
    pause: (target, options) => agentPauses.change('pause', target, options),
    unpause: (target, options) => agentPauses.change('unpause', target, options),
    paused: (options) => agentPausesIn(parts.homes, options),
    allPaused: (options) => allPausesIn(parts.homes, options),
  } satisfies Pauses);
  return {
    async detailsOf(store, id, options) {
      const pause = await pauseOfAgent(store, id, options);
      return pause ? { pause } : {};
    },
    explainFailure: (id, error) => agentPauses.explain(id, error),
    startJob: (kind, home) => firstCopies.begin(kind, home),
    beforeWake: (kind, home) => firstCopies.whenDone(kind, home),
  };
}

export const pausesService = defineService({
  name: 'pauses',
  logsAs: 'agents',
  guards: guardsOf<PauseCommand>({
    'journal.pause': { hosts: byTarget, creates: (named) => (sortOf(named) === 'agent' ? [named.target] : []) },
    'journal.unpause': byTarget,
  }),
  agentRows: [
    {
      exist: (rows, agent) => rows.has(pauses, ['agent', agent]),
      droppedBy: 'journal.drop',
      keepsAs: 'pause',
      async *listAgents(store, prefix, options) {
        for await (const { target } of pausesIn(store, { of: 'agent', prefix }, options)) yield target;
      },
    },
  ],
  start({ lifecycle }, parts: PauseParts & Needs<'agents' | 'agentPlugins' | 'coordination' | 'workflows'>) {
    const { agents, agentPlugins, homes, coordination } = parts;
    agentPlugins.push(addPauses(agents, parts));
    Object.assign(parts.workflows, {
      pause: (workflow, options) => changeWorkflowPause(parts, 'pause', workflow, options),
      unpause: (workflow, options) => changeWorkflowPause(parts, 'unpause', workflow, options),
    } satisfies WorkflowPauses);
    const { root, own, hasRoot } = homes;
    const whileValidator = validatorJobs(lifecycle, coordination.groups);
    const pauseWatches: { root?: PauseWatch; own?: PauseWatch } = {};
    const watch = (group: 'root' | 'own', ...watched: ConstructorParameters<typeof PauseWatch>): PauseWatch => {
      pauseWatches[group] = new PauseWatch(...watched);
      return pauseWatches[group];
    };
    if (hasRoot) whileValidator(root, () => watch('root', root.store, allSorts));
    if (own !== undefined)
      homes.whenUsed(() => {
        // The root reports the pause of a kind or workflow, so that its copies add no findings.
        whileValidator(own, () => watch('own', own.store, hasRoot ? ['agent', 'queue'] : allSorts));
        if (hasRoot) whileValidator(own, () => syncPausesWithRoot(homes, own));
      });
    return { pauseWatches };
  },
  explainHold: explainPause,
  findings: ({ pauseWatches }) => pauseWatches.root?.findings() ?? [],
  homeFindings: ({ pauseWatches }) => pauseWatches.own?.findings() ?? [],
});

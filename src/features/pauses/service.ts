/** The service of `agents.pause`. On validators, it also copies pauses between homes, and tells health of them. */

import type { AgentPlugin } from '../../agents/durable/plugins.ts';
import type { MeshAgents } from '../../agents/mesh-agents.ts';
import { ofKind } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import { defineService } from '../../node/service.ts';
import type { Needs } from '../../node/service-parts.ts';
import { validatorJobs } from '../../node/wiring/between-homes.ts';
import { refuse } from '../../node/wiring/zone-only.ts';
import type { GuardContext } from '../../protocols/store/declare.ts';
import { kindAbove } from '../../work/host-lists.ts';
import type { Pauses } from './api/pauses.ts';
import { AgentPauses, type PauseParts, pauseOfAgent } from './node/agent-pauses.ts';
import { syncPausesWithRoot } from './node/copies.ts';
import { FirstCopies } from './node/first-copies.ts';
import { pausesIn } from './node/reading.ts';
import { PauseWatch } from './node/watch.ts';
import { explainPause } from './node/wording.ts';
import { type PauseCommand, sortOf } from './validator/commands.ts';
import { pauses } from './validator/rows.ts';

const byTarget = ({ target }: PauseCommand, sender: GuardContext) => ofKind(kindAbove(target) || target, sender);

/** The methods on a node that holds only its zone, which refuses all operations on agents. */
const refusals: Pauses = {
  pause: async () => refuse('pause')(),
  unpause: async () => refuse('unpause')(),
  paused: refuse('paused'),
};

/** Adds the methods of pauses to `mesh.agents`, and returns the plugin for durable agents. */
function addPauses(agents: MeshAgents, parts: PauseParts): AgentPlugin {
  const agentPauses = new AgentPauses(parts, agents);
  const firstCopies = new FirstCopies(parts.homes);
  Object.assign(agents, {
    pause: (target, options) => agentPauses.change('pause', target, options),
    unpause: (target, options) => agentPauses.change('unpause', target, options),
    paused: (options) => agentPauses.list(options),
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
    'journal.pause': { hosts: byTarget, creates: ({ target }) => (sortOf(target) === 'agent' ? [target] : []) },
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
  start({ lifecycle }, parts: PauseParts & Needs<'agents' | 'agentPlugins' | 'coordination'>) {
    const { agents, agentPlugins, homes, coordination } = parts;
    if ('hosts' in agents) agentPlugins.push(addPauses(agents, parts));
    else Object.assign(agents, refusals);
    const { root, own, hasRoot } = homes;
    const whileValidator = validatorJobs(lifecycle, coordination.groups);
    const pauseWatches: { root?: PauseWatch; own?: PauseWatch } = {};
    const watch = (group: 'root' | 'own', ...watched: ConstructorParameters<typeof PauseWatch>): PauseWatch => {
      pauseWatches[group] = new PauseWatch(...watched);
      return pauseWatches[group];
    };
    if (hasRoot) whileValidator(root, () => watch('root', root.store, ['kind', 'agent']));
    if (own !== undefined)
      homes.whenUsed(() => {
        // The root reports the pause of a kind, so that its copies add no findings.
        whileValidator(own, () => watch('own', own.store, hasRoot ? ['agent'] : ['kind', 'agent']));
        if (hasRoot) whileValidator(own, () => syncPausesWithRoot(homes, own));
      });
    return { pauseWatches };
  },
  explainHold: explainPause,
  findings: ({ pauseWatches }) => pauseWatches.root?.findings() ?? [],
  homeFindings: ({ pauseWatches }) => pauseWatches.own?.findings() ?? [],
});

/** What validators do for the pauses of agents, besides enforcing them: they copy them between homes, and tell health. */

import { keepPausesInStep } from '../../agents/durable/pauses/copies.ts';
import { PauseWatch } from '../../agents/durable/pauses/watch.ts';
import { ofKind } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import type { GuardContext } from '../../protocols/store/declare.ts';
import { kindAbove } from '../../work/host-lists.ts';
import { type PauseCommand, sortOf } from '../../work/workflows/journal/pause-commands.ts';
import { pauses } from '../../work/workflows/journal/pauses/rows.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';
import { validatorJobs } from './between-homes.ts';

const byTarget = ({ target }: PauseCommand, sender: GuardContext) => ofKind(kindAbove(target) || target, sender);

export const pausesService = defineService({
  name: 'pauses',
  logsAs: 'agents',
  guards: guardsOf<PauseCommand>({
    'journal.pause': { hosts: byTarget, creates: ({ target }) => (sortOf(target) === 'agent' ? [target] : []) },
    'journal.unpause': byTarget,
  }),
  agentRows: [
    { exist: (rows, agent) => rows.has(pauses, ['agent', agent]), droppedBy: 'journal.drop', keepsAs: 'pause' },
  ],
  start({ lifecycle }, { homes, coordination }: Needs<'homes' | 'coordination'>) {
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
        if (hasRoot) whileValidator(own, () => keepPausesInStep(homes, own));
      });
    return { pauseWatches };
  },
  findings: ({ pauseWatches }) => pauseWatches.root?.findings() ?? [],
  homeFindings: ({ pauseWatches }) => pauseWatches.own?.findings() ?? [],
});

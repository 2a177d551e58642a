/** The service of `workflows.tree` and `workflows.stopChain`, and of health's warning about a chain that keeps growing. */
import { byRun, ofPrefix, unlessValidator } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import { defineService } from '../../node/service.ts';
import type { Needs } from '../../node/service-parts.ts';
import type { Chains } from './api/chains.ts';
import { readTree, stopChain } from './node/across-homes.ts';
import { GrowingChains } from './node/growing-chains.ts';
import type { ChainCommand } from './validator/part.ts';

export const chainsService = defineService({
  name: 'chains',
  guards: guardsOf<ChainCommand>({
    'journal.countInChain': byRun,
    // A chain may pass through any kind, also one that names its hosts.
    'journal.stopChain': (_, sender) => unlessValidator(sender, ofPrefix('', sender)),
  }),
  start(_, { homes, workflows }: Needs<'homes' | 'workflows'>) {
    Object.assign(workflows, {
      tree: (id, options) => readTree(homes, (run) => workflows.get(run), id, options),
      stopChain: (origin, options) => stopChain(homes, origin, options),
    } satisfies Chains);
  },
  watchWork: (store) => new GrowingChains(store),
});

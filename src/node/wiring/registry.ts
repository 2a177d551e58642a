/** The services that live in this node's feeds: the registry, and the entries that other services share. */
import { HybridClock } from '../../base/runtime/hlc.ts';
import type { LocalRegistry } from '../../protocols/registry/local-registry.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';

export const registryService = defineService({
  name: 'registry',
  logsAs: 'registry',
  start({ options, clock, rng, onError }, { platform }: Needs<'platform'>, later) {
    const hlc = new HybridClock(() => clock.wallNow());
    const registry = platform.registry({
      self: platform.self,
      zone: options.zone,
      hlc,
      rng,
      schema: options.metadata,
      maxAgents: options.registry.maxAgentsPerNode,
      names: () => later.coordination.registryNames,
      pendingCalls: (agent) => later.messaging.pendingCalls(agent),
      onListenerError: onError,
    });
    return { hlc, registry: registry as unknown as LocalRegistry };
  },
  stop: ({ registry }) => registry.stop(),
});

export const entriesService = defineService({
  name: 'entries',
  start({ options }, { platform }: Needs<'platform'>, later) {
    const { entries, variables: variableEntries } = platform.stores();
    const settled: typeof platform.settled = (how) =>
      // A disk that ends with its container keeps only what the validator can still archive.
      options.archive?.takeOver === true
        ? platform.settled(how).then(() => later.coordination.whenWriter?.())
        : platform.settled(how);
    return { entries, variableEntries, settled };
  },
});

export const keptFeedsService = defineService({
  name: 'kept feeds',
  start: (_, { platform, agents }: Needs<'platform' | 'agents'>) => platform.keep(() => agents.namedValues()),
  findings: ({ platform }) => platform.findings?.() ?? [],
});

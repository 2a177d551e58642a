/** Builds the variables on the shared entries, the registry of affected agents, and coordination. */

import { attempt, ignoring } from '../../base/catching.ts';
import { pause } from '../../base/runtime/clock.ts';
import { ReleasedLogs, releasedTrialsMap } from '../../migrate/trial-lists/released-logs.ts';
import { isExpected } from '../../protocols/store/store.ts';
import { AgreementCopies } from '../../protocols/variables/agreed/agreement-copies.ts';
import { MapAgreements } from '../../protocols/variables/agreed/map-agreements.ts';
import { definitionKey, formerHints, isOfContributions } from '../../protocols/variables/entries.ts';
import type { BrakeTools } from '../../protocols/variables/learning/brakes/shared-brakes.ts';
import { brakesPrefix } from '../../protocols/variables/learning/brakes/stored.ts';
import { Contents, contentsMap } from '../../protocols/variables/learning/choices/contents.ts';
import type { ChoiceTools } from '../../protocols/variables/learning/choices/shared-choices.ts';
import { FitBudget } from '../../protocols/variables/learning/fit-budget.ts';
import { Seals, sealKeysMap } from '../../protocols/variables/learning/seals.ts';
import { sumsMap, TrialLogs } from '../../protocols/variables/learning/trial-logs.ts';
import { MeshVariables } from '../../protocols/variables/mesh-variables.ts';
import type { VariableMirror } from '../../protocols/variables/mirror.ts';
import { keptPrefix } from '../../protocols/variables/stored/kept.ts';
import { definitionsMap, StoredDefinitions } from '../../protocols/variables/stored/stored-definitions.ts';
import { callerInRun } from '../../work/workflows/flow/verbs/variable.ts';
import { brakeFindings } from '../health/brakes.ts';
import type { Assembly } from '../parts.ts';
import { defineService } from '../service.ts';
import type { Needs, Parts } from '../service-parts.ts';

/** For so long after its start, a node may continue a run whose variable the application has yet to define. */
const definingMs = 10_000;
const lookAgainMs = 50;

export const variablesService = defineService({
  name: 'variables',
  logsAs: 'variables',
  start,
  findings: ({ variables }) => [...brakeFindings(variables.brakeWarnings()), ...variables.learningFindings()],
  fills: ({ variables }) => variables.fills,
});

async function start(
  { options, clock, rng, events, lifecycle, onError }: Assembly<unknown>,
  parts: Needs<'platform' | 'variableEntries' | 'hlc' | 'registry' | 'messaging' | 'coordination' | 'mirror'>,
  later: Parts,
): Promise<Pick<Parts, 'variables' | 'observe'>> {
  const { variableEntries: entries, registry, messaging } = parts;
  const { self, former } = parts.platform;
  const mirror = parts.mirror?.variables();
  const { hlc } = mirror ?? parts;
  const { coordination } = mirror ?? parts.coordination;
  // Restore the hints: every node that published one may have ended, while the validators still hold the value.
  for (const key of formerHints(former, self)) if (entries.of(key).size === 0) entries.set(key, true);
  const ofValues = options.mode === 'hybrid' ? 'own' : 'none';
  const reach = (name: string) => (name.startsWith(brakesPrefix) || name.startsWith(keptPrefix) ? 'shared' : ofValues);
  const copies = mirror ? undefined : new AgreementCopies(entries, former, reach);
  const agreements = mirror ? undefined : new MapAgreements({ coordination, clock, hlc, onError, copies });
  const logTools = { entries, hlc, clock, rng, onError };
  const released = mirror
    ? undefined
    : new ReleasedLogs({ ...logTools, map: coordination.map(releasedTrialsMap) }, former);
  const imported = released ?? (mirror as VariableMirror).trials;
  const logs = new TrialLogs({
    ...logTools,
    map: coordination.map(sumsMap),
    imported,
    isDrained: mirror !== undefined,
  });
  logs.restore(former);
  const seals = new Seals({ entries, clock, onError, map: coordination.map(sealKeysMap) }, former);
  const braking: BrakeTools = { record: (change) => later.operationsLog.record(change) };
  const choosing: ChoiceTools = { contents: new Contents(coordination.map(contentsMap), onError) };
  const knowsValidators = (): boolean =>
    mirror !== undefined || options.mode === 'local' || parts.coordination.coordination.status().group !== undefined;
  const definitions = new StoredDefinitions(
    { ...logTools, knowsValidators, map: coordination.map(definitionsMap) },
    former,
  );
  const definedBy = clock.now() + definingMs;
  const own = former.filter(({ store, author }) => store === 'variables' && author === self);
  const writes = new Set<unknown>();
  const variables = new MeshVariables({
    entries,
    hlc,
    clock,
    audience: { self, registry, messaging, clock, rng, stamp: () => hlc.now(), onError },
    agreements,
    mirror,
    definitions,
    keeping: {
      knowsValidators,
      former: new Map(own.flatMap((feed) => [...feed.entries]).filter(([key]) => isOfContributions(key))),
      settled: () => parts.platform.settled(),
      writes,
    },
    learning: { logs, coordination, budget: new FitBudget(clock), braking, choosing, seals, rng, caller: callerInRun },
    onError,
    onConflict: (name, error) => {
      options.logger.warn(error.message, { variable: name, code: error.code });
      events.emit('definitionConflict', { variable: name, error });
    },
  });
  lifecycle.add('variables', async () => {
    const storing = variables.stopStoring().then(() => definitions.stop());
    variables.stop();
    agreements?.stop();
    seals.stop();
    await Promise.all([logs.stop(), released?.stop(), storing, ...writes]);
  });
  // A single process has its validator at hand, so `observe` works from the first line of its program.
  if (options.mode === 'local') await definitions.load().catch(ignoring(isExpected));
  return {
    variables,
    async observe(name) {
      // A stored definition may be that of the last deploy, and have a choice that this program no longer knows.
      const isLive = (): boolean => variables.get(name) !== undefined || entries.of(definitionKey(name)).size > 0;
      while (clock.now() < definedBy) {
        const variable = isLive() ? attempt(() => variables.observe(name), 'NOT_FOUND', 'INVALID_ARGUMENT') : undefined;
        if (variable !== undefined) return variable;
        await pause(clock, lookAgainMs);
      }
      if (!definitions.isLoaded && !isLive()) await definitions.load().catch(ignoring(isExpected));
      return variables.observe(name);
    },
  };
}

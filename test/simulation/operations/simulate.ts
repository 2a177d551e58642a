/** One run: a scenario under load, then the wait until the mesh is whole, then the last checks. */

import * as quorate from '../../../src/index.ts';
import { allocationScenarios } from './allocations-plan.ts';
import { Stuck, untilWhole } from './calm.ts';
import { Deployment } from './deployment.ts';
import { diskScenarios } from './disks-plan.ts';
import { haltScenarios } from './halts-plan.ts';
import { homeScenarios } from './homes-plan.ts';
import { Load } from './load.ts';
import { coordinationParameters, seededRng } from './machine/product.ts';
import { present } from './machine/running.ts';
import { World } from './machine/world.ts';
import { paymentScenarios } from './payments-plan.ts';
import { drawScenario } from './plan.ts';
import { Record } from './record.ts';
import { restoreScenarios } from './restores-plan.ts';
import { type Scenario, scenarios } from './scenarios.ts';
import type { Job, Outcome } from './simulator.ts';
import { checkSpace } from './space.ts';
import { trialScenarios } from './trials-plan.ts';

/** These need `defineAgent`, and would not load with a release that lacks it. */
const { yearScenarios = {} } = 'defineAgent' in quorate ? await import('./year/plan.ts') : {};
const { bookScenarios = {} } = 'defineAgent' in quorate ? await import('./books/plan.ts') : {};
const longestRunMs = 4 * 3_600_000;
const usualInterval = coordinationParameters.checkpointInterval;

async function operate(deployment: Deployment, scenario: Scenario): Promise<void> {
  const { load, rng } = deployment;
  await scenario.run(deployment, ...deployment.hosts);
  await untilWhole(deployment);
  load.stop();
  await untilWhole(deployment);
  const reader = deployment.programs[rng.below(deployment.programs.length)]!;
  await reader.process.run(() => load.verify(reader, reader.mesh!));
  if (load.payloads.largestBytes > 0) await checkSpace(deployment, reader);
}

/** The sources of an earlier commit have no `assertRunsSound`. */
export async function simulate(job: Job, assertRunsSound?: () => void): Promise<Outcome> {
  const { seed, scenario: name } = job;
  // The operator has a generator of its own, so a seed draws much the same actions on every commit.
  const rng = seededRng(seed);
  const scenario =
    name === undefined
      ? drawScenario(rng)
      : {
          ...scenarios,
          ...diskScenarios,
          ...homeScenarios,
          ...restoreScenarios,
          ...paymentScenarios,
          ...allocationScenarios,
          ...trialScenarios,
          ...haltScenarios,
          ...yearScenarios,
          ...bookScenarios,
        }[name];
  if (scenario === undefined) throw new Error(`There is no scenario '${name}'. There are: ${Object.keys(scenarios)}.`);
  const { checkpointInterval = usualInterval } = scenario;
  Object.assign(coordinationParameters, { checkpointInterval, window: 2 * checkpointInterval });
  const world = new World({ seed: ~seed, delay: { minMs: 0.2, maxMs: [1, 4, 15][rng.below(3)]! } });
  present.world = world;
  const record = new Record(world, job);
  const load = new Load(record, world.rng, scenario);
  const crashed = (error: unknown): void => {
    if (!(error instanceof Stuck)) record.violated('crash', (error as Error).stack ?? String(error));
  };
  process.on('uncaughtException', crashed);
  await world
    .settled(operate(new Deployment(world, record, load, rng, scenario), scenario), longestRunMs)
    .catch(crashed);
  // Node.js reports unhandled rejections at the end of a turn.
  await world.run(0).catch(crashed);
  world.running.disable();
  process.off('uncaughtException', crashed);
  try {
    assertRunsSound?.();
  } catch (error) {
    record.violated('runs', (error as Error).message);
  }
  const { transcript, violations, counts } = record;
  return { transcript, counts, violations: [...violations.values()], virtualMs: world.now, events: world.eventsRun };
}

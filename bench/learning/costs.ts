/** What learning costs in time and in storage. */
import assert from 'node:assert/strict';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { createMesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { labelOf, quantile, timed } from '../harness.ts';
import { furtherProblems } from './further-problems.ts';
import { mainProblems } from './main-problems.ts';
import { newUser, type Problem, times } from './problem.ts';
import { batchMs, define, type Learning, pointOf } from './quorate.ts';
import { seeded } from './random.ts';

type Figures = Record<string, number | null>;

/** Returns a function that makes and rates a batch of trials, each for a new user. */
function trafficOf(variable: Learning, problem: Problem): (count: number) => Promise<void> {
  const random = seeded(1);
  let users = 0;
  let batches = 0;
  return async (count) => {
    const index = batches++ % problem.contexts;
    const context = problem.contexts > 1 ? `context${index}` : undefined;
    const trials = await Promise.all(times(count, () => variable.trial({ context, by: newUser(users++) })));
    for (const { id, value } of trials) {
      const point = pointOf(value, problem);
      const score = problem.score(problem.mean(point, 0, index), random, 0, point, index);
      if (score !== null) assert.ok((await variable.rate(id, score)).counted);
    }
  };
}

/** All that the validators store of one variable with 20 choices, at 1,000 trials a second. */
export async function measureState(): Promise<Figures> {
  await using sim = await simulateMesh({ skipIdle: false, nodes: 1, seed: 1 });
  const [mesh] = sim.nodes;
  const { prompts20 } = mainProblems;
  const serve = trafficOf(define(mesh, 'prompt', prompts20, seeded(0)), prompts20);
  const figures: Figures = {};
  let trials = 0;
  for (const size of [100_000, 1_000_000]) {
    for (; trials < size; trials += 1_000) {
      await serve(1_000);
      await sim.advance(1_000);
    }
    // Once everything is saved, nothing is left in the feeds.
    await sim.advance(60_000);
    assert.equal(mesh.variables.get('prompt')?.explain().learnt?.trials, size);
    figures[`stateKBAt${labelOf(size)}`] = (await mesh.coordination.storage()).usedBytes / 1_000;
  }
  return figures;
}

async function medianUs(call: () => Promise<unknown>): Promise<number | null> {
  const samples: number[] = [];
  for (let round = 0; round < 21; round++) {
    const thousandMs = await timed(async () => {
      for (let calls = 0; calls < 1_000; calls++) await call();
    });
    samples.push(thousandMs);
    await nextTurn();
  }
  return quantile(samples, 0.5);
}

async function measureCalls(): Promise<Figures> {
  await using mesh = await createMesh();
  const { prompts20 } = mainProblems;
  const variable = define(mesh, 'prompt', prompts20, seeded(0));
  const serve = trafficOf(variable, prompts20);
  for (let batch = 0; batch < 20; batch++) {
    await serve(250);
    await pause(batchMs);
  }
  return {
    suggestUs: await medianUs(() => variable.suggest()),
    trialUs: await medianUs(() => variable.trial()),
    trialAndRateUs: await medianUs(() => serve(1)),
  };
}

/** The longest delay of the event loop during 1,000 trials. Besides fits, it covers draws, saves and garbage collection. */
async function longestHoldMs(problem: Problem): Promise<number> {
  await using mesh = await createMesh();
  const variable = define(mesh, 'tuned', problem, seeded(0));
  const serve = trafficOf(variable, problem);
  await variable.get();
  globalThis.gc?.();
  const delays = monitorEventLoopDelay({ resolution: 1 });
  delays.enable();
  for (let trial = 0; trial < 1_000; trial++) {
    await pause(2);
    await serve(1);
  }
  await pause(batchMs);
  delays.disable();
  return delays.max / 1e6;
}

/** The processor time of a rated trial among 500 busy variables, with the fits and saves that it causes. */
async function crowdedTrialUs(): Promise<number> {
  await using mesh = await createMesh();
  const { prompts20 } = mainProblems;
  const crowd = times(500, (index) => trafficOf(define(mesh, `prompt${index}`, prompts20, seeded(0)), prompts20));
  const rounds = 200;
  const began = process.cpuUsage();
  for (let round = 0; round < rounds; round++) {
    for (const serve of crowd) {
      await serve(1);
      await nextTurn();
    }
  }
  const { user, system } = process.cpuUsage(began);
  return (user + system) / (rounds * crowd.length);
}

export async function measureTimes(): Promise<Figures> {
  const holds = {
    holdMsChoices: await longestHoldMs(mainProblems.prompts20),
    holdMsContexts: await longestHoldMs(furtherProblems.manyContexts),
    holdMsSixSettings: await longestHoldMs(furtherProblems.sixSettings),
  };
  return {
    ...(await measureCalls()),
    trialAndRateUsAmong500: await crowdedTrialUs(),
    ...holds,
    longestHoldMs: Math.max(...Object.values(holds)),
  };
}

/** The votes, rounds and allocations of `bench/teams.ts`. All their participants sleep when they begin. */
import assert from 'node:assert/strict';
import type { Mesh, MeshFlow } from '../../src/index.ts';
import { untilAllSleep } from '../agents/hosts.ts';
import { perSecond, quantile, timed } from '../harness.ts';

const patience = { timeoutMs: 60_000 };

const idsOf = (kind: string, length: number): string[] => Array.from({ length }, (_, n) => `${kind}/${n}`);

export async function decisionFigures(mesh: Mesh, votes: number, rounds: number) {
  await perSecond(0, 1_000, 100, (n) => mesh.call(`voter/${n}`, 100, { method: 'allow', ...patience }));
  const vote = async (): Promise<void> => {
    const participants = idsOf('voter', 5);
    const { accepted } = await mesh.coordination.propose({ participants, proposal: 50, rule: 'unanimous' });
    assert.ok(accepted, 'A voter has not read its state.');
  };
  const roundMs = timedInFlow(mesh, 'round', async (flow, size) => {
    const { answers } = await flow.ask('spend', { participants: idsOf('voter', size), question: 50 });
    assert.equal(answers.filter((one) => one.state === 'answered' && one.value === true).length, size);
  });
  const allocationMs = timedInFlow(mesh, 'allocation', async (flow, size) => {
    const lots = Array.from({ length: size }, (_, job) => job);
    const { awards } = await flow.allocate('jobs', { bidders: idsOf('worker', 20), lots, goal: 'lowestCost' });
    assert.equal(awards.length, size);
  });
  const samples = new Map<string, number[]>();
  const note = (figure: string, ms: number): unknown => samples.set(figure, [...(samples.get(figure) ?? []), ms]);
  const asleep = (): Promise<unknown> => Promise.all(['voter', 'worker'].map((kind) => untilAllSleep(mesh, kind)));

  // Figures that are compared take turns, so that they meet the same machine.
  for (let turn = 0; turn < rounds; turn++) {
    for (const size of [1_000, 100]) {
      await asleep();
      note(`roundOf${size}Ms`, await roundMs(size));
    }
    await asleep();
    note('allocate200Ms', await allocationMs(200));
  }
  const small = { voteOf5Ms: () => timed(vote), roundOf5Ms: () => roundMs(5) };
  for (let turn = 0; turn < votes; turn++) {
    for (const [figure, measure] of Object.entries(small)) {
      await asleep();
      for (let commit = 0; commit < 5; commit++)
        note('commitP50Ms', await timed(() => mesh.coordination.counter('commits').add(1)));
      note(figure, await measure());
    }
  }
  return Object.fromEntries([...samples].map(([figure, times]) => [figure, quantile(times, 0.5)]));
}

/** Returns a function that runs `work` in a workflow, and resolves with its time. The run's start and end do not count. */
function timedInFlow(mesh: Mesh, name: string, work: (flow: MeshFlow, size: number) => Promise<void>) {
  // A replay must not restart the clock.
  let began: number | undefined;
  const workflow = mesh.workflows.define(name, async (flow, size: number) => {
    began ??= performance.now();
    await work(flow, size);
    return performance.now() - began;
  });
  return async (size: number): Promise<number> => {
    began = undefined;
    return (await workflow.start(size)).result({ timeoutMs: 300_000 });
  };
}

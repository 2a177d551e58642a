/** Figures of workflows: what a step costs, and a run of 200 steps whose owner is killed three times. */
import assert from 'node:assert/strict';
import { quantile } from '../harness.ts';
import { Crew, type Worker } from './crew.ts';
import { type Effect, Sink, type StepTimes } from './terms.ts';

const measuredSteps = 500;
const steps = 200;
/** At these effect counts, the process that wrote the last effect is killed before it gets the acknowledgement. */
const killsAfter: readonly number[] = [50, 100, 150];

class DeadlySink extends Sink {
  readonly owners: Worker[] = [];
  readonly killed: string[] = [];
  /** How long each run was stalled. */
  readonly pauses: number[] = [];
  #effects = 0;
  #killedAt: number | undefined;

  override write(effect: Effect): void {
    super.write(effect);
    this.#effects += 1;
    if (this.#killedAt !== undefined) this.pauses.push(performance.now() - this.#killedAt);
    this.#killedAt = undefined;
    if (!killsAfter.includes(this.#effects)) return;
    this.owners.find(({ node }) => node === effect.node)?.process.kill('SIGKILL');
    this.killed.push(effect.node);
    this.#killedAt = performance.now();
  }
}

export async function workflowFigures(): Promise<Record<string, number | null>> {
  const sink = new DeadlySink();
  await using crew = await Crew.gather(sink);
  const { workflows } = crew.mesh;
  const start = async (): Promise<void> => void sink.owners.push(await crew.start('owner.ts'));
  await Promise.all([...killsAfter.map(start), start()]);

  const measured = await workflows.start<StepTimes>('measured', measuredSteps);
  const times = await measured.result();

  const run = await workflows.start('long', steps);
  await run.result();
  const keys = Array.from({ length: steps }, (_, step) => `${run.id}/write.${step}`);
  const history = await run.history();
  const nodesOf = (what: string): string[] => history.filter((event) => event.what === what).map(({ node }) => node);
  assert.deepEqual(nodesOf('lost'), sink.killed);
  assert.equal(nodesOf('done').length, steps);
  return {
    ...times,
    resumeAfterKillMs: quantile(sink.pauses, 0.5),
    stepEffectsMissing: steps - sink.effectsOf(keys),
    stepEffectsReplaced: sink.replaced,
  };
}

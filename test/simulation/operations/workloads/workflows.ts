/** Runs of a few steps: each run that was acknowledged finishes, and a step whose result is stored never runs again. */
import { isQuorateError } from '../../../../src/index.ts';
import { type Record, seconds } from '../record.ts';
import type { Payloads } from './payloads.ts';
import { type Client, patience, type Workload } from './workload.ts';

const steps = ['first', 'second', 'third'];

export function workflows(record: Record, payloads: Payloads): Workload {
  const acknowledgedAt = new Map<string, number>();
  /** The results that the code of a run has received. */
  const finished = new Map<string, { readonly execution: number; readonly token: number; readonly at: number }>();
  let runs = 0;
  let executions = 0;

  const standing = (step: string) => {
    const result = finished.get(step);
    return result === undefined || record.wasAtRisk(result.at, 'rollback') ? undefined : result;
  };

  async function execute({ name, process, rng }: Client, step: string, token: number) {
    const before = standing(step);
    // A former owner may still be at work. Its token is lower, so others can refuse what it writes.
    if (before !== undefined && token >= before.token) {
      const then = `it finished at ${seconds(before.at)} with token ${before.token}`;
      record.violated('steps', `${name} runs ${step} again with token ${token}; ${then}`);
    }
    await process.sleep(rng.below(400));
    return { execution: ++executions, token, payload: payloads.wrap(step) };
  }

  return {
    run(client) {
      const workflow = client.mesh.workflows.define('job', async (flow, input: string) => {
        for (const name of steps) {
          const step = `the ${name} step of ${flow.id}`;
          const { payload, ...result } = await flow.step(name, ({ token }) => execute(client, step, token));
          if (payloads.unwrap(payload) !== step) record.violated('steps', `${step} has the result of another step`);
          const before = standing(step);
          if (before === undefined) finished.set(step, { ...result, at: record.now });
          else if (before.execution !== result.execution) record.violated('steps', `${step} has two results`);
        }
        return payloads.wrap(`${payloads.unwrap(input)} done`);
      });
      client.repeat(600, async () => {
        const id = `run-${++runs}`;
        await workflow.start(payloads.wrap(id), { id, signal: client.signal });
        acknowledgedAt.set(id, record.now);
        return `started ${id}`;
      });
    },
    async verify({ mesh }) {
      for (const [id, at] of acknowledgedAt) {
        if (record.wasAtRisk(at, 'rollback')) continue;
        try {
          const result = payloads.unwrap((await mesh.workflows.get(id).result(patience)) as string);
          if (result !== `${id} done`) record.violated('workflows', `${id} has the result '${result}'`);
        } catch (error) {
          if (!isQuorateError(error, 'NOT_FOUND')) throw error;
          record.violated('workflows', `${id} is lost; its start was acknowledged at ${seconds(at)}`);
        }
      }
    },
    async clear({ mesh }) {
      // A start that was not acknowledged may have taken effect too.
      for (let number = 1; number <= runs; number++) {
        const run = mesh.workflows.get(`run-${number}`);
        try {
          await run.result(patience);
          await run.delete();
        } catch (error) {
          if (!isQuorateError(error, 'NOT_FOUND')) throw error;
        }
      }
    },
  };
}

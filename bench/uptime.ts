/**
 * Uptime through deploys and faults. `npm run bench -- uptime [--only PART] [--json]`
 *
 * - `deploy`: each process stops as the chat template does, and the next follows 8 s after it is ready. Each client
 *   knows all three addresses, and queries its own agent four times a second, whether or not the last query is
 *   answered. The benchmark retries nothing itself.
 * - `year`: twelve users each have an agent, and three of those are always in a model call of 30 s.
 *   15 % of the requests are actions of the other nine. The users' connections are a model of the client, which leaves
 *   a node that has been silent or without a quorum for 5 s. The events and their rates are in
 *   `test/simulation/operations/year/incidents.ts`.
 * - `heap`: four in five runs wait for a slot, because their model hangs, and the others for a signal or a timer. The
 *   heap is measured after a collection, and again after a kill and a restart.
 */
import { parseArgs } from 'node:util';
import { report } from './harness.ts';

/** A part is loaded only when it runs. */
const parts: Record<string, () => Promise<Record<string, number | null>>> = {
  deploy: async () => (await import('./uptime/deploy.ts')).measureDeploy(),
  heap: async () => (await import('./uptime/heap.ts')).measureHeap(),
  year: async () => (await import('./uptime/year.ts')).measureYear(),
};

const { values } = parseArgs({ options: { json: { type: 'boolean', default: false }, only: { type: 'string' } } });
const chosen = Object.entries(parts).filter(([name]) => name === (values.only ?? name));
if (chosen.length === 0) {
  console.error(`--only must be one of: ${Object.keys(parts).join(', ')}.`);
  process.exit(2);
}
const figures = {};
for (const [, measure] of chosen) Object.assign(figures, await measure());
report('uptime', figures, values.json);

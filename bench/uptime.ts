/** Uptime through deploys and faults. `npm run bench -- uptime [--only PART] [--json]` */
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

/**
 * Runs the contract of agents (test/contract/agent) without a test runner, and prints its breaches.
 *
 *   node scripts/contract.ts spread:crash python:sleep [--only TEXT] [--seed 2]
 */
import { parseArgs } from 'node:util';
import { perform } from '../test/contract/agent/perform.ts';
import { type Placement, placements } from '../test/contract/agent/placements.ts';
import { pythonPlacements } from '../test/contract/agent/python.ts';

const all: Record<string, Placement> = { ...placements, ...pythonPlacements };
const usage = `Give PLACEMENT:INTERLUDE, with one of the placements ${Object.keys(all).join(', ')}.`;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { only: { type: 'string' }, seed: { type: 'string', default: '1' } },
});
if (positionals.length === 0) throw new Error(usage);

for (const wanted of positionals) {
  const [name = '', interlude = 'nothing'] = wanted.split(':');
  const placement = all[name];
  if (placement === undefined) throw new Error(usage);
  const breaches = Object.entries(
    await perform({ placement, interlude, only: values.only, seed: Number(values.seed) }),
  );
  console.log(`${wanted}: ${breaches.length} broken`);
  for (const [clause, breach] of breaches) console.log(`- ${clause}: ${breach.replace(/\s+/g, ' ')}`);
  if (breaches.length > 0) process.exitCode = 1;
}

/**
 * `npm run soak -- darkness --rounds 10 [--nodes 3] [--agents 20]`: kills all processes of a mesh at once with SIGKILL,
 * under load, and restarts them. Each agent must resume from its last saved state. Stopped agents must stay stopped.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { DarkMesh } from '../test/process/dark-mesh.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '10' },
    nodes: { type: 'string', default: '3' },
    agents: { type: 'string', default: '20' },
  },
});
const [rounds = 0, nodes = 0, agents = 0] = [values.rounds, values.nodes, values.agents].map(Number);
if (![rounds, nodes, agents].every((count) => Number.isSafeInteger(count) && count > 0)) {
  console.error('--rounds, --nodes and --agents must be positive integers.');
  process.exit(2);
}
await using mesh = new DarkMesh(nodes, agents);
for (let round = 1; round <= rounds; round++) {
  const began = performance.now();
  await mesh.start();
  await mesh.answered(1);
  const upMs = performance.now() - began;
  // Some outages happen while agents are still being placed.
  const workMs = Math.random() < 0.3 ? 0 : Math.random() * 5_000;
  await pause(workMs);
  await mesh.killAll();
  console.log(
    `${round}. all agents answered all nodes after ${(upMs / 1000).toFixed(1)} s; ${mesh.acknowledged} saves so far`,
  );
  if (mesh.problems.length > 0) break;
}
for (const problem of mesh.problems) console.error(problem);
console.log(
  mesh.problems.length === 0 ? `${rounds} full outages, and nothing was lost.` : 'Failed: see the problems above.',
);
process.exitCode = mesh.problems.length === 0 ? 0 : 1;

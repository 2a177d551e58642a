// Exactly one scheduler must run in the mesh. What happens when its node is cut off? This simulation of five nodes in
// virtual time answers within a second: another node takes over, and two never act at once. Use such simulations as tests.
import assert from 'node:assert/strict';
import { isQuorateError, type Mesh, TokenGuard } from 'quorate';
import { type SimulatedMesh, simulateMesh } from 'quorate/testing';

await using mesh = await simulateMesh({ nodes: 5, seed: 7, latency: { minMs: 1, maxMs: 40 } });
/** The resource that the schedulers write to. It refuses a leader that has been replaced. */
const guard = new TokenGuard();
const runs: { readonly node: string; readonly at: number }[] = [];

/** The application's own code: whichever node leads acts once a second. */
async function schedule(node: Mesh, time: Pick<SimulatedMesh, 'advance' | 'now'>): Promise<void> {
  const { name } = node.status();
  while (node.status().state === 'running') {
    try {
      await using leadership = await node.coordination.election('scheduler').campaign({ leaseMs: 3_000 });
      while (leadership.held) {
        guard.check(leadership.token);
        runs.push({ node: name, at: time.now });
        await time.advance(1_000);
      }
    } catch (error) {
      if (!isQuorateError(error)) throw error; // The node lost the leadership or is stopping.
    }
  }
}

for (const node of mesh.nodes) void schedule(node, mesh);
await mesh.advance(10_000);
const first = runs.at(-1)?.node;
const leader = mesh.nodes.find((node) => node.status().name === first) as Mesh;
console.log(`${first} runs the scheduler`);

mesh.partition([leader]);
const cutAt = mesh.now;
await mesh.advance(20_000);
const next = runs.find(({ node, at }) => at > cutAt && node !== first);
assert(next !== undefined);
console.log(`it is cut off; ${next.node} has taken over after ${Math.round((next.at - cutAt) / 1_000)} s`);

mesh.heal();
await mesh.advance(20_000);
const late = runs.filter(({ node, at }) => node === first && at > next.at);
assert.equal(late.length, 0);
console.log('after the split there is still one scheduler');

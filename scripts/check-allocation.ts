/**
 * `npm run check:allocation` runs seeded allocations on a mesh, and compares each total with SciPy's optimum. It needs
 * a Python with SciPy: `python3`, or the one that `PYTHON` names.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { seededRng } from '../src/base/runtime/clock.ts';
import { type AllocationBid, type AllocationGoal, createMesh, defineAgent } from '../src/index.ts';

interface Instance {
  readonly goal: AllocationGoal;
  readonly lots: number;
  readonly units: number;
  readonly bids: readonly AllocationBid[];
}

const shapes = [
  { seeds: 6, lots: 200, units: 1, bidders: 20, hasBudgets: false },
  { seeds: 30, lots: 6, units: 4, bidders: 6, hasBudgets: false },
  { seeds: 34, lots: 14, units: 1, bidders: 4, hasBudgets: true },
  { seeds: 30, lots: 3, units: 4, bidders: 4, hasBudgets: true },
];

/** The capacities are about as large as the supply, so some instances have too little room. */
function draw({ lots, units, bidders, hasBudgets }: (typeof shapes)[number], seed: number): Instance {
  const rng = seededRng(seed);
  const share = Math.ceil((lots * units) / bidders);
  const bids = Array.from({ length: bidders }, () => ({
    prices: Array.from({ length: lots }, () => (rng.below(5) === 0 ? null : (1 + rng.below(1_000)) / 100)),
    capacity: 1 + rng.below(2 * share),
    ...(hasBudgets && { budget: (share * (100 + rng.below(500))) / 100 }),
  }));
  return { goal: seed % 2 === 0 ? 'lowestCost' : 'highestBid', lots, units, bids };
}

const instances = shapes.flatMap((shape) => Array.from({ length: shape.seeds }, () => shape)).map(draw);
const scipy = spawnSync(process.env['PYTHON'] ?? 'python3', [join(import.meta.dirname, 'allocation/optimum.py')], {
  input: JSON.stringify(instances),
  encoding: 'utf8',
});
if (scipy.status !== 0) {
  console.error(`${scipy.stderr || scipy.error}\nRun 'pip install scipy', or set PYTHON to a Python that has it.`);
  process.exit(2);
}
// SciPy's solver may print lines of its own.
const optima: { count: number; total: number }[] = JSON.parse(/^\[.*/m.exec(scipy.stdout)?.[0] ?? '');

await using mesh = await createMesh();
mesh.agents.host(
  defineAgent({
    name: 'bidder',
    answers: { lots: ({ key }, [seed]: [number]) => instances[seed]?.bids[Number(key)] },
    actions: { award: () => true },
  }),
);
const allocate = mesh.workflows.define('allocate', (flow, seed: number) => {
  const { goal, lots, units, bids } = instances[seed] as Instance;
  const bidders = bids.map((_, at) => `bidder/${at}`);
  return flow.allocate('lots', { bidders, lots: Array<number>(lots).fill(seed), units, goal, solveMs: 60_000 });
});

let equal = 0;
for (const [seed, optimum] of optima.entries()) {
  const { awards, total, optimal, reason } = await (await allocate.start(seed)).result();
  const hasCount = instances[seed]?.goal === 'highestBid' || awards.length === optimum.count;
  if (optimal && hasCount && Math.abs(total - optimum.total) < 1e-6) equal += 1;
  else console.error(`Seed ${seed}: ${reason} SciPy awards ${optimum.count} for ${optimum.total}.`);
}
console.log(`${equal} of ${instances.length} allocations equal SciPy's optimum.`);
if (equal < instances.length) process.exitCode = 1;

/** A host of `bench/teams.ts`. It runs beside a build of the package. */
import type * as Quorate from '../../src/index.ts';

process.on('disconnect', () => process.exit());
const { createMesh, defineAgent }: typeof Quorate = await import(new URL('dist/index.js', import.meta.url).href);
const mesh = await createMesh(JSON.parse(process.argv[2] ?? '') as Quorate.MeshOptions);

const reviewer = defineAgent({
  name: 'reviewer',
  idleMs: 1_000,
  eager: true,
  capabilities: ['review'],
  state: { language: 'none' },
  actions: { learn: ({ state }, language: string) => void Object.assign(state, { language }) },
  metadata: ({ language }) => ({ language }),
});
mesh.agents.host(reviewer);

const voter = defineAgent({
  name: 'voter',
  idleMs: 200,
  state: { most: 0 },
  actions: {
    allow({ state }, most: number) {
      state.most = most;
    },
  },
  vote: ({ state }, amount: number) => amount <= state.most,
  answers: { spend: ({ state }, amount: number) => amount <= state.most },
});
mesh.agents.host(voter);

/** Scattered between 1 and 101, and the same in each run. */
const costOf = (worker: number, job: number): number => 1 + (((worker + 3) * (job + 7) * 7_919) % 10_007) / 100;

const worker = defineAgent({
  name: 'worker',
  idleMs: 200,
  state: { earned: 0 },
  answers: {
    jobs: ({ key }, jobs: number[]) => ({ prices: jobs.map((job) => costOf(Number(key), job)), capacity: 10 }),
  },
  actions: {
    award({ state }, { price }: Quorate.Award<number>) {
      state.earned += price;
    },
  },
});
mesh.agents.host(worker);

process.send?.(mesh.id);

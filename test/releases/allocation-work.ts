/** The bidders and the allocation that releases hand to each other. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect } from 'vitest';
import * as today from '../../src/index.ts';
import { type Release, releasedPackage } from './releases.ts';

export const entryOf = async (release: Release): Promise<typeof today> =>
  import(pathToFileURL(join(await releasedPackage(release), 'dist/index.js')).href);

/** A lot lists its bidders, the cheapest first. `picky` declines, and `slow` waits for a signal. */
export const workerOf = ({ defineAgent }: typeof today, options = {}) =>
  defineAgent({
    name: 'worker',
    state: { won: [] as number[] },
    answers: {
      jobs: ({ key }, lots: string[][]) => ({
        prices: lots.map((lot) => (lot.includes(key) ? lot.indexOf(key) : null)),
      }),
    },
    actions: {
      async award({ key, state, flow }, { index }: today.Award) {
        if (key === 'slow') await flow.event('finish');
        return key !== 'picky' && state.won.push(index);
      },
    },
    queries: { won: ({ state }) => [...state.won] },
    ...options,
  });

export const shareAt = (mesh: today.Mesh, awardMs = 600_000) =>
  mesh.workflows.define('share', (flow, lots: string[][]) => {
    const bidders = [...new Set(lots.flat())].map((key) => `worker/${key}`);
    return flow.allocate('jobs', { bidders, lots, goal: 'lowestCost', awardMs });
  });

/** Resolves with the id of the award that waits for its signal. */
export async function untilSlowAsks(mesh: today.Mesh): Promise<string> {
  const open = async () => (await mesh.workflows.list({ agent: 'worker/slow' })).filter((run) => run.waitsFor?.length);
  await expect.poll(open).toHaveLength(1);
  return (await open())[0]!.id;
}

export const finishSlow = async (mesh: today.Mesh) => mesh.workflows.get(await untilSlowAsks(mesh)).signal('finish');

export const wonBy = (mesh: today.Mesh, key: string) => mesh.agents.get(workerOf(today), key).won();
export const winnersOf = async (mesh: today.Mesh, id: string) =>
  (await mesh.workflows.get<today.Allocation>(id).result()).awards.map(({ agent }) => agent.slice('worker/'.length));

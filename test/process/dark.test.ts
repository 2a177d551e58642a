/** All processes of a mesh are killed at once, under load. `npm run soak -- darkness` does it more often. */
import { setTimeout as pause } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { DarkMesh } from './dark-mesh.ts';

it('finds itself again after kill -9 of all nodes, and has all that was acknowledged', async () => {
  await using mesh = new DarkMesh(3, 6);
  for (const waitMs of [0, 300]) {
    await mesh.start();
    await mesh.answered(3);
    await pause(waitMs);
    await mesh.killAll();
  }
  await mesh.start();
  await mesh.answered(1);
  expect(mesh.problems).toEqual([]);
});

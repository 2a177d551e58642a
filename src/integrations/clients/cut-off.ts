import type { Mesh } from '../../index.ts';

/**
 * Returns a function that tells whether the node has lost the quorum of its own home, so that its clients are better
 * off at another node. All clients share one look for `freshMs`.
 */
export function cutOffCheck(mesh: Mesh, freshMs: number): () => boolean {
  let lookedAt = Number.NEGATIVE_INFINITY;
  let isCutOff = false;
  return () => {
    if (performance.now() >= lookedAt + freshMs) {
      lookedAt = performance.now();
      isCutOff = mesh.homes.list().some(({ isOwn, quorum, state }) => isOwn && quorum > 0 && state !== 'up');
    }
    return isCutOff;
  };
}

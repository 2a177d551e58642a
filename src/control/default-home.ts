import type { Mesh } from '../node/mesh.ts';

/** Reports whether the node belongs to a linked site that has only its home's validators. */
export const lacksRoot = ({ mode, links }: Pick<ReturnType<Mesh['status']>, 'mode' | 'links'>): boolean =>
  mode === 'hybrid' && links?.site !== undefined;

/** Returns the home that an operator means by naming none: the root, or the only one that a site has. */
export function defaultHome(mesh: Mesh): string {
  const status = mesh.status();
  return lacksRoot(status) ? status.zone : '';
}

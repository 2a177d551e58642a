/** The dashboard of `quorate up`, which may share its port with other mounts. */
import type { Mesh } from '../../index.ts';
import type { ListenAddress, Mount } from '../web/mounts.ts';
import { newToken } from './access.ts';
import { DashboardHandler, type HandlerSettings } from './handler.ts';

export function dashboardMount(
  at: ListenAddress,
  mesh: Mesh,
  settings: Pick<HandlerSettings, 'changes' | 'started'>,
): Mount {
  const token = newToken();
  return {
    at,
    page: `/#token=${token}`,
    routes: { '/': new DashboardHandler(mesh, { ...settings, token, path: '' }) },
  };
}

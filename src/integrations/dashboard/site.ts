/** The dashboard of `quorate up`, which may share its port with other sites. */
import type { Mesh } from '../../index.ts';
import type { ListenAddress, Site } from '../web/sites.ts';
import { newToken } from './access.ts';
import { DashboardHandler, type HandlerSettings } from './handler.ts';

export function dashboardSite(
  at: ListenAddress,
  mesh: Mesh,
  settings: Pick<HandlerSettings, 'changes' | 'started'>,
): Site {
  const token = newToken();
  return {
    at,
    page: `/#token=${token}`,
    routes: { '/': new DashboardHandler(mesh, { ...settings, token, path: '' }) },
  };
}

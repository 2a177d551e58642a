/** The dashboard of `quorate up` and `runMesh`, which may share its port with other mounts. */
import { createHmac } from 'node:crypto';
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../index.ts';
import { entries } from '../http/options.ts';
import type { ListenAddress, Mount } from '../web/mounts.ts';
import { newToken } from './access.ts';
import { DashboardHandler, type HandlerSettings } from './handler.ts';

const variable = 'QUORATE_DASHBOARD_TOKEN';

/** Returns the token of the environment, or else one that all holders of `networkKey` share, or else a random one. */
export function dashboardToken(networkKey?: string): string {
  const chosen = process.env[variable];
  if (chosen) {
    const [issue] = v.safeParse(entries.token.wrapped, chosen).issues ?? [];
    if (issue === undefined) return chosen;
    throw new QuorateError('INVALID_ARGUMENT', `${variable} ${issue.message}. Make one with: openssl rand -hex 16`);
  }
  if (networkKey === undefined) return newToken();
  // Logs still hold the tokens that were derived with the label 'quorate dashboard'.
  return createHmac('sha256', Buffer.from(networkKey, 'hex')).update('quorate dashboard token').digest('base64url');
}

export function dashboardMount(
  at: ListenAddress,
  mesh: Mesh,
  settings: Pick<HandlerSettings, 'changes' | 'started'>,
  token = dashboardToken(),
): Mount {
  const handler = new DashboardHandler(mesh, { ...settings, token, path: '' });
  mesh.on('stopped', () => handler.close());
  return { at, token, routes: { '/': handler } };
}

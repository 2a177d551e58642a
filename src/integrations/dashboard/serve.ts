/** Puts the dashboard on an application's server, on a port of its own, or behind a `fetch` handler. */
import type { Server } from 'node:http';
import type { Mesh } from '../../index.ts';
import { intercept } from '../web/intercept.ts';
import { type Answer, originOf, serveWeb, type WebServer } from '../web/server.ts';
import { newToken } from './access.ts';
import { DashboardHandler } from './handler.ts';
import {
  type Dashboard,
  type DashboardHandlerOptions,
  type DashboardOptions,
  handlerSettings,
  serverSettings,
} from './options.ts';

/**
 * Serves the dashboard at `/quorate` on your `server`, or else on a free port of loopback. It shows your users' data,
 * so it answers only to its token, which is random unless you set one, or to your own `authorize`. Rejects with
 * `INVALID_ARGUMENT` for invalid options, and with `PORT_IN_USE`.
 *
 * @remarks
 * On your server, the page shares its origin with your own pages. A script that is injected into those could use an
 * operator's access. If that is a risk, give the dashboard a port or a host name of its own.
 *
 * @example
 * const dashboard = await serveDashboard(mesh, { server: app.listen(8080) });
 * await serveControl(mesh, { dashboard: dashboard.url }); // `quorate dashboard` now prints the link
 */
export async function serveDashboard<Custom, Services>(
  given: Mesh<Custom, Services>,
  options: DashboardOptions = {},
): Promise<Dashboard> {
  const mesh = given as unknown as Mesh; // The application's own types are irrelevant here.
  const { server, port = 0, token = newToken(), ...settings } = serverSettings(options);
  const path = server === undefined ? '' : settings.path;
  const handler = new DashboardHandler(mesh, { ...settings, token, path });
  const place = server
    ? await mount(server, path, handler.answer)
    : await serveWeb({ port, routes: { '/': handler } }).catch((error) => {
        handler.close();
        throw error;
      });
  const close = (): Promise<void> => {
    unsubscribe();
    handler.close();
    return place.stop();
  };
  const unsubscribe = mesh.on('stopped', () => void close());
  return {
    get url() {
      return `${settings.origin ?? place.address}${path}/#token=${encodeURIComponent(token)}`;
    },
    close,
    [Symbol.asyncDispose]: close,
  };
}

/**
 * Returns the dashboard as a `fetch` handler, for Hono or Next.js. Give it every request at or below `path`. Throws
 * `INVALID_ARGUMENT` for invalid options, or if it has neither `token` nor `authorize`. The handler never rejects.
 *
 * @example
 * const answer = dashboardHandler(mesh, { authorize: isOperator, origin: 'https://app.example' });
 * app.all('/quorate/*', (context) => answer(context.req.raw));
 */
export function dashboardHandler<Custom, Services>(
  mesh: Mesh<Custom, Services>,
  options: DashboardHandlerOptions,
): (request: Request) => Promise<Response> {
  const handler = new DashboardHandler(mesh as unknown as Mesh, handlerSettings(options));
  mesh.on('stopped', () => handler.close());
  return handler.answer;
}

async function mount(server: Server, path: string, answer: Answer): Promise<Pick<WebServer, 'address' | 'stop'>> {
  const unmount = intercept(server, (asked) => `${asked}/`.startsWith(`${path}/`), answer);
  // A server that was just told to listen on an IP address does so only in the next tick.
  await new Promise((resolve) => process.nextTick(resolve));
  return {
    get address() {
      return originOf(server);
    },
    stop: async () => unmount(),
  };
}

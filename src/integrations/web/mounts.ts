/**
 * Serves the HTTP mounts of a node, each at the address given by its flag. Mounts with the same address share a server.
 * Every server also has the health routes.
 */

import * as v from 'valibot';
import { isProduction } from '../../base/hosting.ts';
import type { Kind } from '../../control/field.ts';
import type { Mesh } from '../../index.ts';
import { healthRoutes } from './health.ts';
import { hasToken } from './requests.ts';
import { type Route, serveWeb, type WebOptions, type WebServer } from './server.ts';

/** Where a server listens. */
export type ListenAddress = Pick<WebOptions, 'host' | 'port'>;

const problem = 'must be a port, or an address of this machine with one: 8080, 0.0.0.0:8080';
/** An address, written as `8080`, `0.0.0.0:8080`, `[::]:8080` or `node-1:8080`. */
export const listenAddress: Kind<ListenAddress> = {
  schema: v.object(
    {
      host: v.optional(v.string()),
      port: v.pipe(v.number(problem), v.integer(problem), v.minValue(0, problem), v.maxValue(65_535, problem)),
    },
    problem,
  ),
  parse(typed) {
    const [, v6, host = v6, port] = /^(?:(?:\[([\da-fA-F:]+)\]|([\w.-]+)):)?(\d+)$/.exec(typed ?? '') ?? [];
    return port === undefined ? typed : { ...(host && { host }), port: Number(port) };
  },
};

/** Like `listenAddress`, but a flag without a value selects a free port on loopback. */
export const anyListenAddress: Kind<ListenAddress> = {
  schema: v.union([
    v.pipe(
      v.literal(true),
      v.transform(() => ({ port: 0 })),
    ),
    listenAddress.schema,
  ]),
  parse: listenAddress.parse,
};

/** The routes that one flag enables. A route that is not public checks its own token. */
export interface Mount extends Pick<WebOptions, 'routes' | 'maxConnections' | 'sockets'> {
  readonly at: ListenAddress;
  /** The token of its dashboard, which also opens all of the health routes and metrics. */
  readonly token?: string;
  /** The path of the HTTP API, and the file or variable that has its token. */
  readonly api?: { readonly path: string; readonly tokenIn: string };
}

export interface MountServer extends WebServer {
  readonly api: Mount['api'] | undefined;
  /** The link to its dashboard, if it serves one. It has the token, so print it with `forOutput`. */
  readonly page: string | undefined;
  /** The path to show the user for monitoring tools. */
  readonly path: '/metrics' | '/readyz';
}

/** Returns a dashboard's link as it may be printed: with its token only if no log can get it. */
export const forOutput = (link: string, isTty: boolean): string =>
  isTty && !isProduction(process.env)
    ? link
    : `${link.replace(/#.*/, '')} ('quorate dashboard' prints the link with its token)`;

/** A series about something whose name has a key in it, such as the breaker of `wallet/ada`, or the map `cart/ada`. */
const keyedSeries =
  /^.*[{,](quorate_(breaker|limit|monitor|variable|name|step|queue)|messaging_destination_name)="[^"]*[/@].*\n/gm;

/** Leaves those series out of the metrics for a request without the token. */
function withoutKeys({ answer }: Route, isTrusted: (request: Request) => boolean): Route {
  return {
    async answer(request) {
      const all = await answer(request);
      return isTrusted(request) ? all : new Response((await all.text()).replace(keyedSeries, ''), all);
    },
  };
}

/** Starts one server for each distinct address. */
export async function serveMounts(
  mesh: Pick<Mesh, 'health'>,
  mounts: readonly Mount[],
  keepAliveMs?: number,
): Promise<readonly MountServer[]> {
  const places = Map.groupBy(mounts, ({ at: { host, port } }) => `${host} ${port === 0 ? crypto.randomUUID() : port}`);
  const servers: MountServer[] = [];
  try {
    for (const together of places.values()) {
      const token = together.find((mount) => mount.token !== undefined)?.token;
      const secret = token ?? process.env['QUORATE_DASHBOARD_TOKEN'];
      const isTrusted = ({ headers }: Request) =>
        secret !== undefined && hasToken(headers.get('authorization'), secret);
      const routes = Object.assign(
        healthRoutes(() => mesh.health(), isTrusted),
        ...together.map((mount) => mount.routes),
      );
      if ('/metrics' in routes) routes['/metrics'] = withoutKeys(routes['/metrics'], isTrusted);
      const [{ at }] = together as [Mount];
      const { api, maxConnections, sockets } = together.find((mount) => mount.api !== undefined) ?? {};
      const server = await serveWeb({ ...at, routes, maxConnections, sockets, keepAliveMs });
      const path = '/metrics' in routes ? '/metrics' : '/readyz';
      servers.push({ ...server, api, path, page: token && `${server.address}/#token=${encodeURIComponent(token)}` });
    }
    return servers;
  } catch (error) {
    for (const server of servers) await server.stop();
    throw error;
  }
}

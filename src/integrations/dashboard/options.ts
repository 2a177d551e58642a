/** The options of `serveDashboard` and `dashboardHandler`. */
import type { Server } from 'node:http';
import * as v from 'valibot';
import { functionOf } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import { anOrigin, aServer, checkOptions, entries } from '../http/options.ts';

export interface DashboardHandlerOptions {
  /** Where the page is on your server. Default: `/quorate`. */
  readonly path?: string | undefined;
  /**
   * A secret of at least 16 characters. The page opens at `PATH/#token=SECRET`. Behind a load balancer, give every
   * process the same one.
   */
  readonly token?: string | undefined;
  /**
   * Your own check, such as of a session cookie. If it returns true, the request needs no token. It runs for each
   * request, and once a minute for an open page. Unless the page is at an IP address or `localhost`, also set `origin`.
   */
  readonly authorize?: ((request: Request) => boolean | Promise<boolean>) | undefined;
  /** Where browsers reach your server, such as `https://app.example`. */
  readonly origin?: string | undefined;
  /** Returns the name of an admitted user, for the operations log. Default: 'the dashboard'. */
  readonly operator?: ((request: Request) => string | Promise<string>) | undefined;
  /**
   * Whether the page may approve, retry, pause and cancel. Any admitted user can then do all that the command line can.
   * Default false.
   */
  readonly changes?: boolean | undefined;
}

export interface DashboardOptions extends DashboardHandlerOptions {
  /**
   * Your server of `node:http` or `node:https`. Requests below `path` then reach neither its routes nor its middleware.
   * Without it, the dashboard listens on loopback, and takes no `path` or `origin`.
   */
  readonly server?: Server | undefined;
  /** The port on loopback, if there is no `server`. Default: a free one. */
  readonly port?: number | undefined;
}

export interface Dashboard extends AsyncDisposable {
  /**
   * The link to open, with the token. Keep it out of logs that others read. Without `origin`, it is only a path while
   * your server does not listen on a port.
   */
  readonly url: string;
  /**
   * Ends the streams of open pages. It also happens when the mesh stops. Your server stays open. Call this before you
   * close the server, which would wait for those streams.
   */
  close(): Promise<void>;
}

const aPath = 'must be a path such as /admin/mesh, without a slash at its end';
const aPort = 'must be a port, from 0 to 65535';
const ofHandler = {
  path: v.optional(v.pipe(v.string(aPath), v.regex(/^(\/\w[\w.~-]*)+$/, aPath)), '/quorate'),
  token: v.optional(entries.token.wrapped),
  operator: v.optional(functionOf<NonNullable<DashboardOptions['operator']>>()),
  authorize: v.optional(functionOf<NonNullable<DashboardOptions['authorize']>>()),
  origin: v.optional(anOrigin('must be an origin such as https://app.example, without a path')),
  changes: v.optional(v.boolean('must be true or false'), false),
} satisfies Record<keyof DashboardHandlerOptions, unknown>;
const ofServer = {
  ...ofHandler,
  server: v.optional(aServer),
  port: v.optional(v.pipe(v.number(aPort), v.integer(aPort), v.minValue(0, aPort), v.maxValue(65_535, aPort))),
} satisfies Record<keyof DashboardOptions, unknown>;

type Checked<Options> = Options & { readonly path: string; readonly changes: boolean };

export function handlerSettings(options: DashboardHandlerOptions): Checked<DashboardHandlerOptions> {
  const settings = checkOptions('dashboardHandler', ofHandler, options);
  if (settings.token === undefined && settings.authorize === undefined) {
    const message = "dashboardHandler would let nobody in. Give it a 'token', or your own check as 'authorize'.";
    throw new QuorateError('INVALID_ARGUMENT', message);
  }
  return settings;
}

export function serverSettings(options: DashboardOptions): Checked<DashboardOptions> {
  const settings = checkOptions('serveDashboard', ofServer, options);
  const { server, port, path, origin } = options;
  if (server === undefined ? (path ?? origin) !== undefined : port !== undefined) {
    const message = "serveDashboard takes either a 'server', with its 'path' and 'origin', or a 'port' of its own.";
    throw new QuorateError('INVALID_ARGUMENT', message);
  }
  return settings;
}

/** The options of `runMesh`. */
import type { Server } from 'node:http';
import type { Value } from '../../base/value.ts';
import type { Mesh, MeshOptions } from '../../index.ts';
import type { GatewayOptions } from '../clients/options.ts';

/** The options of `createMesh`, and those of the process around the node. */
export interface RunMeshOptions<Custom = Record<string, Value>, Services = Record<string, unknown>>
  extends MeshOptions<Custom, Services> {
  /**
   * Where `/livez`, `/readyz`, `/metrics` and the dashboard are served: a port on loopback, or an address such as
   * `0.0.0.0:9464`. Only the dashboard asks for a token, so keep this port private. With the option `telemetry`, the
   * metrics go there instead. Default: `QUORATE_MONITORING`, or else a free port on loopback.
   */
  readonly monitoring?: string | number | undefined;
  /**
   * Pass `false` for no dashboard, or `{ changes: true }` to let it approve, retry, pause and cancel. Its token is
   * `QUORATE_DASHBOARD_TOKEN`. Without that, nodes with the same `networkKey` share a token. `quorate dashboard`
   * prints the link.
   */
  readonly dashboard?: false | { readonly changes?: boolean | undefined } | undefined;
  /**
   * The options of `serveClients` on your server, or `false` to serve no clients, not even Python on this machine.
   * `keepAliveMs` is 75,000 here.
   */
  readonly clients?: false | Omit<GatewayOptions, 'server'> | undefined;
  /**
   * How long a stop waits for open requests and for `waitUntil`, before the node leaves the mesh. Default 15,000, or a
   * quarter of `stopWithinMs` if that is less.
   */
  readonly graceMs?: number | undefined;
  /** Stops the node when it aborts, as SIGTERM does. */
  readonly signal?: AbortSignal;
  /** Is called once your application has started. Default: print the addresses. */
  readonly onStarted?: ((addresses: ServedAddresses) => void) | undefined;
}

/** Where a browser on this machine reaches what `runMesh` serves. */
export interface ServedAddresses {
  /** The origin of your server, if it listens on a port. */
  readonly server: string | undefined;
  /** The origin of the health routes and the metrics. */
  readonly monitoring: string;
  /** The link to the dashboard. It has the token, so keep it out of logs. */
  readonly dashboard: string | undefined;
}

/** Lets your application take part in a clean stop. */
export interface Shutdown {
  /** Aborts when the stop begins. The mesh still works then. */
  readonly signal: AbortSignal;
  /** Makes the stop wait for this work, for up to `graceMs`. If it rejects, the node stops and `runMesh` rejects. */
  waitUntil(work: PromiseLike<unknown>): void;
}

/** Hosts your agents, workflows and workers. If you have an HTTP server, tell it to listen and return it. */
export type StartApplication<Custom = Record<string, Value>, Services = Record<string, unknown>> = (
  mesh: Mesh<Custom, Services>,
  shutdown: Shutdown,
) => Server | void | Promise<Server | undefined> | Promise<void>;

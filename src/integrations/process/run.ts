/** `runMesh`: all that a process needs around its node in production. */
import type { Server } from 'node:http';
import { Server as NetServer } from 'node:net';
import { QuorateError } from '../../base/errors.ts';
import { type Finding, type NodeHealth, unready } from '../../base/reporting/finding.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import type { Value } from '../../base/value.ts';
import { given } from '../../control/operation.ts';
import { serveControl } from '../../control/server.ts';
import { readNetworkKey } from '../../control/shell/network-key.ts';
import type { Mesh, MeshOptions } from '../../index.ts';
import { serveControlAndClients } from '../clients/control.ts';
import { dashboardMount, dashboardToken } from '../dashboard/mount.ts';
import { stopping, withReason } from '../web/health.ts';
import { metricsHandler } from '../web/metrics.ts';
import { forOutput, type Mount, type MountServer, serveMounts } from '../web/mounts.ts';
import { originOf } from '../web/server.ts';
import { serveApplication } from './application-server.ts';
import { Lifetime } from './lifetime.ts';
import type { RunMeshOptions, ServedAddresses, StartApplication } from './options.ts';
import { type ProcessSettings, splitOptions } from './settings.ts';
import { isAbandoned } from './taking-back.ts';

const signals = ['SIGINT', 'SIGTERM'] as const;

const starting = unready(
  'starting',
  'the application is still starting',
  'Wait. If this persists, check that the function that you gave to runMesh returns, and that its server listens.',
);

/**
 * Runs a node and your application until SIGTERM or Ctrl-C, and then stops both cleanly. It takes the options of
 * `createMesh`, but `mode` is `'cluster'` by default. One private port serves `/livez`, `/readyz`, `/metrics` and the dashboard, and the `quorate` command
 * and Python programs of this machine can reach the node. The node is not ready until `start` has returned.
 *
 * If `start` returns an HTTP server, that one also answers `/livez` and `/readyz`, and serves `quorate/client`.
 *
 * Resolves when everything has stopped. Rejects if the node or the application cannot start, or if the node has to stop
 * by itself. Let that end the process, so that your process manager restarts it.
 *
 * @remarks
 * A stop turns readiness off, closes your server and sends its clients to other nodes. It waits for open requests and
 * for `waitUntil`, and then calls `mesh.stop()`. Allow 90 seconds between SIGTERM and SIGKILL, or set `stopWithinMs`,
 * which here covers both steps.
 *
 * With `archive.takeOver`, the process that has replaced this one may end, as a release does that cannot start. `runMesh`
 * then stops your application, takes the mesh back, and calls `start` again with the new node.
 *
 * @example
 * await runMesh({ mesh: 'my-app', release: 'v42' }, (mesh) => {
 *   mesh.agents.host(judge);
 *   return app.listen(3000);
 * });
 */
export async function runMesh<Custom = Record<string, Value>, Services = Record<string, unknown>>(
  options: RunMeshOptions<Custom, Services>,
  start: StartApplication<Custom, Services>,
): Promise<void> {
  if (typeof start !== 'function') {
    const message = 'runMesh takes its options, and then the function that starts your application.';
    throw new QuorateError('INVALID_ARGUMENT', message);
  }
  // The application's own types are irrelevant here.
  const { own, ofMesh } = splitOptions(options as RunMeshOptions);
  using asked = new StopRequest(own.signal);
  do {
    const lifetime = new Lifetime(asked.signal);
    await run(own, ofMesh, start as unknown as StartApplication, lifetime).catch(lifetime.fail);
    try {
      return lifetime.end();
    } catch (error) {
      if (!isAbandoned(error)) throw error;
    }
  } while (!asked.signal.aborted);
}

/** Aborts on SIGTERM, on Ctrl-C or with the given signal. Disposing of it gives the signals back to the process. */
class StopRequest extends AbortController {
  readonly #given: AbortSignal | undefined;
  readonly #stop = (): void => this.abort();

  constructor(given: AbortSignal | undefined) {
    super();
    this.#given = given;
    // A second signal changes nothing, because npm passes on a Ctrl-C that the process has had from the terminal.
    for (const name of signals) process.on(name, this.#stop);
    given?.addEventListener('abort', this.#stop);
    if (given?.aborted) this.abort();
  }

  [Symbol.dispose](): void {
    for (const name of signals) process.off(name, this.#stop);
    this.#given?.removeEventListener('abort', this.#stop);
  }
}

async function run(
  own: ProcessSettings,
  ofMesh: MeshOptions,
  start: StartApplication,
  lifetime: Lifetime,
): Promise<void> {
  const { signal, waitUntil } = lifetime;
  const { mesh, mount } = await startNode(own, ofMesh, signal);
  mesh.on('stopped', ({ error }) => (error === undefined ? lifetime.stop() : lifetime.abandon(error)));
  mesh.on('replaced', () => lifetime.outliveNode());
  let reason: Finding | undefined = starting;
  const health = (): NodeHealth => withReason(mesh.health(), signal.aborted ? stopping : reason);
  let monitoring: MountServer | undefined;
  let server: Server | undefined;

  async function startAll(): Promise<void> {
    const returned = await start(mesh, { signal, waitUntil });
    if (returned instanceof NetServer) {
      server = returned;
      await serveApplication(server, { mesh, health, lifetime, clients: own.clients });
    } else if (own.clients) {
      const message = "runMesh has the option 'clients', but no server for them. Return yours from the function.";
      throw new QuorateError('INVALID_ARGUMENT', message);
    }
  }

  try {
    [monitoring] = (await serveMounts({ health }, [mount])) as [MountServer];
    await (own.clients === false ? serveControl : serveControlAndClients)(
      mesh,
      given({ bootstrap: ofMesh.bootstrap, dashboard: monitoring.page }),
    );
    signal.throwIfAborted();
    await untilAborted(startAll(), signal);
    reason = undefined;
    const addresses = { server: (server && originOf(server)) || undefined, monitoring: monitoring.address };
    (own.onStarted ?? print)({ ...addresses, dashboard: monitoring.page });
    await untilAborted(new Promise(() => undefined), signal);
  } catch (error) {
    lifetime.fail(error);
  }

  const unfinished = await lifetime.finishWork(own.graceMs);
  if (unfinished > 0) {
    const text = `The node stops although ${unfinished} requests or promises of waitUntil are still open.`;
    process.emitWarning(`${text} To wait longer, raise 'graceMs'.`, { type: 'QuorateWarning' });
  }
  server?.closeAllConnections();
  // The monitoring port closes last, so that health checks can see that the node is stopping.
  await mesh.stop().finally(() => monitoring?.stop());
}

/** Returns the node, and what its monitoring port serves. */
async function startNode(
  { monitoring: at, dashboard }: ProcessSettings,
  options: MeshOptions,
  signal: AbortSignal,
): Promise<{ mesh: Mesh; mount: Mount }> {
  const token = dashboard ? dashboardToken((options.networkKey ?? readNetworkKey(undefined)) || undefined) : undefined;
  const metrics = options.telemetry === undefined ? metricsHandler() : undefined;
  const { createMesh } = await import('../../index.ts');
  const mesh = await createMesh({ ...options, ...(metrics && { telemetry: metrics.telemetry }), signal });
  const started = given({ bootstrap: options.bootstrap });
  const page = dashboard ? dashboardMount(at, mesh, { changes: dashboard.changes, started }, token) : undefined;
  const routes = { ...page?.routes, ...(metrics && { '/metrics': { answer: metrics } }) };
  return { mesh, mount: { ...page, at, routes } };
}

function print({ server, monitoring, dashboard }: ServedAddresses): void {
  const lines = [
    dashboard === undefined
      ? `Health: ${monitoring}/readyz`
      : `Dashboard: ${forOutput(dashboard, process.stdout.isTTY)}`,
    server === undefined ? `Process ${process.pid} has started.` : `Open ${server}/ (process ${process.pid})`,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
}

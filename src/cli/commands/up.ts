/** `quorate up`: one node in the foreground, until Ctrl-C. */

import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { ignoring } from '../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { type NodeHealth, unready } from '../../base/reporting/finding.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { collectGarbageSooner } from '../../base/runtimes.ts';
import { given } from '../../control/operation.ts';
import type { ControlServer } from '../../control/server.ts';
import type { Shell } from '../../control/shell/terminal.ts';
import type { CallContext, Logger, Mesh, MeshOptions } from '../../index.ts';
import type { Own, ToolServer } from '../../integrations/mcp/serve.ts';
import { isAbandoned } from '../../integrations/process/taking-back.ts';
import { withReason } from '../../integrations/web/health.ts';
import type { MetricsHandler } from '../../integrations/web/metrics.ts';
import { type Mount, type MountServer, serveMounts } from '../../integrations/web/mounts.ts';
import { type CommandContext, command } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { checkOneReader, isStandardInput, readText } from '../input.ts';
import { type Loaded, loadAll } from '../load.ts';
import { commandStopMs, input, meshOptions, type Options, withMesh, withProject } from './up-options.ts';
import { announce, followEvents, loggerOf, reporter, reportMoves } from './up-output.ts';

/** If startup takes longer than this, the command prints what it is waiting for. */
const slowStartMs = 1_000;

const hint = "to choose a port, type '--listen 4700'";

/** Makes a rolling update wait until this node has registered its agents. */
const loading = unready(
  'starting',
  'a module of --load is still registering its agents',
  'Wait. If this persists, check that the default export of the module returns.',
);

export const up = command({
  name: 'up',
  help: `
--health and --metrics listen on loopback unless you name a host. Both serve
/livez and /readyz, and /readyz?verbose names the checks that fail. A node is
not ready until the modules of --load have finished. Address these ports by IP
address, 'localhost' or the host in the flag. Clients other than browsers and
Node's fetch can also use a private network name.

A command after --, such as a Python server, starts after the node and stops
before it. The node is ready only while the command is connected to it, and
exits when the command does.

'quorate dashboard' prints the dashboard's link. Set QUORATE_DASHBOARD_TOKEN to
give all dashboards the same token.

If you pipe the output into a program that exits, the node leaves the mesh and
exits with 1.

Nodes on one machine find each other by themselves. Try it in three terminals:
  quorate up --echo
  quorate up
  quorate call echo hello`,
  summary: 'run a node until Ctrl-C',
  hint,
  input,
  usage: '[options] [-- command args…]',
  isOffline: true,
  arrange(typed, line) {
    const command = line.includes('--') ? line.slice(line.indexOf('--') + 1) : [];
    const { program, ...flags } = typed;
    if (isDeepStrictEqual(program ?? [], command)) return command.length > 0 ? typed : flags;
    throw new QuorateError('INVALID_ARGUMENT', `'quorate up' takes only flags, and a command after --: ${hint}.`);
  },
  check({ program, mcp, control, untilIdle, http, httpTokenFile, httpAdmin, httpOrigins, httpHeartbeat, ...rest }) {
    if (rest.announceLinks !== undefined && rest.acceptLinks === undefined) {
      throw new QuorateError('INVALID_ARGUMENT', '--announce-links needs a port: add --accept-links 0.0.0.0:4710.');
    }
    if (rest.networkKey === false && rest.networkKeyFile !== undefined) {
      throw new QuorateError('INVALID_ARGUMENT', '--no-network-key contradicts --network-key-file: leave one out.');
    }
    if (rest.partner && rest.hybrid) {
      throw new QuorateError('INVALID_ARGUMENT', '--partner and --hybrid are different modes: leave one out.');
    }
    if (http === undefined && (httpTokenFile ?? httpAdmin ?? httpOrigins ?? httpHeartbeat) !== undefined) {
      throw new QuorateError('INVALID_ARGUMENT', 'The flags of the HTTP API need its address: add --http 8080.');
    }
    if (rest.httpKeepAlive !== undefined && (http ?? rest.dashboard ?? rest.metrics ?? rest.health) === undefined) {
      throw new QuorateError('INVALID_ARGUMENT', '--http-keep-alive needs a server: add --http 8080.');
    }
    if (untilIdle !== undefined && (control === false || (http ?? mcp) !== undefined)) {
      const message =
        '--until-idle sees only the clients of the control socket: start without --no-control, --http and --mcp.';
      throw new QuorateError('INVALID_ARGUMENT', message);
    }
    if (program !== undefined && (control === false || untilIdle !== undefined)) {
      const message =
        'A command keeps the node running, and needs its control socket: leave out --no-control and --until-idle.';
      throw new QuorateError('INVALID_ARGUMENT', message);
    }
    if (mcp !== undefined && control === false) {
      throw new QuorateError('INVALID_ARGUMENT', '--mcp needs the control socket: start without --no-control.');
    }
  },
  run,
});

/** Reads the key or the token from standard input, if its file is `-`. */
async function pipedSecret({ networkKeyFile, httpTokenFile }: Options, shell: Shell): Promise<string> {
  const files = [networkKeyFile, httpTokenFile];
  checkOneReader(files);
  return files.some(isStandardInput) ? readText('-', shell) : '';
}

async function run(typed: Options, context: CommandContext): Promise<number> {
  const options = withMesh(withProject(typed));
  if (options.mcp !== undefined) {
    const { demandPackage } = await import('../optional-packages.ts');
    demandPackage('@modelcontextprotocol/server', '--mcp');
  }
  const modules = await loadAll(options.load);
  const piped = await pipedSecret(options, context);
  for (;;) {
    const code = await runNode(options, modules, piped, context).catch(ignoring(isAbandoned));
    if (code !== undefined) return code;
  }
}

async function runNode(
  options: Options,
  modules: readonly Loaded[],
  piped: string,
  { terminal, json, ...context }: CommandContext,
): Promise<number> {
  const done = new AbortController();
  const interrupted = AbortSignal.any([context.interrupted, done.signal]);
  const report = reporter(terminal, json);
  const logger = loggerOf(report, options.log !== undefined);
  const settings = meshOptions(options, logger, piped);
  const measured = options.metrics && (await import('../../integrations/web/metrics.ts')).metricsHandler();
  const machines = modules.flatMap((module) => module.machines ?? []);
  const coordination = { ...settings.coordination, machines };
  const { bootstrap = [] } = settings;
  const quiet = setTimeout(() => {
    if (bootstrap.length > 0)
      report('joining', { bootstrap }, () => `waiting for an answer from ${bootstrap.join(' or ')}`);
  }, slowStartMs);
  const { telemetry } = measured ?? {};
  const starting = started({ ...settings, coordination, ...given({ telemetry }), signal: interrupted });
  const mesh = await starting.finally(() => clearTimeout(quiet));
  if (mesh === undefined) {
    report('stopped', {}, () => 'stopped before the node had started');
    return exitCodes.ok;
  }
  const ended = new Promise<unknown>((resolve) => mesh.on('stopped', ({ error }) => resolve(error)));
  let web: readonly MountServer[] = [];
  let isLoaded = modules.length === 0;
  const application = options.program && new (await import('./up-application.ts')).Application(options.program);
  const health = (): NodeHealth => withReason(mesh.health(), isLoaded ? application?.whyUnready() : loading);
  try {
    web = await serveMounts({ health }, await mountsOf(options, mesh, measured, logger, piped), options.httpKeepAlive);
    const { serveControlAndClients } = await import('../../integrations/clients/control.ts');
    const control =
      options.control === false
        ? undefined
        : await serveControlAndClients(
            mesh,
            given({ bootstrap: settings.bootstrap, dashboard: web.find(({ page }) => page)?.page }),
          );
    let tools: ToolServer | undefined;
    try {
      // The tools need the control socket, so they start after it.
      if (options.mcp !== undefined) tools = await serveTools(options.mcp, mesh, control);
      await untilAborted(registerAgents(mesh, options, modules), interrupted);
      isLoaded = true;
      collectGarbageSooner(); // After the loading, because V8 rejects code that was cached under other flags.
      announce(mesh, options, { control: control?.path, web }, { terminal, json });
      if (control && options.untilIdle !== undefined) abortWhenIdle(done, control, options.untilIdle);
      if (control) application?.start(mesh.status().mesh, control, () => done.abort());
      await followEvents(mesh, report, interrupted, options);
      // A node that was replaced has stopped its parts, but stays alive.
      const failure = await untilAborted(ended, interrupted);
      if (isAbandoned(failure)) throw failure;
      throw new QuorateError(
        'STOPPED',
        `The node ${mesh.membership.nameOf(mesh.id)} stopped by itself; its log says why.`,
      );
    } catch (error) {
      if (!interrupted.aborted || error !== interrupted.reason) throw error;
    } finally {
      await application?.stop(commandStopMs(options)); // First, because it needs the node to finish its work.
      await tools?.stop();
      await control?.stop();
    }
  } finally {
    reportMoves(mesh, report);
    // The HTTP servers stop last, so that health checks can see that the node is stopping.
    await mesh.stop().finally(() => Promise.all(web.map((server) => server.stop())));
  }
  report('stopped', { node: mesh.id }, () => 'stopped, and notified the other nodes');
  // The node stopped because of an error, not Ctrl-C, so the exit code must report a failure.
  if (isQuorateError(interrupted.reason)) throw interrupted.reason;
  return application?.exitCode() ?? exitCodes.ok;
}

function abortWhenIdle(idle: AbortController, control: ControlServer, limitMs: number): void {
  const leftMs = limitMs - control.idleMs;
  if (leftMs <= 0) idle.abort();
  // A timer overflows after 24 days.
  else setTimeout(abortWhenIdle, Math.min(leftMs, 3_600_000), idle, control, limitMs).unref();
}

/** Returns the mounts to serve over HTTP, each with its address. */
async function mountsOf(
  options: Options,
  mesh: Mesh,
  measured: MetricsHandler | undefined,
  logger: Logger,
  piped: string,
): Promise<Mount[]> {
  const { health, metrics, dashboard, dashboardChanges = false, bootstrap } = options;
  const mounts: Mount[] = [];
  if (health !== undefined) mounts.push({ at: health, routes: {} });
  if (metrics && measured) mounts.push({ at: metrics, routes: { '/metrics': { answer: measured } } });
  if (dashboard !== undefined) {
    const { dashboardMount } = await import('../../integrations/dashboard/mount.ts');
    mounts.push(dashboardMount(dashboard, mesh, { started: given({ bootstrap }), changes: dashboardChanges }));
  }
  if (options.http !== undefined) {
    const { apiMount } = await import('../../integrations/clients/mount.ts');
    const { httpTokenFile: tokenFile, httpAdmin: admin, httpOrigins: origins } = options;
    const onError = ({ message }: Error): void => logger.warn(message, { part: 'http' });
    mounts.push(
      apiMount(options.http, mesh, {
        tokenFile,
        ...(isStandardInput(tokenFile) && { piped }),
        admin,
        origins,
        heartbeatMs: options.httpHeartbeat,
        onError,
      }),
    );
  }
  return mounts;
}

/** Serves the tools for coding agents. Imports them lazily, because most nodes do not need them. */
async function serveTools(port: number, mesh: Mesh, control: Own['control']): Promise<ToolServer> {
  const server = await import('../../integrations/mcp/serve.ts');
  const { dataDir } = mesh.status();
  return server.serveTools(port, { node: mesh.id }, { control, file: dataDir && join(dataDir, 'sessions.json') });
}

/** Starts the node. Returns undefined if it was interrupted during startup. */
async function started(options: MeshOptions & { readonly signal: AbortSignal }): Promise<Mesh | undefined> {
  const { createMesh } = await import('../../index.ts');
  const isInterruption = (error: unknown): boolean => options.signal.aborted && error === options.signal.reason;
  return createMesh(options).catch(ignoring(isInterruption));
}

async function registerAgents(mesh: Mesh, options: Options, modules: readonly Loaded[]): Promise<void> {
  if (options.echo !== undefined && options.echo !== false) {
    const id = options.echo === true ? 'echo' : options.echo;
    const echo = (message: unknown, _context: CallContext): unknown => message;
    try {
      await mesh.registry.register(id, echo, { capabilities: ['echo'], description: 'Sends back what it is sent' });
    } catch (error) {
      if (!isQuorateError(error, 'ALREADY_REGISTERED')) throw error;
      const message = `Another node has an agent '${id}' already. Start this one without --echo, or with --echo ${id}-2.`;
      throw new QuorateError(error.code, message, error.data, { cause: error });
    }
  }
  for (const { default: register } of modules) await register?.(mesh);
}

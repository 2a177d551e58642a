/** `quorate up`: one node in the foreground, until Ctrl-C. */

import { join } from 'node:path';
import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { type NodeHealth, unready } from '../../base/reporting/finding.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import {
  flag,
  flagOrText,
  type Kind,
  names,
  oneOf,
  option,
  size,
  text,
  wholeFrom,
  words,
} from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import { given, type Input } from '../../control/operation.ts';
import { describeEvent, type WatchEvent } from '../../control/operations/watch.ts';
import { invocation, isLoopback, joinLine } from '../../control/shell/join-line.ts';
import { networkKeyIn, networkKeyVariable, readNetworkKey } from '../../control/shell/network-key.ts';
import { readable } from '../../control/shell/readable.ts';
import type { Shell, Terminal } from '../../control/shell/terminal.ts';
import { paint, plural } from '../../control/text.ts';
import type { CallContext, Logger, Mesh, MeshOptions } from '../../index.ts';
import type { Own, ToolServer } from '../../integrations/mcp/serve.ts';
import type { Measured } from '../../integrations/web/metrics.ts';
import { anyPlace, place, type Site, type SiteServer, serveSites } from '../../integrations/web/sites.ts';
import { addresses } from '../addresses.ts';
import { type CommandContext, command } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { checkOneReader, isStandardInput, readText } from '../input.ts';
import { type Loaded, load } from '../load.ts';

/** Log levels, written as `info` or `membership=debug,rest=warn`. `createMesh` validates them. */
const levels: Kind<NonNullable<MeshOptions['logLevel']>> = {
  schema: v.any(),
  parse: (typed = '') =>
    typed.includes('=') ? Object.fromEntries(typed.split(',').map((one) => one.split('='))) : typed,
};

const input = {
  mesh: option('--mesh <name>', 'the mesh to join; meshes with different names never merge (default: default)', text),
  name: option('--name <name>', 'the display name of this node (default: the host name and a number)', text),
  zone: option('--zone <zone>', 'where this node is, e.g. eu-west-1a', text),
  hybrid: option('--hybrid', 'keep this zone working and deciding when it is cut off from the others', flag),
  replicate: option('--replicate <part>', "'zone': keep only the data of this zone", oneOf('all', 'zone')),
  dataDir: option(
    '--data-dir <dir>',
    'store the identity and data here (default: a directory per user and mesh)',
    text,
  ),
  ephemeral: option('--ephemeral', 'store nothing, and do not look for other nodes on this machine', flag),
  listen: option('--listen <address...>', 'multiaddr, host:port or port (default: a free port on loopback)', addresses),
  announce: option('--announce <address...>', 'advertise these addresses instead of the listen addresses', addresses),
  relay: option('--no-relay', 'do not relay for members that cannot be dialled', flag),
  bootstrap: option('--bootstrap <address...>', 'addresses of members to join through; one is enough', addresses),
  networkKeyFile: option(
    '--network-key-file <file>',
    `pre-shared key, from 'quorate keygen --network' (or in ${networkKeyVariable})`,
    text,
  ),
  allow: option('--allow <ids>', 'only these node ids may be members: id,id,…', names),
  validators: option(
    '--validators <ids>',
    "found the validator group with these nodes: id,id,… ('self': this node)",
    names,
  ),
  f: option(
    '--f <n>',
    'how many validators may be malicious (default: the most that the group can tolerate; 0 tolerates only crashes)',
    wholeFrom(0),
  ),
  group: option('--group <id>', "accept only this group of validators ('quorate validators' shows its id)", text),
  found: option(
    '--found <when>',
    "found the mesh when a 'majority' of --bootstrap agrees (default), or 'now': for one start only",
    oneOf('majority', 'now'),
  ),
  trustChanges: option(
    '--trust-changes',
    'vote for every change of the validators that another validator votes for',
    flag,
  ),
  durable: option(
    '--no-durable',
    'keep the validator log in memory only; such a validator must never be restarted',
    flag,
  ),
  quotaBytes: option(
    '--quota <size>',
    'how much the mesh may store, e.g. 50GB (default: a third of the free disk)',
    size,
  ),
  echo: option('--echo [id]', 'register an agent that echoes its messages (default id: echo)', flagOrText),
  load: option(
    '--load <module...>',
    "import this module and call its default export with the mesh; it may also export state machines as 'machines'",
    words,
  ),
  mcp: option('--mcp <port>', "also serve coding agents, as 'quorate mcp --http' does", wholeFrom(0)),
  log: option('--log <levels>', 'warn, info, debug; or membership=debug,rest=warn', levels),
  metrics: option('--metrics <address>', 'serve /metrics for Prometheus there, e.g. at 9464', place),
  health: option('--health <address>', 'serve /livez and /readyz over HTTP there: 8080, or 0.0.0.0:8080', place),
  dashboard: option(
    '--dashboard [address]',
    'serve a status page at this address (default: a free port on loopback)',
    anyPlace,
  ),
  dashboardChanges: option(
    '--dashboard-changes',
    'allow changes from that page, such as approving, retrying and cancelling',
    flag,
  ),
  http: option('--http <address>', 'serve the API for other languages there: 8080, or 0.0.0.0:8080', place),
  httpTokenFile: option(
    '--http-token-file <file>',
    'its token (default: QUORATE_HTTP_TOKEN, else one that is kept in the data directory)',
    text,
  ),
  httpAdmin: option('--http-admin', 'let its clients also administer the mesh', flag),
  httpOrigins: option('--http-origins <origins>', 'let pages of these origins use it: https://app.example,…', names),
  control: option('--no-control', 'do not open a control socket; other commands then cannot reach this node', flag),
};
type Options = Input<typeof input>;

/** If startup takes longer than this, the command prints what it is waiting for. */
const slowStartMs = 1_000;

export const up = command({
  name: 'up',
  summary: 'run a node until Ctrl-C; others join it',
  hint: "to choose a port, type '--listen 4700'",
  input,
  isOffline: true,
  check({ mcp, control, http, httpTokenFile, httpAdmin, httpOrigins }) {
    if (http === undefined && (httpTokenFile ?? httpAdmin ?? httpOrigins) !== undefined) {
      throw new QuorateError('INVALID_ARGUMENT', 'The flags of the HTTP API need its address: add --http 8080.');
    }
    if (mcp !== undefined && control === false) {
      throw new QuorateError('INVALID_ARGUMENT', '--mcp needs the control socket: start without --no-control.');
    }
  },
  run,
});

/** Prints an event, as JSON or as text. `describe` receives the facts with control characters escaped. */
type Report = <Facts extends object>(event: string, facts: Facts, describe: (facts: Facts) => string) => void;

function reporter(terminal: Terminal, json: boolean): Report {
  return (event, facts, describe) => {
    const at = new Date();
    if (json) terminal.out(`${toJson({ at: at.toISOString(), event, ...facts })}\n`);
    else terminal.out(`${paint.dim(at.toLocaleTimeString())} ${describe(readable(facts))}\n`);
  };
}

/** Converts the flags to mesh options. Does not validate them, because `createMesh` does. */
function meshOptions(options: Options, logger: Logger, piped: string): MeshOptions {
  const { mesh, name, zone, replicate, dataDir, listen, announce: announced, relay, bootstrap, allow } = options;
  const { validators, f, group, found, durable, trustChanges } = options;
  const coordination = {
    validators,
    f,
    group,
    found,
    quotaBytes: options.quotaBytes,
    durable: durable === false || (options.ephemeral && dataDir === undefined) ? false : undefined,
    changes: trustChanges ? 'trust' : undefined,
  };
  const chosen = { mesh, name, zone, replicate, dataDir, listen, announce: announced, relay, bootstrap, allow };
  const discover = options.ephemeral ? false : undefined;
  const { networkKeyFile: keyFile } = options;
  const networkKey = isStandardInput(keyFile) ? networkKeyIn(piped, 'standard input') : readNetworkKey(keyFile);
  return {
    mode: options.hybrid ? 'hybrid' : 'cluster',
    logger,
    logLevel: options.log ?? 'warn',
    ...given({ ...chosen, discover, networkKey, coordination: given(coordination) }),
  } as MeshOptions;
}

/** Reads the key or the token from standard input, if its file is `-`. */
async function pipedSecret({ networkKeyFile, httpTokenFile }: Options, shell: Shell): Promise<string> {
  const files = [networkKeyFile, httpTokenFile];
  checkOneReader(files);
  return files.some(isStandardInput) ? readText('-', shell) : '';
}

async function run(options: Options, { terminal, interrupted, json }: CommandContext): Promise<number> {
  const report = reporter(terminal, json);
  const log =
    (level: keyof Logger, color: (text: string) => string): Logger['warn'] =>
    (message, data) =>
      report('log', { level, message, data }, (said) => {
        const { part, repeated } = data ?? {};
        const who = options.log === undefined ? '' : `${part}: `;
        return `${color(level)} ${who}${said.message}${repeated === undefined ? '' : ` (${repeated} more times)`}`;
      });
  const logger: Logger = {
    debug: log('debug', paint.dim),
    info: log('info', paint.dim),
    warn: log('warn', paint.yellow),
    error: log('error', paint.red),
  };
  const modules = await Promise.all((options.load ?? []).map(load));
  const piped = await pipedSecret(options, { terminal, interrupted });
  const settings = meshOptions(options, logger, piped);
  const measured = options.metrics && (await import('../../integrations/web/metrics.ts')).measured();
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
  let web: readonly SiteServer[] = [];
  let isLoaded = modules.length === 0;
  const health = (): NodeHealth => (isLoaded ? mesh.health() : whileLoading(mesh.health()));
  try {
    web = await serveSites({ health }, await sitesOf(options, mesh, measured, logger, piped));
    const { serveControl } = await import('../../admin.ts');
    const control =
      options.control === false ? undefined : await serveControl(mesh, given({ bootstrap: settings.bootstrap }));
    let tools: ToolServer | undefined;
    try {
      // The tools need the control socket, so they start after it.
      if (options.mcp !== undefined) tools = await serveTools(options.mcp, mesh, control);
      await untilAborted(registerAgents(mesh, options, modules), interrupted);
      isLoaded = true;
      announce(mesh, options, { control: control?.path, web }, { terminal, json });
      await followEvents(mesh, report, interrupted);
    } catch (error) {
      if (!interrupted.aborted || error !== interrupted.reason) throw error;
    } finally {
      await tools?.stop();
      await control?.stop();
    }
  } finally {
    reportMoves(mesh, report);
    await mesh.stop();
    // The HTTP servers stop last, so that health checks can see that the node is stopping.
    for (const server of web) await server.stop();
  }
  report('stopped', { node: mesh.id }, () => 'stopped, and notified the other nodes');
  // The node stopped because of an error, not Ctrl-C, so the exit code must report a failure.
  if (isQuorateError(interrupted.reason)) throw interrupted.reason;
  return exitCodes.ok;
}

/** Reports the node as not ready, so that a rolling update waits until this node has registered its agents. */
function whileLoading({ alive, findings }: NodeHealth): NodeHealth {
  const advice = 'Wait. If this persists, check that the default export of the module returns.';
  const loading = unready('starting', 'a module of --load is still registering its agents', advice);
  return { alive, ready: false, findings: [loading, ...findings] };
}

/** Returns the sites to serve over HTTP, each with its address. */
async function sitesOf(
  options: Options,
  mesh: Mesh,
  measured: Measured | undefined,
  logger: Logger,
  piped: string,
): Promise<Site[]> {
  const { health, metrics, dashboard, dashboardChanges = false, bootstrap } = options;
  const sites: Site[] = [];
  if (health !== undefined) sites.push({ at: health, routes: {} });
  if (metrics !== undefined) sites.push({ at: metrics, routes: { ...measured?.routes } });
  if (dashboard !== undefined) {
    const page = await import('../../integrations/web/dashboard.ts');
    sites.push(await page.dashboard(dashboard, mesh, { started: given({ bootstrap }), mayChange: dashboardChanges }));
  }
  if (options.http !== undefined) {
    const { apiSite } = await import('../../integrations/http/site.ts');
    const { httpTokenFile: tokenFile, httpAdmin: admin, httpOrigins: origins } = options;
    const onError = ({ message }: Error): void => logger.warn(message, { part: 'http' });
    sites.push(
      apiSite(options.http, mesh, { tokenFile, ...(isStandardInput(tokenFile) && { piped }), admin, origins, onError }),
    );
  }
  return sites;
}

/** Serves the tools for coding agents. Imports them lazily, because most nodes do not need them. */
async function serveTools(port: number, mesh: Mesh, control: Own['control']): Promise<ToolServer> {
  const server = await import('../../integrations/mcp/serve.ts');
  const { dataDir } = mesh.status();
  return server.serveTools(port, { node: mesh.id }, { control, file: dataDir && join(dataDir, 'sessions.json') });
}

/** Reports the agents that must move to other nodes, because that can delay shutdown by several seconds. */
function reportMoves(mesh: Mesh, report: Report): void {
  if (mesh.status().state !== 'running') return;
  const here = mesh.agents.list().filter(({ node, state }) => node === mesh.id && state === 'running');
  if (here.length === 0) return;
  const text = `stopping: ${plural(here.length, 'agent')} first move to other nodes that can run them; Ctrl-C again ends it at once`;
  report('stopping', { agents: here.map(({ id }) => id) }, () => text);
}

/** Starts the node. Returns undefined if it was interrupted during startup. */
async function started(options: MeshOptions & { readonly signal: AbortSignal }): Promise<Mesh | undefined> {
  const { createMesh } = await import('../../index.ts');
  try {
    return await createMesh(options);
  } catch (error) {
    if (options.signal.aborted && error === options.signal.reason) return undefined;
    throw error;
  }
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

function announce(
  mesh: Mesh,
  options: Options,
  { control, web }: { readonly control: string | undefined; readonly web: readonly SiteServer[] },
  { terminal, json }: Pick<CommandContext, 'terminal' | 'json'>,
): void {
  const { mesh: meshName, name, zone, addresses, version, dataDir, discoverable } = mesh.status();
  const hasNetworkKey = options.networkKeyFile !== undefined || Boolean(process.env[networkKeyVariable]);
  const join = joinLine({
    mesh: meshName,
    zone: options.zone,
    hybrid: options.hybrid,
    addresses,
    discoverable,
    networkKeyFile: options.networkKeyFile,
    load: options.load ?? [],
    hasNetworkKey,
  });
  const [http] = web.flatMap(({ address, api }) => (api ? [{ ...api, url: `${address}${api.path}` }] : []));
  if (json) {
    const facts = {
      node: mesh.id,
      name,
      mesh: meshName,
      zone,
      version,
      pid: process.pid,
      addresses,
      join,
      control,
      web: web.map(({ address }) => address),
      dashboard: web.find(({ page }) => page !== undefined)?.page,
      http: http?.url,
      httpTokenIn: http?.tokenIn,
    };
    terminal.out(`${toJson({ at: new Date().toISOString(), event: 'ready', ...facts })}\n`);
    return;
  }
  const row = (what: string, text: string): void => terminal.out(`  ${paint.dim(what.padEnd(10))} ${text}\n`);
  terminal.out(`\n${paint.bold(`Node ${name}`)}\n\n`);
  row('id', mesh.id);
  row('mesh', `${meshName}${hasNetworkKey ? ' (with a pre-shared key)' : ''}`);
  row('zone', zone);
  row('identity', dataDir === undefined ? 'new; gone when it stops (--data-dir keeps one)' : `kept in ${dataDir}`);
  for (const address of addresses) row('address', address);
  for (const { address, page, path } of web) row(page === undefined ? 'web' : 'page', page ?? `${address}${path}`);
  if (http !== undefined) row('api', `${http.url} (its token is in ${http.tokenIn})`);
  const command = invocation();
  if (join !== undefined) terminal.out(`\nTo join from another terminal:\n\n  ${paint.cyan(join)}\n`);
  if (control !== undefined) {
    const others = 'members, agents, validators, watch, doctor';
    terminal.out(`\nTo query this node:\n\n  ${paint.cyan(`${command} status`)} (or ${others})\n`);
  }
  if (addresses.every(isLoopback)) {
    const listen = paint.cyan('--listen 0.0.0.0:4700');
    terminal.out(`\nOther machines reach this node only if you start it with ${listen}.\n`);
  }
  terminal.out('\nCtrl-C stops the node.\n\n');
}

/** Prints membership, validator, health and agent events until `signal` aborts. */
async function followEvents(mesh: Mesh, report: Report, signal: AbortSignal): Promise<void> {
  const nameOf = (node: string): string => mesh.membership.nameOf(node);
  const off = mesh.on('member', ({ member, previous }) => {
    if (member.id === mesh.id || member.state === previous) return;
    report('member', { member, previous }, (change) => describeEvent({ type: 'member', ...change }, nameOf));
  });
  const offValidators = mesh.on('validators', (change) => {
    const { epoch, validators, f } = change;
    const text = `validators: ${validators.map(nameOf).join(', ')} (f = ${f}, epoch ${epoch})`;
    report('validators', change, () => text);
  });
  const offHealth = mesh.on('health', ({ finding, ended }) => {
    const { found, advice, unready } = finding;
    const text = ended ? `resolved: ${found}` : `${unready ? 'not ready: ' : ''}${found.replace(/\.$/, '')}. ${advice}`;
    report('health', { finding, ended }, () => text);
  });
  mesh.health(); // The first call starts the health monitoring.
  try {
    for await (const event of mesh.registry.watch(undefined, { signal })) {
      const { type, ...facts } = event;
      report(`agent-${type}`, facts, (seen) => describeEvent({ type, ...seen } as WatchEvent, nameOf));
    }
  } finally {
    off();
    offValidators();
    offHealth();
  }
  if (!signal.aborted)
    throw new QuorateError('STOPPED', `The node ${nameOf(mesh.id)} stopped by itself; its log says why.`);
}

import { printable } from '../../base/reporting/printable.ts';
import { toJson } from '../../control/json.ts';
import { describeEvent, type WatchEvent } from '../../control/operations/watch.ts';
import { invocation, isLoopback, joinLine, quote } from '../../control/shell/join-line.ts';
import { networkKeyVariable } from '../../control/shell/network-key.ts';
import { readable } from '../../control/shell/readable.ts';
import type { Terminal } from '../../control/shell/terminal.ts';
import { paint, plural } from '../../control/text.ts';
import type { Logger, Mesh } from '../../index.ts';
import { forOutput, type MountServer } from '../../integrations/web/mounts.ts';
import type { CommandContext } from '../command.ts';
import type { Options } from './up-options.ts';

/** Prints an event, as JSON or as text. `describe` receives the facts with control characters escaped. */
type Report = <Facts extends object>(event: string, facts: Facts, describe: (facts: Facts) => string) => void;

export function reporter(terminal: Terminal, json: boolean): Report {
  return (event, facts, describe) => {
    const at = new Date();
    if (json) terminal.out(`${toJson({ at: at.toISOString(), event, ...facts })}\n`);
    else terminal.out(`${paint.dim(at.toLocaleTimeString())} ${describe(readable(facts))}\n`);
  };
}

export function loggerOf(report: Report, namesParts: boolean): Logger {
  const log =
    (level: keyof Logger, color: (text: string) => string): Logger['warn'] =>
    (message, data) =>
      report('log', { level, message, data }, (said) => {
        const { part, repeated } = data ?? {};
        const who = namesParts ? `${part}: ` : '';
        return `${color(level)} ${who}${said.message}${repeated === undefined ? '' : ` (${repeated} more times)`}`;
      });
  return {
    debug: log('debug', paint.dim),
    info: log('info', paint.dim),
    warn: log('warn', paint.yellow),
    error: log('error', paint.red),
  };
}

/** Reports the agents that must move to other nodes, because that can delay shutdown by several seconds. */
export function reportMoves(mesh: Mesh, report: Report): void {
  if (mesh.status().state !== 'running') return;
  const here = mesh.agents.list().filter(({ node, state }) => node === mesh.id && state === 'running');
  if (here.length === 0) return;
  const text = `stopping: ${plural(here.length, 'agent')} first move to other nodes that can run them; Ctrl-C again ends it at once`;
  report('stopping', { agents: here.map(({ id }) => id) }, () => text);
}

/** Completes the command that starts another node of this site. The invitation is never printed. */
function asSite(joining: string, { partner, offer }: Options): string {
  const words = ['QUORATE_LINK=…', joining];
  if (partner) words.push('--partner');
  if (offer !== undefined) words.push('--offer', quote(toJson(offer)));
  return words.join(' ');
}

export function announce(
  mesh: Mesh,
  options: Options,
  { control, web }: { readonly control: string | undefined; readonly web: readonly MountServer[] },
  { terminal, json }: Pick<CommandContext, 'terminal' | 'json'>,
): void {
  const { mesh: meshName, name, zone, addresses, version, dataDir, discoverable, coordination, links } = mesh.status();
  const isOpen = options.networkKey === false;
  const hasNetworkKey = !isOpen && Boolean(options.networkKeyFile ?? process.env[networkKeyVariable]);
  const joining = joinLine({
    ...options,
    mesh: meshName,
    addresses,
    discoverable,
    networkKeyFile: options.networkKeyFile,
    load: options.load ?? [],
    hasNetworkKey,
    isOpen,
  });
  const isSite = links?.site !== undefined;
  const join = joining && isSite ? asSite(joining, options) : joining;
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
      links,
      join,
      control,
      web: web.map(({ address }) => address),
      dashboard: web.find(({ page }) => page !== undefined)?.page?.replace(/#.*/, ''),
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
  if (options.home !== undefined) row('home', options.home);
  row('identity', dataDir === undefined ? 'new; gone when it stops (--data-dir keeps one)' : `kept in ${dataDir}`);
  const archive = (coordination.zone ?? coordination).archive?.location;
  if (archive !== undefined) row('archive', printable(archive));
  for (const address of addresses) row('address', address);
  if (isSite) row('link', `the site ${links.site}; 'quorate links' shows whether it reaches its hub`);
  for (const address of links?.addresses ?? []) row('links at', address);
  for (const { address, page, path } of web)
    row(
      page === undefined ? 'web' : 'page',
      page === undefined ? `${address}${path}` : forOutput(page, terminal.isTty),
    );
  if (http !== undefined) row('api', `${http.url} (its token is in ${http.tokenIn})`);
  const command = invocation();
  if (join !== undefined) terminal.out(`\nTo join from another terminal:\n\n  ${paint.cyan(join)}\n`);
  if (control !== undefined) {
    const others = 'members, agents, validators, watch, doctor';
    terminal.out(`\nTo query this node:\n\n  ${paint.cyan(`${command} status`)} (or ${others})\n`);
  }
  if (links === undefined && addresses.every(isLoopback)) {
    const listen = paint.cyan('--listen 0.0.0.0:4700');
    terminal.out(`\nOther machines reach this node only if you start it with ${listen} and a network key.\n`);
  }
  terminal.out('\nCtrl-C stops the node.\n\n');
}

/** Prints membership, validator, health and agent events until `signal` aborts, or the node stops its parts. */
export async function followEvents(
  mesh: Mesh,
  report: Report,
  signal: AbortSignal,
  { agentEvents }: Options,
): Promise<void> {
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
      if (agentEvents === false) continue;
      const { type, ...facts } = event;
      report(`agent-${type}`, facts, (seen) => describeEvent({ type, ...seen } as WatchEvent, nameOf));
    }
  } finally {
    off();
    offValidators();
    offHealth();
  }
}

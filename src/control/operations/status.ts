/** One screen about a node, its mesh, and the validators. */
import { ignoring } from '../../base/catching.ts';
import { messageOf } from '../../base/errors.ts';
import { hubName } from '../../base/links/links.ts';
import { figure } from '../../base/reporting/figures.ts';
import { countLinks, fleetInWords, type LinkCounts } from '../../base/reporting/link-counts.ts';
import type { Mesh } from '../../node/mesh.ts';
import { founding } from '../diagnosis/agreement.ts';
import { describeArchive } from '../diagnosis/archive.ts';
import { readStorage } from '../diagnosis/storage.ts';
import { timeout } from '../field.ts';
import { given, operation, type Reader } from '../operation.ts';
import { type CrewLink, crewsInWords } from '../overview/crews.ts';
import { ago, inUse, milliseconds, paint, plural, seconds, usedOf } from '../text.ts';
import { askValidators, describeValidators } from './validators.ts';

type MeshStatus = ReturnType<Mesh['status']>;
type HomeStatus = ReturnType<Mesh['homes']['list']>[number];
interface Status extends MeshStatus {
  /** Null if the mesh has no validators. Such a mesh is healthy, but cannot agree on anything. */
  readonly validators: Awaited<ReturnType<typeof askValidators>> | null;
  readonly health: ReturnType<Mesh['health']>;
  /** All but the root. Absent if there are none. */
  readonly homes?: readonly Pick<HomeStatus, 'name' | 'isOwn' | 'state'>[];
  /** The number of links in each state, or why they could not be read. Absent without links. */
  readonly fleet?: LinkCounts | string;
  /** At a site: the neighbour through which it reaches its hub. `fleet` counts no neighbours. */
  readonly via?: string | undefined;
  /** In words: the crew of a site, or all crews of a hub. */
  readonly crews?: string | undefined;
}

export const status = operation({
  name: 'status',
  access: 'administration',
  isReading: true,
  summary: 'show the status of a node and its mesh',
  input: { timeoutMs: timeout('1000') },
  async run(mesh, options, { signal }): Promise<Status> {
    const totals = mesh.infrastructure.limits(); // Refreshes the totals that `mesh.status` returns.
    // Refreshes the usage in `mesh.status`. If the validators do not answer, the rest of the screen says so.
    const usage = readStorage(mesh, { timeoutMs: 1_000, ...options, signal });
    const counting = mesh.links
      .list({ timeoutMs: 1_000, ...options, signal })
      .then(summaryOf, (error) => ({ fleet: messageOf(error) }));
    const validators = (await askValidators(mesh, { ...options, signal }).catch(ignoring('NO_VALIDATORS'))) ?? null;
    const [ofLinks] = await Promise.all([counting, totals, usage]);
    const homes = mesh.homes
      .list()
      .filter(({ name }) => name !== '')
      .map(({ name, isOwn, state }) => ({ name, isOwn, state }));
    const own = mesh.status();
    return {
      ...own,
      validators,
      health: mesh.health(),
      ...(homes.length > 0 && { homes }),
      ...(own.links && ofLinks),
    };
  },
  text: describe,
});

function summaryOf(links: readonly CrewLink[]): Pick<Status, 'fleet' | 'via' | 'crews'> {
  const fleet = countLinks(links.filter(({ isNeighbour }) => !isNeighbour));
  return { fleet, ...given({ via: links.find(({ name }) => name === hubName)?.via, crews: crewsInWords(links) }) };
}

const row = (label: string, text: string): string => `  ${paint.dim(label.padEnd(10))} ${text}\n`;

function describe(found: Status, reader: Reader): string {
  const { mesh, name, zone, mode, version, startedAt, members, agents, addresses, lag, calls, validators } = found;
  const states = Object.entries(members).filter(([, count]) => count > 0);
  const behind =
    lag.feedsBehind === 0 ? 'feeds up to date' : `feeds of ${plural(lag.feedsBehind, 'neighbour')} are different`;
  const lines = [
    `${paint.bold(`Node ${name}`)}\n`,
    row('id', found.id),
    row('mesh', `${mesh}${mode === 'local' ? ' (one process, no network)' : ''}, zone ${zone}`),
    ...(found.meshId === undefined ? [] : [row('mesh id', found.meshId)]),
    row('running', `for ${ago(startedAt, Date.now())}, quorate ${version}`),
    ...(found.release === undefined ? [] : [row('release', found.release)]),
    ...describeHealth(found.health),
    ...addresses.map((address) => row('address', address)),
    row('members', states.map(([state, count]) => `${count} ${state}`).join(', ')),
    row('agents', `${agents.here} here, ${agents.total} in all; ${plural(calls.pending, 'call')} unanswered`),
    row('lag', `timers ${milliseconds(lag.eventLoopMs)} late, ${behind}`),
    ...describeAgreement(found.coordination, mode === 'hybrid' ? 'zone' : 'home'),
    ...describeHomes(found.homes),
    ...describeLinks(found),
    ...describeTuning(found),
  ];
  const none = `No validators yet, so there are no locks, votes and maps. ${founding}`;
  return `${lines.join('')}\n${validators === null ? `${paint.dim(none)}\n` : describeValidators(validators, reader)}`;
}

/** Formats the health findings and their advice. */
function describeHealth({ ready, findings }: Status['health']): string[] {
  const lines = findings.flatMap(({ level, found, advice }) => [
    row('', (level === 'fail' ? paint.red : paint.yellow)(found)),
    row('', `${paint.dim('→')} ${advice}`),
  ]);
  return [row('health', ready ? 'ready' : paint.red('not ready')), ...lines];
}

/** Formats the storage, the node's pending commands, and any rival validator group. */
function describeAgreement(
  { pending, rival, storage, archive, zone, forgoesFourthSeat }: MeshStatus['coordination'],
  own: string,
): string[] {
  const lines: string[] = [];
  if (storage !== undefined) lines.push(row('storage', inUse(storage)));
  if (zone?.storage !== undefined) lines.push(row('storage', `${inUse(zone.storage)} in this ${own}`));
  if (archive !== undefined) lines.push(row('archive', `${describeArchive({ archive })}`));
  if (zone?.archive !== undefined) lines.push(row('archive', `for this ${own}, ${describeArchive(zone)}`));
  if (pending > 0) lines.push(row('agreement', `${plural(pending, 'command')} unanswered`));
  if (forgoesFourthSeat) {
    const why = 'with a fourth seat, the outage of one zone or home would stop all writes';
    lines.push(
      row('seats', paint.yellow(`3 validators tolerate no lying one (f = 0): ${why}`)),
      row('', `${paint.dim('→')} Add a machine in a fourth zone, or set coordination.f: 1 (--f 1) on every node.`),
    );
  }
  if (rival?.stands === false) {
    lines.push(
      row(
        'validator',
        paint.red(`another group is in this mesh, ${rival.group.slice(0, 8)}: it gives way to this one`),
      ),
    );
  }
  return lines;
}

function describeHomes(homes: Status['homes']): string[] {
  if (homes === undefined) return [];
  const own = homes.find(({ isOwn }) => isOwn);
  const up = homes.filter(({ state }) => state === 'up').length;
  return [row('homes', `${up} of ${homes.length} up${own === undefined ? '' : `; this node belongs to ${own.name}`}`)];
}

function describeLinks({ links, fleet = {}, via, crews }: Status): string[] {
  if (links === undefined) return [];
  const addresses = links.addresses.map((address) => row('links at', address));
  if (typeof fleet === 'string') return [row('links', paint.yellow(`unknown: ${fleet}`)), ...addresses];
  const ofCrews = crews === undefined ? [] : [row(links.site === undefined ? 'crews' : 'crew', crews)];
  if (links.site === undefined) return [row('links', fleetInWords(fleet)), ...ofCrews, ...addresses];
  const state = fleet.online ? 'connected' : paint.yellow('not connected');
  const way = via === undefined ? '' : ` through ${via}`;
  return [row('link', `the site ${links.site} is ${state} to its hub${way}`), ...ofCrews, ...addresses];
}

/** Summarizes the node's variables, breakers, limits and monitors, with details only for problems. */
function describeTuning({ variables, infrastructure }: MeshStatus): string[] {
  const lines: string[] = [];
  const { breakers, limiters, monitors } = infrastructure;
  if (variables.length > 0) {
    const conflicts = variables.flatMap(({ name, conflict }) => (conflict === undefined ? [] : [name]));
    const bad = conflicts.length === 0 ? '' : paint.yellow(`; defined differently elsewhere: ${conflicts.join(', ')}`);
    lines.push(row('variables', `${variables.length} here${bad}`));
  }
  const agents = breakers.flatMap(({ id, agents: all }) => all.map((agent) => ({ id, ...agent })));
  if (breakers.length > 0) {
    const closed = agents.filter(({ state }) => state === 'closed').length;
    const rest = agents.length - closed;
    lines.push(row('breakers', `${breakers.length} here; ${plural(closed, 'agent')} closed, ${rest} not`));
  }
  for (const { id, agent, state, retryAfterMs } of agents) {
    if (state === 'closed') continue;
    const next = retryAfterMs === undefined ? '' : `, next probe in ${seconds(retryAfterMs)}`;
    lines.push(row('', paint.red(`${id}: ${state} for ${agent}${next}`)));
  }
  for (const { id, share, requestsPerSecond, total, refused } of limiters) {
    const rate = requestsPerSecond === undefined ? [] : [`${figure(share)} of ${figure(requestsPerSecond)}/s here`];
    const used = total === undefined ? [] : [usedOf(total)];
    lines.push(row('limit', `${id}: ${[...rate, ...used, `${refused} refused`].join(', ')}`));
  }
  if (monitors.length > 0) {
    const well = monitors.filter(({ level }) => level === 'ok').length;
    lines.push(row('monitors', `${monitors.length} here, ${well} ok`));
  }
  for (const { id, metric, aggregation, level, value } of monitors) {
    if (level === 'ok') continue;
    const found = value === undefined ? '' : ` is ${figure(value)}`;
    const text = `${id}: ${level}, ${aggregation} of ${metric}${found}`;
    lines.push(row('', level === 'critical' ? paint.red(text) : paint.yellow(text)));
  }
  return lines;
}

/**
 * Counts, finds and reads agents that may be asleep, and wakes none. All of it is for administration: keys name the
 * users, and a state may hold what no method of its agent gives out.
 */

import { QuorateError } from '../../base/errors.ts';
import { byteSize } from '../../base/reporting/figures.ts';
import { maxAgentIdBytes } from '../../base/value.ts';
import type { Mesh } from '../../node/mesh.ts';
import { siteWith } from '../at-sites.ts';
import { argument, flag, option, text, timeout } from '../field.ts';
import { toJson } from '../json.ts';
import { given, type Operation, operation, type Reader } from '../operation.ts';
import { act } from '../overview/actions.ts';
import { readBelongings } from '../overview/belongings.ts';
import type { AgentPage, Excerpt, KeyedRow } from '../overview/details.ts';
import { excerptOf, maxFetchedBytes, unread } from '../overview/excerpts.ts';
import type { WaitOptions } from '../overview/runs.ts';
import { ago, paint, paintState, table, until } from '../text.ts';
import { collect, lacking, limit, without } from './listing.ts';
import { deletionOf, describeEntries, entriesFor } from './log.ts';

type Agents = Mesh['agents'];
type Listing = Pick<NonNullable<Parameters<Agents['all']>[1]>, 'signal' | 'onAbsent'>;

const id = argument('<id>', 'the id of the agent: KIND/KEY', text);
const timeoutMs = timeout();

export const keyedAgents: readonly Operation[] = [
  operation({
    name: 'agents kinds',
    access: 'administration',
    isReading: true,
    summary: 'count the durable agents of each kind, and how many are awake or have expired',
    input: { without, timeoutMs },
    run: ({ agents }, { without: homes, ...options }, { signal }) =>
      lacking(homes, (onAbsent) => agents.kinds({ ...options, signal, onAbsent })),
  }),
  operation({
    name: 'agents find',
    access: 'administration',
    isReading: true,
    summary: 'list durable agents by key prefix, without waking them',
    input: {
      kind: option('--kind <kind>', 'only this kind (default: all durable kinds)', text),
      prefix: option('--prefix <text>', 'only keys with this prefix; without --kind, it also matches KIND/KEY', text),
      after: option('--after <key>', 'with --kind: only keys after this one, for the next page', text),
      limit,
      without,
    },
    check({ kind, after }) {
      if (after !== undefined && kind === undefined)
        throw new QuorateError('INVALID_ARGUMENT', '--after needs --kind.');
    },
    run: ({ agents }, { kind, prefix = '', limit: most, without: homes, ...range }, { signal }) =>
      lacking(homes, (onAbsent) => {
        const how = { signal, onAbsent };
        const found =
          kind === undefined ? inAllKinds(agents, prefix, how) : agents.all(kind, { prefix, ...range, ...how });
        return collect<KeyedRow>(found, { limit: most, narrowing: '--prefix' });
      }),
  }),
  operation({
    name: 'inspect',
    help: `
Shows the agent's state, lists, alarms, delayed messages, runs, streams and last
error. A state is cut off after 40,000 characters, except with --json.`,
    access: 'administration',
    route: 'agents inspect',
    isReading: true,
    summary: "show a durable agent's state and work, without waking it",
    input: { id, state: option('--no-state', 'leave out its state', flag), timeoutMs },
    async run(mesh, { id: wanted, state: withState = true, ...options }, { signal }): Promise<AgentPage> {
      const waitOptions = { ...options, signal };
      const { state, ...details } = await detailsOf(mesh, wanted, withState, waitOptions);
      const [belongings, operations] = await Promise.all([
        readBelongings(mesh, wanted, waitOptions),
        entriesFor(mesh, wanted, waitOptions),
      ]);
      return { ...details, ...belongings, ...(operations.length > 0 && { operations }), ...(withState && { state }) };
    },
    text: describeAgent,
  }),
  operation({
    name: 'agents unfold',
    access: 'local',
    isReading: true,
    summary: 'read the beginning of the state of an agent',
    input: { id },
    async run(mesh, named, { signal }): Promise<Excerpt[]> {
      const { command } = act('Inspect', 'inspect', named, { flags: { json: true } });
      const waiting = { signal, timeoutMs: undefined };
      const site = await siteWith(mesh, { sort: 'agent', names: [named.id] }, waiting);
      const read = async (state: boolean): Promise<Pick<AgentPage, 'bytes' | 'state'>> =>
        site === undefined
          ? detailsOf(mesh, named.id, state, { signal })
          : ((await site.run({ name: 'inspect', input: { ...named, state } }, waiting)) as AgentPage);
      const small = await read(false);
      if (small.bytes > maxFetchedBytes) return [unread('State', small.bytes, command)];
      const { state } = small.state === undefined ? await read(true) : small;
      return excerptOf('State', state, command);
    },
  }),
];

async function* inAllKinds(agents: Agents, sought: string, how: Listing): AsyncGenerator<KeyedRow, void> {
  for (const { kind } of await agents.kinds(how)) {
    const prefix = sought.startsWith(`${kind}/`) ? sought.slice(kind.length + 1) : sought;
    if (Buffer.byteLength(`${kind}/${prefix}`) <= maxAgentIdBytes) yield* agents.all(kind, { prefix, ...how });
  }
}

async function detailsOf(mesh: Mesh, of: string, largeValues: boolean, waitOptions: WaitOptions) {
  const details = await mesh.agents.inspect(of, { largeValues, ...given(waitOptions) });
  if (details !== undefined) return details;
  const why =
    (await deletionOf(mesh, of, waitOptions)) ??
    `Nothing is kept of agent '${of}': it has saved nothing, was deleted, or has expired. 'quorate agents --all KIND' lists the others.`;
  throw new QuorateError('NOT_FOUND', why, { id: of });
}

export function describePauses(pauses: readonly NonNullable<AgentPage['pause']>[]): string {
  const rows = pauses.map(({ kind, id = `all of ${kind}`, since, by, reason = '' }) => [
    id,
    ago(since, Date.now()),
    by,
    reason,
  ]);
  return rows.length === 0 ? 'No kind or agent is paused.\n' : table(['PAUSED', 'FOR', 'BY', 'REASON'], rows);
}

function describeAgent(agent: AgentPage, { nameOf }: Reader): string {
  const { node, bytes, savedAt, stateVersion, lastError, more } = agent;
  const since = (at: number): string => `${ago(at, Date.now())} ago`;
  const where = node === undefined ? 'asleep' : `awake on ${nameOf(node)}`;
  const version = stateVersion === undefined ? '' : ` of version ${stateVersion}`;
  const saved = savedAt === undefined ? 'has saved nothing' : `saved ${byteSize(bytes)}${version} ${since(savedAt)}`;
  const part = (headings: string[], rows: string[][], command?: string): string =>
    (rows.length === 0 ? '' : table(headings, rows)) + (command ? `${paint.dim(`For more: ${command}`)}\n` : '');
  const lists = Object.entries(agent.lists).map(([name, length]) => [name, `${length}`]);
  const alarms = agent.alarms.map(({ name, method = '', when, next, error = '' }) => {
    return [name, method, when, next === undefined ? '' : until(next), error];
  });
  const delayed = (agent.delayed?.messages ?? []).map(({ action, from = 'a workflow', to, at }) => [
    action,
    from,
    to,
    until(at),
  ]);
  if (agent.delayed?.hasMore) delayed.push(['… and more', '', '', '']);
  const runs = agent.runs.map(({ id: run, state, startedAt, error, reason, waitsFor }) => {
    const waits = waitsFor.map(({ kind, name }) => `waits for the ${kind} ${name}`).join(', ');
    return [run, paintState(state), since(startedAt), error ?? reason ?? waits];
  });
  const streams = agent.streams.map(({ name, state, items, bytes: size, error = '' }) => {
    return [name, state, `${items}`, byteSize(size), error];
  });
  const { command } = act('Inspect', 'inspect', { id: agent.id }, { flags: { json: true } });
  const [state] = excerptOf('State', agent.state === undefined ? undefined : toJson(agent.state, 2), command);
  return [
    `${paint.bold(agent.id)} is ${where}, and ${saved}\n`,
    agent.pause && describePauses([agent.pause]),
    agent.importedAt && `It was imported ${since(agent.importedAt)}. 'quorate log' says by whom.\n`,
    agent.expiresAt && `Unless it is used, it expires at about ${new Date(agent.expiresAt).toISOString()}.\n`,
    agent.keptBy && `It is kept from expiring by its ${agent.keptBy}.\n`,
    state && `${paint.dim('STATE')}\n${state.lines.join('\n')}\n${part([], [], state.whole?.command)}`,
    part(['LIST', 'ITEMS'], lists),
    part(['ALARM', 'METHOD', 'WHEN', 'NEXT IN', 'ERROR'], alarms, more.alarms),
    part(['DELAYED MESSAGE', 'FROM', 'TO', 'DUE IN'], delayed),
    part(['RUN', 'STATE', 'BEGAN', 'DETAILS'], runs, more.runs),
    part(['STREAM', 'STATE', 'ITEMS', 'SIZE', 'ERROR'], streams, more.streams),
    describeEntries(agent.operations, nameOf),
    lastError &&
      `${paint.red('Last error')}${lastError.where && ` in ${lastError.where}`}, ${since(lastError.at)}: ${lastError.message}\n`,
  ]
    .filter(Boolean)
    .join('\n');
}

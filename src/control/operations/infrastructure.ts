/** Operations that show and control the breakers, limits and monitors of the queried node. */

import { didYouMean } from '../../base/checks/known-names.ts';
import { QuorateError } from '../../base/errors.ts';
import { duration, figure } from '../../base/reporting/figures.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, option, text, wholeFrom } from '../field.ts';
import { type Operation, operation, type Reader } from '../operation.ts';
import { few, paint, paintState, plural, seconds, table, usedOf } from '../text.ts';

type Infrastructure = ReturnType<Mesh['infrastructure']['status']>;
type Limit = Infrastructure['limiters'][number] | Awaited<ReturnType<Mesh['infrastructure']['limits']>>[number];
type Breakers = Infrastructure['breakers'];
type Breaker = NonNullable<ReturnType<Mesh['infrastructure']['breaker']>>;

const maxNamed = 4;

const breaker = {
  id: argument('<id>', 'the id of the breaker', text),
  agent: option('--agent <id>', 'the agent, if the breaker covers several', text),
};

export const infrastructure: readonly Operation[] = [
  operation({
    name: 'breakers list',
    access: 'administration',
    isReading: true,
    summary: 'show the state and failures of each agent, and the nodes that reported them',
    isDefault: true,
    input: {},
    run: async (mesh) => mesh.infrastructure.status().breakers,
    text: describeBreakers,
  }),
  operation({
    name: 'breakers reset',
    access: 'administration',
    summary: 'close a breaker on all nodes in its scope, so that calls pass again',
    help: `
Other nodes follow one reset of each node per recovery time, 30 s by default.
To reset it again sooner, use another node.`,
    input: breaker,
    async run(mesh, { id, agent }) {
      const found = breakerOf(mesh, id);
      found.reset(agent);
      return found.status();
    },
    text: (status, reader) => describeBreakers([status], reader),
  }),
  operation({
    name: 'breakers trip',
    access: 'administration',
    summary: 'open a breaker on this node, and say whether the other nodes follow',
    help: `
One node cannot stop the calls of others, unless the agent runs on it. So trip
the breaker on more nodes than 'membership.liars': two by default. A node's
trip ends when that node stops.
  quorate breakers trip provider --node n1
  quorate breakers trip provider --node n2`,
    input: { ...breaker, ms: option('--for <ms>', 'for this long (default: until it is reset)', wholeFrom(1)) },
    async run(mesh, { id, agent, ms }) {
      const found = breakerOf(mesh, id);
      found.trip({ agent, durationMs: ms });
      return found.status();
    },
    text: (status, reader) => describeBreakers([status], reader),
  }),
  operation({
    name: 'limits list',
    access: 'administration',
    isReading: true,
    summary: 'list the rate limits, with their use on this node and in the whole mesh',
    isDefault: true,
    input: {},
    async run({ infrastructure: all }) {
      const shared = await all.limits();
      const own = all.status().limiters;
      return [...own, ...shared.filter(({ id }) => !own.some((one) => one.id === id))];
    },
    text: describeLimits,
  }),
  operation({
    name: 'limits resume',
    access: 'administration',
    summary: 'resume a paused rate limit on all nodes',
    input: { id: argument('<id>', 'the id of the limit', text) },
    async run({ infrastructure: all }, { id }) {
      const found = all.limiter(id);
      if (found === undefined) {
        const made = all.status().limiters.map((one) => one.id);
        throw new QuorateError('NOT_FOUND', noneHere('limit', id, made, 'that uses it'), { id, limits: made });
      }
      found.resume();
      return [found.status()];
    },
    text: describeLimits,
  }),
  operation({
    name: 'monitors',
    access: 'administration',
    isReading: true,
    summary: 'list the monitors with their values and alert levels',
    input: {},
    run: async (mesh) => mesh.infrastructure.status().monitors,
    text: describeMonitors,
  }),
];

function breakerOf(mesh: Mesh, id: string): Breaker {
  const found = mesh.infrastructure.breaker(id);
  if (found !== undefined) return found;
  const breakers = mesh.infrastructure.status().breakers.map((one) => one.id);
  throw new QuorateError('NOT_FOUND', noneHere('breaker', id, breakers, 'that calls through it'), { id, breakers });
}

function noneHere(kind: string, id: string, made: readonly string[], where: string): string {
  const there = made.length === 0 ? 'it has none' : `it has ${few(made, 20)}`;
  return `This node has no ${kind} '${id}'${didYouMean(id, made)}: ${there}. Ask a node ${where}, with --node.`;
}

function describeBreakers(breakers: Breakers, { self, nameOf }: Reader): string {
  if (breakers.length === 0) return `${paint.dim('This node has made no breakers.')}\n`;
  const rows = breakers.flatMap(({ id, scope, agents }) => {
    if (agents.length === 0) return [[paint.bold(id), scope, '', 'no call yet', '', '', '']];
    return agents.map(({ agent, state, counted, retryAfterMs, reason }) => {
      const reporters = few(counted.reporters.map(nameOf), maxNamed);
      return [
        paint.bold(id),
        scope,
        agent,
        paintState(state),
        `${counted.failures} of ${counted.failures + counted.successes}`,
        retryAfterMs === undefined ? '' : seconds(retryAfterMs),
        reason || (reporters === '' ? '' : `failures reported by ${reporters}`),
      ];
    });
  });
  const trips = breakers.flatMap((one) => describeTrips(one, nameOf(self)));
  return table(['BREAKER', 'SCOPE', 'AGENT', 'STATE', 'FAILED', 'RETRY IN', 'REASON'], rows) + trips.join('');
}

function describeTrips({ id, agents }: Breakers[number], node: string): readonly string[] {
  return agents.flatMap(({ agent, tripsMissing }) => {
    if (tripsMissing === undefined) return [];
    if (tripsMissing === 0) return `  ${id}: all nodes in its scope refuse calls of ${agent}.\n`;
    const rest = `To stop the other nodes too, trip it on ${plural(tripsMissing, 'more node')}, with --node.`;
    return `  ${id}: ${paint.yellow(`only ${node} is sure to refuse calls of ${agent}. ${rest}`)}\n`;
  });
}

function describeLimits(limits: readonly Limit[], reader: Reader): string {
  if (limits.length === 0) return `${paint.dim('No node has made a rate limit.')}\n`;
  const rows = limits.map((limit) => {
    const { id, strict, requestsPerSecond } = limit;
    const rate = requestsPerSecond === undefined ? '' : `${figure(requestsPerSecond)}/s`;
    if (!('share' in limit)) return [paint.bold(id), strict ? 'strict' : '', rate];
    const { scope, share, demand, admitted, refused, waiting } = limit;
    return [
      paint.bold(id),
      strict ? 'strict' : scope,
      rate,
      requestsPerSecond === undefined ? '' : figure(share),
      figure(demand),
      String(admitted),
      refused === 0 ? '0' : paint.yellow(String(refused)),
      String(waiting),
    ];
  });
  const headings = ['LIMIT', 'SCOPE', 'RATE', 'SHARE', 'DEMAND', 'ADMITTED', 'REFUSED', 'WAITING'];
  const notes = limits.flatMap((limit) => notesOn(limit, reader).map((note) => `  ${limit.id}: ${note}\n`));
  return table(headings, rows) + notes.join('');
}

/** Returns the details that do not fit in a column. */
function notesOn(limit: Limit, { self, nameOf }: Reader): readonly string[] {
  const notes = limit.total === undefined ? [] : [`${usedOf(limit.total)} are used`];
  if (!('share' in limit)) return [...notes, `made by ${few(limit.nodes.map(nameOf), maxNamed)}, not by this node`];
  const { pausedMs, conflict, shares } = limit;
  if (pausedMs > 0) notes.push(paint.yellow(`paused for ${duration(pausedMs)} ('quorate limits resume' ends it)`));
  if (conflict !== undefined) notes.push(paint.yellow(conflict));
  const others = Object.entries(shares).filter(([node]) => node !== self);
  const named = others.map(([node, rate]) => `${nameOf(node)} ${figure(rate)}`);
  return others.length === 0 ? notes : [...notes, `shares of others: ${few(named, maxNamed)}`];
}

function describeMonitors(monitors: Infrastructure['monitors']): string {
  if (monitors.length === 0) return `${paint.dim('This node has made no monitors.')}\n`;
  const rows = monitors.map(({ id, metric, aggregation, scope, value, level, samples, nodes }) => [
    paint.bold(id),
    metric,
    aggregation,
    scope,
    value === undefined ? '–' : figure(value),
    paintState(level),
    String(samples),
    String(nodes.length),
  ]);
  return table(['MONITOR', 'METRIC', 'AGGREGATION', 'SCOPE', 'VALUE', 'LEVEL', 'SAMPLES', 'NODES'], rows);
}

/**
 * The checks of `quorate doctor` for variables, breakers, limits and monitors. Pure: the inputs are the node's status
 * and the announced variables.
 */

import { duration, figure } from '../../base/reporting/figures.ts';
import { type Finding, fail, ok, warn } from '../../base/reporting/finding.ts';
import type { Mesh } from '../../node/mesh.ts';
import { usedOf } from '../text.ts';

type Status = ReturnType<Mesh['status']>;
type Announced = ReturnType<Mesh['variables']['announced']>;
type NameOf = Mesh['membership']['nameOf'];
type Infrastructure = Status['infrastructure'];

/** A pause of this length is suspicious, because servers rarely ask clients to wait so long. */
const longPauseMs = 600_000;
/** The number of findings listed for each check. The rest are only counted. */
const maxFindings = 10;

/** Returns a finding for each problem, or one `ok` finding per check. Omits features that the node does not use. */
export function diagnoseTuning({ variables, infrastructure }: Status, announced: Announced, nameOf: NameOf): Finding[] {
  const { breakers, limiters, monitors } = infrastructure;
  const wrong = conflicts(variables, announced, nameOf);
  const live = announced.filter(({ definedBy }) => definedBy.length > 0);
  return [
    ...summary(wrong, ok('variables', `${live.length} announced, no conflict`), live),
    ...summary(openBreakers(breakers), ok('breakers', `${breakers.length} here, none open`), breakers),
    ...summary(refusingLimits(limiters), ok('limits', `${limiters.length} here, nothing refused`), limiters),
    ...summary(alarms(monitors), ok('monitors', `${monitors.length} here, all ok`), monitors),
  ];
}

function summary(wrong: readonly Finding[], well: Finding, all: readonly unknown[]): readonly Finding[] {
  if (wrong.length === 0) return all.length === 0 ? [] : [well];
  if (wrong.length <= maxFindings) return wrong;
  const more = `${wrong.length - maxFindings} more like these`;
  return [...wrong.slice(0, maxFindings), warn(well.check, more, 'Fix the problems above, then run this again.')];
}

function conflicts(variables: Status['variables'], announced: Announced, nameOf: NameOf): Finding[] {
  const own = variables.filter(({ conflict }) => conflict !== undefined);
  const mine = own.map(({ conflict }) =>
    fail(
      'variables',
      `${conflict} Contributions of this node are ignored.`,
      "Define it the same way in all programs, or raise its 'version' where it changed; then restart this one.",
    ),
  );
  const others = announced
    .filter(({ name, conflicts: found }) => found.length > 0 && !own.some((one) => one.name === name))
    .map(({ name, conflicts: found }) => {
      const fields = found[0]?.difference.map(
        ({ field, stands, differs }) => `${field} is ${stands}, there ${differs}`,
      );
      const nodes = found.map(({ node }) => nameOf(node)).join(', ');
      return warn(
        'variables',
        `'${name}' is defined differently by ${nodes}: ${fields?.join('; ')}`,
        'The contributions of those nodes are ignored: change their definition to match the other nodes.',
      );
    });
  return [...mine, ...others];
}

function openBreakers(breakers: Infrastructure['breakers']): Finding[] {
  const agents = breakers.flatMap(({ id, agents: all }) => all.map((agent) => ({ id, ...agent })));
  return agents
    .filter(({ state }) => state !== 'closed')
    .map(({ id, agent, state, reason, retryAfterMs }) => {
      const next =
        retryAfterMs === undefined
          ? 'It is being probed, or was opened by hand.'
          : `It is tried again in ${Math.ceil(retryAfterMs / 1000)} s.`;
      return warn(
        'breakers',
        `breaker '${id}' is ${state} for agent '${agent}'${reason ? `: ${reason}` : ''}`,
        `Check that agent. ${next} 'quorate breakers reset ${id}' closes it at once.`,
      );
    });
}

function refusingLimits(limiters: Infrastructure['limiters']): Finding[] {
  const stopped = limiters.flatMap(({ id, pausedMs, conflict }) => [
    ...(pausedMs >= longPauseMs
      ? [
          warn(
            'limits',
            `limit '${id}' is paused for ${duration(pausedMs)}: a caller was told to wait`,
            `If that is wrong (a 'Retry-After' is in seconds), 'quorate limits resume ${id}' ends the pause.`,
          ),
        ]
      : []),
    ...(conflict === undefined
      ? []
      : [warn('limits', conflict, 'Until this is fixed, each node uses its own options.')]),
  ]);
  const refusing = limiters
    .filter(({ refused, pausedMs }) => refused > 0 && !(pausedMs >= longPauseMs))
    .map(({ id, refused, admitted, share, requestsPerSecond, total, demand }) => {
      const refusals = `limit '${id}' has refused ${refused} of ${refused + admitted} here`;
      if (total !== undefined && total.spent + total.reserved >= total.tokens) {
        return warn(
          'limits',
          `${refusals}; ${usedOf(total)} are used`,
          'Raise the total, or wait for the next period.',
        );
      }
      return warn(
        'limits',
        `${refusals}; the share of this node is ${figure(share)} of ${requestsPerSecond ?? 'any'}/s`,
        demand > share
          ? `The demand here is ${figure(demand)}/s: raise the limit, make fewer calls, or let calls wait (whenExceeded: 'wait'). Shares: 'quorate limits'.`
          : 'The demand is below the share now, so the refused calls came in bursts. Raise the burst option to admit them.',
      );
    });
  return [...stopped, ...refusing];
}

function alarms(monitors: Infrastructure['monitors']): Finding[] {
  const conflicts = monitors.flatMap(({ conflict }) =>
    conflict === undefined
      ? []
      : [warn('monitors', conflict, 'Until this is fixed, only monitors with the same options share their values.')],
  );
  const raised = monitors
    .filter(({ level }) => level !== 'ok')
    .map(({ id, level, metric, aggregation, value, samples, nodes }) => {
      const found = value === undefined ? 'unknown' : figure(value);
      const where = nodes.length === 1 ? 'one node' : `${nodes.length} nodes`;
      return (level === 'critical' ? fail : warn)(
        'monitors',
        `monitor '${id}' is ${level}: ${aggregation} of ${metric} is ${found}, measured ${samples}× on ${where}`,
        adviceOn.get(metric) ?? 'This metric comes from the application: see its documentation.',
      );
    });
  return [...conflicts, ...raised];
}

const adviceOn = new Map<string, string>([
  ['coordinationLatency', "'quorate validators' shows which validator is slow. Check its disk and its network."],
  [
    'callLatency',
    "The called agents are slow or overloaded. 'quorate agents' lists them, and 'quorate breakers' shows which fail.",
  ],
  ['eventLoopLag', 'A long computation is blocking one of those processes. Move it to a worker thread.'],
  ['cpu', 'Those processes are short of CPU. Start more nodes, or reduce their load.'],
  ['memory', 'Check those processes for a memory leak. A restart helps temporarily.'],
  ['mailboxDepth', 'Agents receive more messages than they can handle: start more of them, or limit their callers.'],
  ['variableSkew', 'A node has not contributed for a long time. Check that its tuner is running.'],
  ['replicationLag', "Replication is delayed. Check the members ('quorate members') and the network between them."],
]);

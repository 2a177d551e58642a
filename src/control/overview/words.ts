/** Phrases and colours that the command line and the dashboard share. Pure. */

import { type ChannelStatus, isLate } from '../../base/reporting/channel-status.ts';
import { notApprovedGroup } from '../../base/reporting/error-group.ts';
import { duration } from '../../base/reporting/figures.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import { termFor } from '../../base/terms.ts';
import type { FailureGroup, Pause, PauseRow } from './application-rows.ts';
import type {
  AgentRow,
  GroupLimits,
  Hold,
  HomeRow,
  KindRow,
  Overview,
  RoundRow,
  RunRow,
  ScheduleRow,
} from './overview.ts';

/** Formats the limits of a group: `2 at once, 1 in 60 s`. Returns '' if there are none. */
export function limitsInWords({ concurrency, requestsPerSecond: rate, burst }: GroupLimits = {}): string {
  // A lifted limit is `Infinity`, and `null` after JSON.
  const isSet = (limit: number | undefined): limit is number => Number.isFinite(limit);
  return [
    ...(isSet(concurrency) ? [`${concurrency} at once`] : []),
    ...(isSet(rate) ? [rate >= 1 ? `${Number(rate.toPrecision(4))} a second` : `1 in ${duration(1_000 / rate)}`] : []),
    ...(isSet(rate) && isSet(burst) ? [`bursts of ${burst}`] : []),
  ].join(', ');
}

export const heldBackInWords = {
  paused: 'the pause',
  concurrency: 'its concurrency',
  order: 'an earlier task',
  rate: 'its rate',
} as const;

const roughly = (ms: number): string => duration(Math.max(1, Math.round(ms / 1_000)) * 1_000);

/** Says when a schedule ticks next, and how its last tick went. */
export function ticksInWords({ state, next, last }: ScheduleRow, now: number): string {
  const coming = state === 'active' && next !== undefined ? `next in ${roughly(next - now)}` : state;
  return last === undefined ? coming : `${coming}; ${roughly(now - last.at)} ago: ${last.state}`;
}

export function toneOfSchedule({ state, last }: ScheduleRow): Tone {
  if (state === 'stalled' || last?.state === 'failed') return 'bad';
  if (state !== 'active') return 'quiet';
  return last?.state === 'missed' || last?.state === 'skipped' ? 'doubtful' : 'good';
}

const roundEnds = {
  complete: 'complete',
  deadline: 'ended at its deadline',
  settled: 'ended early, with a certain outcome',
  withdrawn: 'withdrawn',
} as const;

export function roundInWords({ end, asked, awaited, deadlineAt }: RoundRow, now: number): string {
  const [all, missing] = [asked, awaited].map((count) => count.toLocaleString('en-US'));
  if (end !== undefined) return `${roundEnds[end]}; ${all} asked`;
  return `waits for ${missing} of ${all}; ends in ${roughly(deadlineAt - now)}`;
}

export const toneOfRound = ({ end }: RoundRow): Tone =>
  end === undefined ? 'doubtful' : end === 'withdrawn' ? 'quiet' : 'good';

export function toneOfHome({ state, isEdge, findings, validators, present }: HomeRow): Tone {
  if (findings.some(({ level }) => level === 'fail') || (state !== 'up' && !isEdge)) return 'bad';
  return findings.length > 0 || present.length < validators.length ? 'doubtful' : 'good';
}

export const kindInWords = ({ agents, awake, expired }: KindRow): string =>
  `${awake.toLocaleString('en-US')} awake, ${(agents - awake).toLocaleString('en-US')} asleep` +
  (expired === undefined ? '' : `, ${expired.toLocaleString('en-US')} expired`);

export const homeInWords = (name: string): string => (name === '' ? '(root)' : name);

export const channelInWords = ({ from, to }: ChannelStatus): string =>
  `${homeInWords(from)} → ${to === undefined ? '(unknown)' : homeInWords(to)}`;

export const backlogOfChannel = ({ backlog, ageMs }: ChannelStatus): string =>
  backlog === 0 ? 'nothing waits' : `${backlog} waiting, up to ${duration(ageMs)}`;

export const toneOfChannel = (channel: ChannelStatus): Tone =>
  channel.losses.length > 0 || channel.refused
    ? 'bad'
    : isLate(channel) || channel.why !== undefined
      ? 'doubtful'
      : 'good';

/** Says which homes a list lacks. Returns undefined if it is whole. */
export function absenceInWords(absent: readonly string[] = []): string | undefined {
  if (absent.length === 0) return undefined;
  const named = absent.slice(0, 3).map((name) => name || 'the root');
  return `without ${named.join(', ')}${absent.length > 3 ? ` and ${absent.length - 3} more` : ''}, which did not answer`;
}

export function stateOfHome({ state, isEdge, isClosed }: Pick<HomeRow, 'state' | 'isEdge' | 'isClosed'>): string {
  const words = state === 'noQuorum' ? 'no quorum' : state === 'absent' && isEdge ? 'offline' : state;
  return isClosed ? `${words}, closed` : words;
}

/** Counts all agents, and returns those that no row of `kinds` stands for. */
export function censusOf({ agents, kinds = [] }: Overview): { readonly total: number; readonly others: AgentRow[] } {
  const counted = new Set<string | undefined>(kinds.map(({ kind }) => kind));
  const others = agents.filter(({ kind }) => !counted.has(kind));
  return { total: kinds.reduce((sum, kind) => sum + kind.agents, others.length), others };
}

/** Whether a run has failed against the will of people, and neither a parent nor a rerun has taken that up. */
export const isLeftFailed = ({ state, isRejected, parent, rerunAs }: RunRow): boolean =>
  state === 'failed' && !isRejected && (parent ?? rerunAs) === undefined;

/** Orders runs for a list that shows only a few: the failed ones, those under way, and then the rest. */
export function notableFirst(runs: readonly RunRow[]): RunRow[] {
  const rankOf = (run: RunRow): number =>
    isLeftFailed(run) ? 0 : run.endedAt === undefined && run.state !== 'queued' ? 1 : 2;
  return runs.toSorted((a, b) => rankOf(a) - rankOf(b));
}

/** How a state is coloured. */
export type Tone = 'good' | 'doubtful' | 'bad' | 'quiet';

const tones: Readonly<Record<string, Tone>> = {
  ...Object.fromEntries(
    ['alive', 'healthy', 'closed', 'ok', 'running', 'done', 'good', 'held', 'awake'].map((word) => [word, 'good']),
  ),
  ...Object.fromEntries(
    ['unreachable', 'unhealthy', 'open', 'critical', 'failed', 'stuck', 'halted', 'bad', 'broken'].map((word) => [
      word,
      'bad',
    ]),
  ),
  ...Object.fromEntries(
    ['left', 'removed', 'cancelled', 'ended', 'plain', 'ready', 'asleep', 'queued'].map((word) => [word, 'quiet']),
  ),
};
export const toneOf = (state: string): Tone => tones[state] ?? 'doubtful';

/** Names a holder or a waiter. What a run holds belongs to no node. */
export function holderInWords({ node, run, agent }: Hold, nameOf: (node: string) => string): string {
  if (run !== undefined) return agent ?? run;
  return agent === undefined ? nameOf(node) : `${agent} on ${nameOf(node)}`;
}

/** The terms for the failed runs that the overview counts. */
export const unrepaired: readonly string[] = ['state=failed', 'rerun=false', 'child=false', 'since=24h'];

/** A rejected approval ends its run as the person has meant it to. */
export const notRejected = termFor('error', notApprovedGroup).replace('=', '!=');

export const isBulkChange = ({ workflow }: Pick<RunRow, 'workflow'>): boolean => workflow === 'quorate.bulk';

export const sourceOfFailures = ({ workflow, release }: FailureGroup): string =>
  `${nameOfWorkflow(workflow)}${release === undefined ? '' : `, release ${release}`}`;

const pauseOfKind = ({ pauses = [] }: Pick<Overview, 'pauses'>, kind: string): PauseRow | undefined =>
  pauses.find((pause) => pause.kind === kind && pause.id === undefined);

export const pauseInWords = ({ by, reason }: Pick<Pause, 'by' | 'reason'>): string =>
  `Paused${by ? ` by ${by}` : ''}${reason ? `: ${reason}` : ''}`;

export const isPaused = (all: Pick<Overview, 'pauses' | 'workPauses'>, sort: string, name: string): boolean =>
  sort === 'kind'
    ? pauseOfKind(all, name) !== undefined
    : (all.workPauses ?? []).some((pause) => pause.sort === sort && pause.name === name);

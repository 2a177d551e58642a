import { takeFirst } from '../../base/collections/take-first.ts';
import { explainThrown } from '../../base/thrown.ts';
import type { Mesh } from '../../node/mesh.ts';
import { act } from './actions.ts';
import type { AgentPage, AlarmRow, StreamRow } from './details.ts';
import { short } from './local-state.ts';
import { rowsOf, type WaitOptions } from './runs.ts';
import { timingOf } from './schedules.ts';

type ItemOf<List> = List extends AsyncIterable<infer One> ? One : never;
type Schedule = ItemOf<ReturnType<Mesh['schedules']['list']>>;
type Stream = ItemOf<ReturnType<Mesh['streams']['list']>>;

const maxRuns = 20;
const maxNames = 100;

export async function readBelongings(
  mesh: Mesh,
  agent: string,
  waitOptions: WaitOptions,
): Promise<Pick<AgentPage, 'alarms' | 'runs' | 'streams' | 'more'>> {
  const ofAlarms = `quorate/alarms/${agent.replace(/[%#]/g, encodeURIComponent)}#`;
  const ofStreams = `${agent}/`;
  const [alarms, streams, runs] = await Promise.all([
    takeFirst(mesh.schedules.list({ prefix: ofAlarms, ...waitOptions }), maxNames),
    takeFirst(mesh.streams.list({ prefix: ofStreams, ...waitOptions }), maxNames),
    mesh.workflows.list({ agent, limit: maxRuns, ...waitOptions }),
  ]);
  return {
    alarms: alarms.map((alarm) => alarmRow(alarm.name.slice(ofAlarms.length), alarm)),
    runs: await rowsOf(mesh, runs, waitOptions),
    streams: streams
      .toSorted((a, b) => b.changedAt - a.changedAt)
      .map((stream) => streamRow(stream.name.slice(ofStreams.length), stream))
      // The others belong to an agent with a longer key.
      .filter(({ name }) => !name.includes('/')),
    more: {
      ...(alarms.length === maxNames && {
        alarms: act('List', 'schedules list', {}, { flags: { prefix: ofAlarms } }).command,
      }),
      ...(runs.length === maxRuns && { runs: act('List', 'workflows list', {}, { flags: { agent } }).command }),
      ...(streams.length === maxNames && { streams: act('List', 'streams list', { prefix: ofStreams }).command }),
    },
  };
}

function alarmRow(
  name: string,
  { definition, next: [next], recent: [last], problem, isSuspended }: Schedule,
): AlarmRow {
  const error = isSuspended ? 'suspended while its user is banned' : (problem?.message ?? last?.error);
  return { name, method: definition.method, when: timingOf(definition), next, error: error && short(error) };
}

function streamRow(name: string, { state, items, bytes, changedAt, error }: Stream): StreamRow {
  return { name, state, items, bytes, changedAt, error: error && short(explainThrown(error)) };
}

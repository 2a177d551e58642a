/** Turns the lines of an agent into what the validators store. */
import { hash } from 'node:crypto';
import { scheduleOfAlarm } from '../../../agents/shared/alarms/mesh-alarms.ts';
import { encodeInput } from '../../../agents/shared/states/agent-records.ts';
import { type ListEdit, maxListName, maxLists } from '../../../agents/shared/states/commands.ts';
import { encodeState } from '../../../agents/shared/states/state-store.ts';
import { withVersion } from '../../../agents/shared/states/stored-form.ts';
import { encodeLarge, encodeState as encodeTrusted } from '../../../base/encoding/codec.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import { checkAgentId } from '../../../crdt/registry/record.ts';
import { maxAlarmName } from '../../../work/schedules/alarm-names.ts';
import { storedForm } from '../../../work/schedules/definition.ts';
import type { ExportedAlarm, LineOf } from '../format/lines.ts';
import type { AgentContent } from '../validator/import-commands.ts';

/** Lists are stored in segments of about this size, so that reading a few items does not load all. */
const segmentBytes = 256 << 10;
/** Segments grow beyond that size rather than beyond this number, because one command refers to all of them. */
const maxSegments = 128;

const refuse = (message: string): QuorateError => new QuorateError('INVALID_ARGUMENT', message);

/** Rejects with `INVALID_ARGUMENT`, or with an error of encoding. Equal agents give equal content. */
export async function contentOfAgent(
  line: LineOf<'agent'>,
  parts: readonly LineOf<'items'>[],
  now: number,
): Promise<AgentContent> {
  const { id, kind, stateVersion = 1, state, removed, input, lists = [], alarms = [] } = line;
  checkAgentId(id);
  if (state === undefined && line.savedAt !== undefined)
    throw refuse('It has savedAt, but no state. Add the state, or remove savedAt to reset the agent.');
  if (lists.length > maxLists) throw refuse(`It has ${lists.length} lists, and ${maxLists} is the limit.`);
  const whole = byName('list', lists, maxListName).map((list) => ({
    name: list.name,
    items: 'items' in list ? list.items : parts.flatMap((part) => (part.list === list.name ? part.items : [])),
  }));
  const content = {
    type: 'agent' as const,
    name: id,
    of: kind,
    state: state === undefined ? undefined : encodeState(id, withVersion(stateVersion, state, removed)),
    input: encodeInput(id, input),
    lists: segmentsOf(whole),
    alarms: await Promise.all(byName('alarm', alarms, maxAlarmName).map((alarm) => storedAlarm(id, alarm, now))),
  };
  return { ...content, digest: hash('sha256', encodeTrusted([content, line.at]), 'base64url').slice(0, 22) };
}

function byName<Named extends { readonly name: string }>(what: string, all: readonly Named[], most: number): Named[] {
  const sorted = all.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  for (const [at, { name }] of sorted.entries()) {
    if (name.length > most) throw refuse(`The name of its ${what} '${name}' has over ${most} characters.`);
    if (name === sorted[at + 1]?.name) throw refuse(`It has the ${what} '${name}' twice. Remove one.`);
  }
  return sorted;
}

function segmentsOf(lists: readonly { readonly name: string; readonly items: readonly Value[] }[]): ListEdit[] {
  const measured = lists.map(({ name, items }) => ({
    name,
    items,
    sizes: items.map((item) => encodeLarge(`An item of the list '${name}'`, item).length),
  }));
  const total = measured.flatMap(({ sizes }) => sizes).reduce((sum, size) => sum + size, 0);
  const bytesEach = Math.max(segmentBytes, total / maxSegments);
  const edits: ListEdit[] = [];
  for (const { name, items, sizes } of measured) {
    let from = 0;
    let bytes = 0;
    for (const [at, size] of sizes.entries()) {
      bytes += size;
      if (bytes < bytesEach && at < items.length - 1) continue;
      const some = items.slice(from, at + 1);
      edits.push([name, from, some.length, encodeLarge(`A part of the list '${name}'`, some)]);
      from = at + 1;
      bytes = 0;
    }
  }
  return edits;
}

async function storedAlarm(agent: string, { name, isPaused = false, subject, ...options }: ExportedAlarm, now: number) {
  const schedule = scheduleOfAlarm(agent, name, options);
  const stored = await storedForm(schedule.subject, schedule.definition, now, { lastThrow: schedule.lastThrow });
  return { name, ...stored, isPaused, subject };
}

/** The wait of `flow.ask`. The validators store the id of the round as its value. */
import * as v from 'valibot';
import { ignoring } from '../../base/catching.ts';
import { planStep, sizedPlanStep } from '../../base/forwarding.ts';
import type { Value } from '../../base/value.ts';
import { abortCode } from '../../work/workflows/failures.ts';
import { delay, timeOf } from '../../work/workflows/handles/delays.ts';
import { noteHas } from '../../work/workflows/journal/activity.ts';
import { maxToldBytes } from '../../work/workflows/journal/commands.ts';
import { gatheringOf } from '../../work/workflows/journal/rows/waits.ts';
import {
  type Delay,
  type OpenWait,
  type Outage,
  spareAmong,
  type WaitKind,
  type WaitReader,
} from '../../work/workflows/wait-kind.ts';
import { outageOf } from '../../work/workflows/waits/outage.ts';
import { answersOf, endedRoundSchema } from './records/answers.ts';
import { findRound, firstMissing } from './records/reading.ts';
import { leaveRound } from './validator/retention.ts';
import { idOf, isOpen, roundAt } from './validator/rows.ts';

/** A delay names and follows this many of the missing participants. */
const maxNamed = 5;
/** Each round multiplies the reads of a status, so the participants of a deeper one are only named. */
const maxDepth = 1;

export const roundWait: WaitKind = {
  name: 'round',
  holdings: [],
  withdraw: leaveRound,
  waitsFor({ run, call }, rows) {
    const round = roundAt(rows, run, call);
    if (!isOpen(round)) return undefined;
    const { threshold, weight } = round;
    return { ...gatheringOf(roundWait, idOf(round)), lacks: threshold === undefined ? undefined : threshold - weight };
  },
  // The validators tell the asker about its round in notes.
  meaningOfNote: (note) => (noteHas('id', note, maxToldBytes) ? 'waits' : undefined),
  agentOfNote: undefined,
  timeout: 'deadline',
  searchedBy: 'nobody',
  async readGathering({ id, lacks = Number.POSITIVE_INFINITY }, { client }, options) {
    const round = await findRound(client, { id }, options);
    if (round === undefined || round.end !== undefined) return undefined;
    const missing = await firstMissing(client, id, round.participants, options);
    const weights = missing.map(({ weight }) => weight);
    return {
      name: round.name,
      missing: missing.flatMap(({ run }) => (run === undefined ? [] : { of: 'run', id: run })),
      spare: spareAmong(weights, lacks),
      deadlineMs: round.deadlineAt - round.openedAt,
      stamp: id,
    };
  },
  status: { delay: 'round', listedAs: undefined, needsPerson: false, explain },
  step: {
    kind: 'round',
    show: ({ result }) =>
      v.is(endedRoundSchema, result)
        ? { result: { end: result.end, answers: answersOf(result) as unknown as Value } }
        : {},
  },
  rerun: {
    freedBy: undefined,
    blamedFor: { done: [], failed: ['TIMED_OUT', abortCode] },
    asking: { ownSteps: () => [planStep, sizedPlanStep], outageIn },
  },
  namedBy: 'rounds.named',
  onDeletion: 'resolves',
  acrossHomes: 'direct',
  acrossLink: 'works',
};

function outageIn(round: Value): Outage | undefined {
  if (!v.is(endedRoundSchema, round)) return undefined;
  // A round that its rule has ended early did not wait for the rest.
  const awaited = answersOf(round).filter(({ state }) => state !== 'late' || round.end !== 'settled');
  const answered = awaited.filter(({ state }) => state === 'answered' || state === 'abstained');
  return outageOf(answered.length, awaited.length);
}

/** Names the first missing participants, and tells the gravest trouble among their answers. */
async function explain(wait: OpenWait, reader: WaitReader): Promise<Delay | undefined> {
  const { store, options } = reader;
  const round = typeof wait.value === 'string' ? await findRound(store.client, { id: wait.value }, options) : undefined;
  if (round === undefined) return undefined;
  const { id, name, participants, responded } = round;
  if (round.end !== undefined)
    return delay('round', `Its round '${name}' has ended. The answers are being fetched, and checked by its schema.`);
  const missing = await firstMissing(store.client, id, maxNamed, options).catch(ignoring('NOT_FOUND'));
  if (!missing?.length) return undefined;
  const first = await Promise.all(
    missing.map(async ({ agent, subject, run }) => ({
      who: agent ?? subject,
      run,
      its: await ofAnswer(wait, reader, run),
    })),
  );
  const count = participants - responded;
  const more = count > first.length ? ` and ${count - first.length} more` : '';
  const text = `Its round '${name}' waits for ${count} of ${participants}: ${first.map(({ who }) => who).join(', ')}${more}.`;
  const until = timeOf(round.deadlineAt);
  const held = first.find(({ its }) => its?.needsRepair) ?? first.find(({ its }) => its !== undefined);
  if (held?.its === undefined) return delay('round', text, { until });
  const { needsRepair, message } = held.its;
  const why = `The answer of ${held.who} ${needsRepair ? 'cannot go on' : 'waits'}: ${message}`;
  return delay('round', `${text} ${why}`, { until, run: held.run, needsRepair });
}

/** A person answers without a `run`. */
async function ofAnswer(wait: OpenWait, reader: WaitReader, run: string | undefined): Promise<Delay | undefined> {
  if (run === undefined || wait.depth > maxDepth) return undefined;
  const its = await reader.follow(wait, run);
  if (its === 'away') return delay('home', 'Its home does not answer. It goes on when that is back.');
  return its === 'missing' ? undefined : its;
}

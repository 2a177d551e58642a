/** The schedules, and the details of one. */

import type { ScheduleRow, TickRow } from '../control/overview/overview.ts';
import { type Tone, ticksInWords, toneOf, toneOfSchedule } from '../control/overview/words.ts';
import { Acts } from './acts.tsx';
import { count, Dot, Facts, Few, linkTo, Section, Title, timeOf, useMesh } from './pieces.tsx';
import { useAnswer } from './polling.ts';

const order: readonly Tone[] = ['bad', 'doubtful', 'good', 'quiet'];
const rankOf = (schedule: ScheduleRow): number => order.indexOf(toneOfSchedule(schedule));

export function Schedules() {
  const { mesh, now } = useMesh();
  if (mesh.schedules.length === 0) return null;
  const note = mesh.schedules.length >= 100 ? "the first by name; 'quorate schedules' lists all" : undefined;
  return (
    <Section title="Schedules" note={note}>
      <Few of={mesh.schedules.toSorted((a, b) => rankOf(a) - rankOf(b))} most={6}>
        {(some) => (
          <ul class="rows">
            {some.map((schedule) => (
              <li key={schedule.name}>
                <Dot tone={toneOfSchedule(schedule)} />
                <div>
                  <a href={linkTo('schedule', schedule.name)}>
                    <b>{schedule.name}</b>
                  </a>{' '}
                  <small>
                    {schedule.target.sort} {schedule.target.name}, {schedule.when}
                  </small>
                  <p>{ticksInWords(schedule, now)}</p>
                </div>
              </li>
            ))}
          </ul>
        )}
      </Few>
    </Section>
  );
}

interface Details {
  readonly definition: { readonly missed: string; readonly overlap: string };
  readonly next: readonly number[];
  readonly recent: readonly (TickRow & { readonly isTriggered: boolean })[];
  readonly counts: Readonly<Record<string, number>>;
  readonly queued: number;
}

export function ScheduleSheet({ id }: { readonly id: string }) {
  const found = useMesh().mesh.schedules.find(({ name }) => name === id);
  const { answer, problem: unread } = useAnswer<Details>('schedules show', { name: id }, JSON.stringify(found));
  if (found === undefined) return <Title sort="schedule">{`${id} is gone`}</Title>;
  const { state, when, target, problem, acts } = found;
  const counts = Object.entries({ ...answer?.counts, queued: answer?.queued ?? 0 }).filter(([, number]) => number > 0);
  return (
    <>
      <Title sort="schedule">{id}</Title>
      <p class="lead state">
        <Dot tone={state === 'active' ? 'good' : toneOfSchedule(found)} />
        {state}
      </p>
      {(problem ?? unread) !== undefined && <p class="lost">{problem?.message ?? unread}</p>}
      <Acts acts={acts} />
      <Facts
        of={{
          When: when,
          Starts: `${target.sort} ${target.name}`,
          'If missed': answer?.definition.missed,
          'If busy': answer?.definition.overlap,
          Ticks: counts.map(([what, number]) => `${count(number)} ${what}`).join(', '),
        }}
      />
      {answer !== undefined && answer.next.length > 0 && <h3>Next</h3>}
      <ol>
        {answer?.next.map((at) => (
          <li key={at}>{timeOf(at)}</li>
        ))}
      </ol>
      {answer !== undefined && answer.recent.length > 0 && <h3>Last</h3>}
      <ol class="rows">
        {answer?.recent.map(({ at, state: outcome, id: work, error, isTriggered }) => (
          <li key={`${at} ${work}`}>
            <Dot tone={outcome === 'open' ? 'good' : outcome === 'forgotten' ? 'quiet' : toneOf(outcome)} />
            <div>
              {work !== undefined && target.sort === 'workflow' ? (
                <a href={linkTo('run', work)}>{timeOf(at)}</a>
              ) : (
                timeOf(at)
              )}{' '}
              <small>
                {outcome}
                {isTriggered && ', triggered'}
              </small>
              {error !== undefined && <p>{error}</p>}
            </div>
          </li>
        ))}
      </ol>
    </>
  );
}

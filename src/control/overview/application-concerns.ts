/** The concerns about kinds of agents, workflows and chains. Pure. */
import type { Finding } from '../../base/reporting/finding.ts';
import { few, plural } from '../text.ts';
import { type Action, pausingOf, pausingWorkflow, stoppingOf } from './actions.ts';
import type { FailureGroup, PauseRow } from './application-rows.ts';
import { nameOfRun } from './names.ts';
import type { Concern, Overview } from './overview.ts';
import { isPaused, pauseInWords } from './words.ts';
import { isConcerning, maxEach, maxNamed } from './work-concerns.ts';

type Parts = Pick<Overview, 'failures' | 'pauses' | 'workPauses' | 'schedules'>;
type About = NonNullable<Finding['about']>;

const offerPause = ({ sort, name }: About, parts: Parts): Action[] =>
  sort === 'chain' || isPaused(parts, sort, name) ? [] : [(sort === 'kind' ? pausingOf : pausingWorkflow)(name)];

/** Reports the failures of each kind or workflow as one concern. Routine ones are a concern only while they are new. */
export function* ofFailures(parts: Parts, now: number): Generator<Concern> {
  // `ofSchedules` reports these.
  const ticks = new Set(parts.schedules.map(({ state, last }) => state === 'active' && last?.id));
  const shown = (parts.failures?.groups ?? [])
    .filter((group) => isConcerning(group, now))
    .filter(({ count, run }) => count > 1 || !ticks.has(run))
    .sort((a, b) => Number(b.isTrouble) - Number(a.isTrouble));
  const byOwner = Map.groupBy(shown, ({ sort, name }) => `${sort} ${name}`);
  for (const errors of byOwner.values()) {
    const { sort, name, isTrouble } = errors[0] as FailureGroup;
    const count = errors.reduce((sum, group) => sum + group.count, 0);
    yield {
      sort: isTrouble ? 'broken' : 'doubtful',
      what: `${parts.failures?.others ? 'At least ' : ''}${plural(count, sort === 'kind' ? 'call' : 'run')} of ${name} failed`,
      count,
      errors,
      acts: offerPause({ sort, name }, parts),
      about: { sort, id: name },
    };
  }
}

/** Several paused agents of one kind are one concern. */
export function* ofPauses({ pauses = [], workPauses = [] }: Parts): Generator<Concern> {
  for (const pause of workPauses.slice(0, maxEach)) {
    const { sort, name, since, acts } = pause;
    const [title, work] = sort === 'queue' ? ['Queue', 'Tasks'] : ['Workflow', 'Runs'];
    const told = { what: `${title} ${name} is paused`, why: pauseInWords(pause), since, acts };
    const advice = `${work} are stored, and go on when the pause ends.`;
    yield { sort: 'stuck', isUrgent: true, ...told, advice, about: { sort, id: name } };
  }
  const alike = Map.groupBy(pauses, ({ kind, id }) => `${id === undefined} ${kind}`);
  for (const all of alike.values().take(maxEach)) {
    const first = all[0] as PauseRow;
    const { kind, id, since, acts } = first;
    const ids = all.map((pause) => `${pause.id}`);
    const told =
      all.length === 1
        ? { what: `${id ?? kind} is paused`, why: pauseInWords(first), acts }
        : { what: `Agents of ${kind} are paused`, why: few(ids, maxNamed) };
    const advice = 'Calls are stored, and run when the pause ends.';
    yield { sort: 'stuck', isUrgent: true, ...told, advice, since, about: { sort: 'kind', id: kind } };
  }
}

const titles: Readonly<Record<string, (name: string) => string>> = {
  retries: (name) => `A step of ${name} keeps failing`,
  backlog: (name) => `The backlog of ${name} keeps growing`,
  chains: (id) => `The chain of ${nameOfRun({ id })} keeps growing`,
};

/** Reports what the health of any node says about the application. Several nodes may say the same. */
export function ofReported(findings: readonly Finding[], parts: Parts): Iterable<Concern> {
  const concerns = new Map<string, Concern>();
  for (const { check, about, found: why, since } of findings) {
    const title = titles[check.replace(/^(home|zone) /, '')];
    if (about === undefined || title === undefined) continue;
    const { sort, name: id } = about;
    // A pause explains a backlog and ends retries, and is a concern itself.
    if (isPaused(parts, sort, id)) continue;
    const acts = sort === 'chain' ? [stoppingOf(id)] : offerPause(about, parts);
    const item = { sort: sort === 'chain' ? 'run' : sort, id } as const;
    concerns.set(`${check} ${id}`, { sort: 'broken', what: title(id), why, since, acts, about: item });
  }
  return concerns.values().take(maxEach);
}

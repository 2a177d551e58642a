/** The kinds of agents and the workflows, each with plots of its recent runs, its errors and its pauses. */
import { type KindActivity, seriesLength, stepMs } from '../base/reporting/activity.ts';
import { duration } from '../base/reporting/figures.ts';
import { termFor } from '../base/terms.ts';
import { pausingOf, pausingWorkflow } from '../control/overview/actions.ts';
import type { FailureGroup, PauseRow, WorkPauseRow } from '../control/overview/application-rows.ts';
import { type Measure, measuresOf } from '../control/overview/measures.ts';
import type { Overview } from '../control/overview/overview.ts';
import {
  absenceInWords,
  isPaused,
  kindInWords,
  notRejected,
  pauseInWords,
  unrepaired,
} from '../control/overview/words.ts';
import { Acts } from './acts.tsx';
import { Errors } from './errors.tsx';
import { trueId } from './link.ts';
import { Concerns } from './now.tsx';
import { Ago, count, Dot, Few, linkTo, NodeName, plural, SearchLink, Section, Title, useMesh } from './pieces.tsx';

/** A kind of agents, or a workflow. */
type Owner = Pick<KindActivity, 'sort' | 'name'>;

const keyOf = ({ sort, name }: Owner): string => `${sort} ${name}`;
const plotted = duration(seriesLength * stepMs);

const errorsOf = ({ failures }: Overview, owner: Owner): FailureGroup[] =>
  failures?.groups.filter((group) => keyOf(group) === keyOf(owner)) ?? [];

/** Those with a concern come first, and idle ones last. Otherwise they go by name, so that they keep their places. */
function ownersOf({ kinds, activity, failures, concerns }: Overview): Owner[] {
  const all: Owner[] = [
    ...kinds.map(({ kind }) => ({ sort: 'kind', name: kind }) as const),
    ...(activity?.kinds ?? []),
    ...(failures?.groups ?? []),
  ];
  const troubled = new Set(concerns.map(({ about }) => `${about?.sort} ${about?.id}`));
  const active = new Set(activity?.kinds.map(keyOf));
  const rankOf = (key: string): number => (troubled.has(key) ? 0 : active.has(key) ? 1 : 2);
  return [...new Map(all.map((owner) => [keyOf(owner), owner]))]
    .sort(([a], [b]) => rankOf(a) - rankOf(b) || a.localeCompare(b))
    .map(([, { sort, name }]) => ({ sort, name }));
}

export function Application() {
  const { mesh } = useMesh();
  const owners = ownersOf(mesh);
  const others = mesh.failures?.others ?? 0;
  const absence = absenceInWords([...new Set([...mesh.absent, ...(mesh.failures?.absent ?? [])])]);
  if (owners.length === 0) return null;
  return (
    <Section title="Application" note={[`The last ${plotted}`, absence].filter(Boolean).join(', ')}>
      <Few of={owners} most={6}>
        {(some) => some.map((owner) => <Card key={keyOf(owner)} {...owner} />)}
      </Few>
      <Few of={mesh.activity?.silent ?? []} most={3}>
        {(some) =>
          some.map(({ node, why }) => (
            <p key={node} class="soft">
              The plots lack the runs of <NodeName id={node} />: {why}
            </p>
          ))
        }
      </Few>
      {others > 0 && (
        <p class="soft">
          The counts lack {plural(others, 'run')} with rarer errors.{' '}
          <SearchLink terms={[...unrepaired, notRejected].join(' ')}>List all failed runs</SearchLink>
        </p>
      )}
    </Section>
  );
}

function Card(owner: Owner) {
  const { mesh } = useMesh();
  const { sort, name } = owner;
  const row = sort === 'kind' ? mesh.kinds.find(({ kind }) => kind === name) : undefined;
  const failed = errorsOf(mesh, owner).reduce((sum, group) => sum + group.count, 0);
  return (
    <a class="card" href={linkTo(sort, name)}>
      <header>
        <b>{name}</b>
        {isPaused(mesh, sort, name) && <small class="tag doubtful">paused</small>}
        {failed > 0 && <small class="tag bad">{count(failed)} failed</small>}
        <small>{row === undefined ? sort : kindInWords(row)}</small>
      </header>
      <Measures {...owner} />
    </a>
  );
}

function Measures(owner: Owner) {
  const { activity } = useMesh().mesh;
  if (activity === undefined) return null;
  const recent = activity.kinds.find((one) => keyOf(one) === keyOf(owner));
  if (recent === undefined) return <p class="soft">No node reports a run that ended in the last {plotted}.</p>;
  return (
    <div class="measures">
      {measuresOf(recent).map((measure) => (
        <Plot key={measure.label} {...measure} />
      ))}
    </div>
  );
}

/** Draws a series from zero to its peak. */
function Plot({ label, series, current, peak }: Measure) {
  const most = Math.max(...series);
  const line = series.map((value, at) => `${at} ${(1 - value / (most || 1)).toFixed(3)}h1`).join('L');
  return (
    <figure class={most === 0 ? 'quiet' : label === 'Failures' ? 'bad' : undefined}>
      <figcaption>
        <small>{label}</small> <b>{current}</b>
      </figcaption>
      <svg viewBox={`0 0 ${series.length} 1`} preserveAspectRatio="none" aria-hidden="true">
        <path class="area" d={`M${line}V1H0Z`} />
        <path d={`M${line}`} />
      </svg>
      {most > 0 && <small>peak {peak}</small>}
    </figure>
  );
}

export function Pauses({ of }: { readonly of: readonly (PauseRow | WorkPauseRow)[] }) {
  if (of.length === 0) return null;
  return (
    <Few of={of} most={3}>
      {(some) => (
        <ul class="concerns">
          {some.map((pause) => (
            <li key={pause.acts[0]?.label}>
              <Dot tone="doubtful" />
              <div>
                <p>{pauseInWords(pause)}</p>
                <Acts acts={pause.acts} />
              </div>
              <Ago at={pause.since} />
            </li>
          ))}
        </ul>
      )}
    </Few>
  );
}

/** The top of the sheet of a kind or a workflow. */
export function Activity(owner: Owner) {
  const { mesh } = useMesh();
  const { sort, name } = owner;
  const errors = errorsOf(mesh, owner);
  const questions = mesh.concerns.filter(
    (one) => one.sort === 'decide' && one.about?.sort === sort && one.about.id === name,
  );
  const pauses =
    sort === 'kind'
      ? mesh.pauses?.filter(({ kind }) => kind === name)
      : mesh.workPauses?.filter((pause) => pause.sort === sort && pause.name === name);
  return (
    <>
      <p class="soft">
        <SearchLink terms={termFor(sort, trueId(name))}>List its runs</SearchLink>
      </p>
      {!isPaused(mesh, sort, name) && <Acts acts={[(sort === 'kind' ? pausingOf : pausingWorkflow)(trueId(name))]} />}
      <Pauses of={pauses ?? []} />
      <Concerns of={questions.map(({ about: _, ...concern }) => concern)} />
      <h3>The last {plotted}</h3>
      <Measures {...owner} />
      {errors.length > 0 && <h3>Failed in the last day, and not run again</h3>}
      <Errors of={errors} />
    </>
  );
}

export function WorkflowSheet({ id }: { readonly id: string }) {
  return (
    <>
      <Title sort="workflow">{id}</Title>
      <Activity sort="workflow" name={id} />
    </>
  );
}

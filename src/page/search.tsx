/** The search. Terms select runs or agents. Other text finds the items of the overview, and agents by key or capability. */

import { useEffect, useState } from 'preact/hooks';
import { printable } from '../base/reporting/printable.ts';
import { nameOfWorkflow } from '../base/reporting/run-names.ts';
import { termFor } from '../base/terms.ts';
import type { AgentPage, FoundPage, KeyedRow, SelectedRun } from '../control/overview/details.ts';
import { toneOfLink, troubleInWords } from '../control/overview/fleet.ts';
import { nameOfRun } from '../control/overview/names.ts';
import type { Overview } from '../control/overview/overview.ts';
import { absenceInWords, kindInWords, toneOf, toneOfRound, toneOfSchedule } from '../control/overview/words.ts';
import { agentFound, type Found, FoundList } from './found.tsx';
import { keysPerPage } from './keyed.tsx';
import { trueId } from './link.ts';
import { linkTo, Problem, useMesh } from './pieces.tsx';
import { typingPauseMs, useAnswer } from './polling.ts';
import { runFound, Selected } from './selected.tsx';

/** Text that has a field with an operator, or is JSON. The `~` of a run's id follows a slash or a colon. */
const terms = /(^|\s)[\p{L}\w.$-]+\s*(!=|[=<>~])|^[[{]/u;

/** Shows the search results. The arrow keys move between them, and `onLeave` returns the focus to the search field. */
export function Results({ of, onLeave }: { readonly of: string; readonly onLeave: () => void }) {
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step === undefined && event.key !== 'Escape') return;
    event.preventDefault();
    const links = [...document.querySelectorAll<HTMLElement>('#results a')];
    const next = step === undefined ? -1 : links.indexOf(event.target as HTMLElement) + step;
    if (next < 0) onLeave();
    else links[next]?.focus();
  };
  return (
    <section id="results" aria-label="Search results" onKeyDown={onKeyDown}>
      {terms.test(of.trim()) ? <ByTerms typed={of.trim()} /> : <ByName of={of} />}
    </section>
  );
}

function ByTerms({ typed }: { readonly typed: string }) {
  const [where, setWhere] = useState<string>();
  const [preferred, prefer] = useState<string>();
  useEffect(() => {
    const timer = setTimeout(() => setWhere(typed), typingPauseMs);
    return () => clearTimeout(timer);
  }, [typed]);
  if (where !== typed) return <p class="lead">Searching …</p>;
  return <NamedOrSelected where={where} preferred={preferred} onPrefer={prefer} />;
}

/** A key or a name may look like a term. */
function NamedOrSelected(props: Omit<Parameters<typeof Selected>[0], 'isName'>) {
  const named = useNamed(props.where, 0).found.filter(({ name }) => name.includes(printable(props.where)));
  return (
    <>
      <FoundList of={named} indexing={[]} />
      <Selected {...props} isName={named.length > 0} />
    </>
  );
}

function ByName({ of }: { readonly of: string }) {
  const { found, page, problems, hasMoreKeys } = useNamed(of, useMesh().mesh.links?.length ? typingPauseMs : 0);
  return (
    <>
      <p class="lead" role="status">
        {found.length === 0 ? `Nothing here is called “${of}”` : `${found.length} found`}
        {page?.next !== undefined && `. More agents may match: search for capabilities=${of.trim()}`}
        {hasMoreKeys && '. More keys may begin like this.'}
      </p>
      {problems.map((text) => (
        <Problem key={text} text={text} />
      ))}
      <FoundList of={found} indexing={page?.indexing ?? []} />
      <p class="soft">
        To search all runs and agents, type terms such as <code>kind=payment state=failed since=1h</code> or{' '}
        <code>id=…</code>
      </p>
    </>
  );
}

/** Finds the run and the agent that have exactly this id, however old they are, and also at a linked site. */
function useIdentified(id: string): { readonly found: Found[]; readonly problem: string | undefined } {
  const { links = [] } = useMesh().mesh;
  const input = { where: termFor('id', trueId(id)) };
  const runs = useAnswer<{ readonly items: readonly SelectedRun[] }>('workflows select', input, id, typingPauseMs);
  // The lists of keys have only the agents of this mesh.
  const inspect = links.length > 0 && id.includes('/') ? 'inspect' : undefined;
  const { answer, problem, code = '' } = useAnswer<AgentPage>(inspect, { id, state: false }, id, typingPauseMs);
  const agents = answer?.id === printable(id) ? [agentFound({ ...answer, capabilities: [], custom: {} })] : [];
  return {
    found: [...agents, ...(runs.answer?.items ?? []).filter((run) => run.id === printable(id)).map(runFound)],
    problem: inspect === undefined || ['NOT_FOUND', 'INVALID_ARGUMENT'].includes(code) ? undefined : problem,
  };
}

function useNamed(of: string, delayMs: number) {
  const { mesh } = useMesh();
  const words = of.toLowerCase().split(/\s+/).filter(Boolean);
  const known = everything(mesh).filter(({ sort, name, about, id = '' }) => {
    const text = `${sort} ${name} ${about} ${id}`.toLowerCase();
    return words.every((word) => text.includes(word));
  });
  const prefix = of.trim();
  const { answer = [], problem } = useAnswer<readonly KeyedRow[]>(
    'agents find',
    { prefix, limit: keysPerPage },
    prefix,
    delayMs,
  );
  // The answer may still be that to an earlier text.
  const keyed = answer
    .filter(({ id }) => id.includes(printable(prefix)))
    .map(
      ({ id, state }): Found => ({
        sort: 'agent',
        name: id,
        about: state,
        tone: toneOf(state),
        href: linkTo('agent', id),
      }),
    );
  const where = { capabilities: prefix };
  const searched = useAnswer<FoundPage>('agents search', { where, limit: keysPerPage }, prefix, delayMs);
  const absence = absenceInWords(searched.answer?.absent);
  const page = searched.problem === undefined ? searched.answer : undefined;
  const matching = (page?.agents ?? []).filter(({ capabilities }) => capabilities.includes(printable(prefix)));
  const identified = useIdentified(prefix);
  const all = [...matching.map(agentFound), ...keyed, ...identified.found, ...known];
  const problems = [
    problem === undefined ? searched.problem : `Agents that sleep were not searched. ${problem}`,
    identified.found.length === 0 ? identified.problem : undefined,
    absence && `Searched ${absence}.`,
  ];
  return {
    found: [...Map.groupBy(all, (one) => one.href ?? one).values()].map(([first]) => first as Found),
    page,
    problems: problems.filter((text) => text !== undefined),
    hasMoreKeys: keyed.length === keysPerPage,
  };
}

function everything(mesh: Overview): Found[] {
  const names = new Map(mesh.members.map(({ id, name }) => [id, name]));
  const nameOf = (node: string | undefined): string => (node === undefined ? '' : (names.get(node) ?? node.slice(-8)));
  return [
    ...mesh.members.map(({ id, name, state, zone }) => {
      return { sort: 'node', name, about: `${state}, zone ${zone}`, tone: toneOf(state), href: linkTo('node', id) };
    }),
    ...(mesh.links ?? []).map((link) => ({
      sort: 'link',
      name: link.name,
      about: [link.state, link.version, link.release, troubleInWords(link), link.problem].filter(Boolean).join(', '),
      tone: toneOfLink(link),
    })),
    ...mesh.agents.map(({ id, state, capabilities, node }) => {
      return {
        sort: 'agent',
        name: id,
        about: `${[...capabilities, state].join(', ')}, on ${nameOf(node)}`,
        tone: toneOf(state),
        href: linkTo('agent', id),
      };
    }),
    ...mesh.kinds.map(
      (row): Found => ({
        sort: 'kind',
        name: row.kind,
        about: kindInWords(row),
        tone: 'good',
        href: linkTo('kind', row.kind),
      }),
    ),
    ...mesh.holds.map(({ sort, name, node, run, agent, purpose, isHeld }) => {
      return {
        sort,
        name,
        about: [agent, run ?? nameOf(node), purpose].filter(Boolean).join(', '),
        tone: isHeld ? 'good' : 'doubtful',
      } as const;
    }),
    ...mesh.queues.map(
      ({ queue }) => ({ sort: 'queue', name: queue, about: '', tone: 'good', href: linkTo('queue', queue) }) as const,
    ),
    ...mesh.runs.map(({ id, workflow, state, rerunOf }) => ({
      sort: 'run',
      id,
      name: nameOfRun({ id, workflow, rerunOf }),
      about: `${nameOfWorkflow(workflow)}, ${state}`,
      tone: toneOf(state),
      href: linkTo('run', id),
    })),
    ...mesh.schedules.map((schedule) => ({
      sort: 'schedule',
      name: schedule.name,
      about: `${schedule.target.name}, ${schedule.when}`,
      tone: toneOfSchedule(schedule),
      href: linkTo('schedule', schedule.name),
    })),
    ...(mesh.rounds ?? []).map((round) => ({
      sort: 'round',
      name: round.name,
      about: round.id,
      tone: toneOfRound(round),
      href: linkTo('round', round.id),
    })),
    ...mesh.decisions.rows.map(({ sort, id, subject, standing, tone }) => ({
      sort,
      name: id,
      about: `${subject}, ${standing}`,
      tone,
      href: linkTo(sort, id),
    })),
    ...mesh.variables.map(
      ({ name, value }) =>
        ({ sort: 'variable', name, about: String(value ?? ''), tone: 'good', href: linkTo('variable', name) }) as const,
    ),
    ...mesh.breakers.map(({ id, agent, state }) => ({
      sort: 'breaker',
      name: id,
      about: `${state} for ${agent}`,
      tone: toneOf(state),
    })),
    ...mesh.limits.map(({ id }) => ({ sort: 'limit', name: id, about: '', tone: 'good' }) as const),
    ...mesh.events
      .toReversed()
      .map(({ what, text, level }) => ({ sort: 'event', name: what, about: text, tone: toneOf(level) })),
  ];
}

/** The runs or agents that match the terms in the search field. They are read again only after an operator's change. */
import { useLayoutEffect, useState } from 'preact/hooks';
import type { FoundPage, SelectedRun } from '../control/overview/details.ts';
import { nameOfRun } from '../control/overview/names.ts';
import { absenceInWords, isBulkChange, toneOf } from '../control/overview/words.ts';
import { agentFound, type Found, FoundList } from './found.tsx';
import { count, linkTo, Problem, useMesh } from './pieces.tsx';
import { useAnswer } from './polling.ts';

const itemsPerPage = 50;

/** Where to search. Only the last reaches linked sites. */
const scopes = {
  Runs: { list: 'workflows select', count: 'workflows count' },
  Agents: { list: 'agents select', count: 'agents count' },
  'Agents by metadata': { list: 'agents search', count: undefined },
} as const;
type Scope = keyof typeof scopes;
const usual: readonly Scope[] = ['Runs', 'Agents'];

interface Page extends Partial<FoundPage> {
  readonly items?: readonly (SelectedRun | FoundPage['agents'][number])[];
}

interface Props {
  readonly where: string;
  readonly preferred: string | undefined;
  readonly onPrefer: (scope: string) => void;
  /** Something has this text as its name, so it may not be meant as terms. */
  readonly isName: boolean;
}

/** Shows the first scope that accepts the terms. If none does, it shows why each has refused them. */
export function Selected({ where, preferred, onPrefer, isName }: Props) {
  const { links = [], failures } = useMesh().mesh;
  const [refusals, setRefusals] = useState<Partial<Record<Scope, string>>>({});
  const needsMetadata = links.length > 0 || failures === undefined;
  const offered: readonly Scope[] = needsMetadata ? [...usual, 'Agents by metadata'] : usual;
  const left = offered.filter((one) => refusals[one] === undefined);
  const scope = left.find((one) => one === preferred) ?? left[0];
  if (scope === undefined && isName) return null;
  return (
    <div class="selected">
      <nav class="acts" aria-label="What to search">
        {offered.map((one) => (
          <button
            type="button"
            key={one}
            aria-pressed={one === scope}
            disabled={!left.includes(one)}
            onClick={() => onPrefer(one)}
          >
            {one}
          </button>
        ))}
      </nav>
      {usual
        .filter((one) => !left.includes(one))
        .map((one) => (
          <p key={one} class={scope ? 'soft' : 'lost'} role={scope ? undefined : 'alert'}>
            {one} were not searched. {refusals[one]}
          </p>
        ))}
      {scope !== undefined && (
        <Matches
          key={scope}
          scope={scope}
          where={where}
          onRefusal={(why) => setRefusals({ ...refusals, [scope]: why })}
        />
      )}
    </div>
  );
}

/** Returns a text that changes with each entry of the operations log, and with the end of the work that it has begun. */
function useRepairs(): string {
  const { operations: [latest] = [], runs } = useMesh().mesh;
  const begun = runs.filter(
    (run) => isBulkChange(run) || [run.id, run.rerunOf ?? run.id].includes(`${latest?.target}`),
  );
  return JSON.stringify([latest?.at, begun.map(({ state }) => state)]);
}

interface MatchesProps {
  readonly scope: Scope;
  readonly where: string;
  readonly onRefusal: (why: string) => void;
}

function Matches({ scope, where, onRefusal }: MatchesProps) {
  const operations = scopes[scope];
  /** The `next` of each earlier page. */
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const input = { where, after: cursors.at(-1), limit: itemsPerPage };
  const { answer: page, problem, isRefused } = useAnswer<Page>(operations.list, input, useRepairs());
  useLayoutEffect(() => {
    if (isRefused) onRefusal(`${problem}`);
  }, [isRefused, problem, onRefusal]);
  if (page === undefined) return problem === undefined ? <p class="lead">Searching …</p> : <Problem text={problem} />;
  const { agents = [], items = agents, next, indexing = [] } = page;
  const isWhole = cursors.length === 0 && next === undefined;
  const absence = absenceInWords(page.absent);
  return (
    <>
      <header class="steps">
        <p class="lead" role="status">
          {isWhole ? `${items.length} found` : operations.count && <Total operation={operations.count} where={where} />}
        </p>
        {!isWhole && (
          <nav class="acts" aria-label="Pages">
            <small>Page {cursors.length + 1}</small>
            <button type="button" disabled={cursors.length === 0} onClick={() => setCursors(cursors.slice(0, -1))}>
              Back
            </button>
            <button
              type="button"
              disabled={next === undefined || cursors.includes(next)}
              onClick={() => next && setCursors([...cursors, next])}
            >
              Next
            </button>
          </nav>
        )}
      </header>
      <Problem text={problem} />
      <Problem text={absence && `Searched ${absence}.`} />
      {next !== undefined && items.length < itemsPerPage && <p class="soft">The search goes on with the next page.</p>}
      <FoundList
        of={items.map((item) => ('workflow' in item ? runFound(item) : agentFound(item)))}
        indexing={indexing}
      />
    </>
  );
}

function Total({ operation, where }: { readonly operation: string; readonly where: string }) {
  const { answer, problem } = useAnswer<Pick<Page, 'absent'> & { readonly total: number }>(
    operation,
    { where },
    useRepairs(),
  );
  const words = answer && [`${count(answer.total)} found`, absenceInWords(answer.absent)].filter(Boolean).join(', ');
  return <>{words ?? problem ?? 'Counting …'}</>;
}

export function runFound(run: SelectedRun): Found {
  const { id, state, rerun, release, error, delay, changedAt: at } = run;
  const sort = rerun ? `${state} and run again` : state;
  const about = [error ?? delay?.message, release && `release ${release}`].filter(Boolean).join(' · ');
  return { sort, name: nameOfRun(run), about, tone: rerun ? 'quiet' : toneOf(state), href: linkTo('run', id), at };
}

/** The operations log: who has changed what, and why. */
import { useState } from 'preact/hooks';
import type { LoggedOperation } from '../base/access/attribution.ts';
import { absenceInWords } from '../control/overview/words.ts';
import { Ago, linkTo, NodeName, Problem, Section, Title, useMesh } from './pieces.tsx';
import { typingPauseMs, useAnswer } from './polling.ts';

const entriesPerPage = 100;

export function LatestOperations() {
  const { operations = [] } = useMesh().mesh;
  if (operations.length === 0) return null;
  return (
    <Section title="Operations log" note={<a href={linkTo('log', '')}>Show all</a>}>
      <Entries of={operations} />
    </Section>
  );
}

export function LogSheet() {
  const { operations = [], absent } = useMesh().mesh;
  const [name, setName] = useState('');
  const [limit, setLimit] = useState(entriesPerPage);
  const { answer, problem } = useAnswer<{ readonly entries: readonly LoggedOperation[]; readonly hasMore: boolean }>(
    'log',
    { about: name.trim() || undefined, limit, without: absent },
    `${operations[0]?.at}`,
    name === '' ? 0 : typingPauseMs,
  );
  return (
    <>
      <Title sort={absenceInWords(absent) ?? 'newest first'}>Operations log</Title>
      <div class="acts">
        <input
          aria-label="Id, kind or person"
          placeholder="Id, kind or person"
          value={name}
          onInput={({ currentTarget }) => setName(currentTarget.value)}
        />
      </div>
      <Problem text={problem} />
      {answer?.entries.length === 0 && <p class="soft">There are no entries.</p>}
      <Entries of={answer?.entries ?? []} />
      {answer?.hasMore && (
        <button type="button" class="more" onClick={() => setLimit(limit + entriesPerPage)}>
          Older entries
        </button>
      )}
    </>
  );
}

/** The entries about one run or agent, in its sheet. */
export function OperationsOn({ entries = [] }: { readonly entries: readonly LoggedOperation[] | undefined }) {
  if (entries.length === 0) return null;
  return (
    <>
      <h3>Operations log</h3>
      <Entries of={entries} />
    </>
  );
}

function Entries({ of }: { readonly of: readonly LoggedOperation[] }) {
  return (
    <ol class="rows log">
      {of.map(({ at, by, node, verb, target, reason }) => (
        <li key={`${at} ${verb} ${target}`}>
          <div>
            <b>{verb}</b>{' '}
            <small>
              by {by ?? 'code on '}
              {by === undefined && <NodeName id={node} />}
            </small>
            <p>
              <code>{target}</code>
            </p>
            {reason !== undefined && <q>{reason}</q>}
          </div>
          <Ago at={at} />
        </li>
      ))}
    </ol>
  );
}

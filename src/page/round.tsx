/** The page of one round: its outcomes with their reasons, and a table of the answers. */
import { useEffect, useState } from 'preact/hooks';
import type { OutcomeRow, ParticipantRow, RoundPage } from '../control/overview/round-table.ts';
import { roundInWords, type Tone, toneOfRound } from '../control/overview/words.ts';
import { Acts } from './acts.tsx';
import { Unfolding, Values } from './excerpts.tsx';
import { askForFile, withTrueIds } from './link.ts';
import { count, Dot, Facts, firstRows, linkTo, Problem, plural, Table, Title, timeOf, useMesh } from './pieces.tsx';
import { useAnswer } from './polling.ts';

const tones: Readonly<Record<ParticipantRow['state'], Tone>> = {
  missing: 'doubtful',
  sealed: 'good',
  answered: 'good',
  abstained: 'quiet',
  failed: 'bad',
  gone: 'bad',
  late: 'doubtful',
};

export function RoundSheet({ id }: { readonly id: string }) {
  const { now } = useMesh();
  const [isFinal, setFinal] = useState(false);
  const { answer: round, problem } = useAnswer<RoundPage>('rounds table', { id }, isFinal ? 'final' : undefined);
  useEffect(() => setFinal(round?.isFinal === true), [round]);
  return (
    <>
      <Title sort="round">{round?.name ?? id}</Title>
      <Problem text={problem} />
      {round !== undefined && (
        <>
          <p class="lead state">
            <Dot tone={toneOfRound(round)} />
            {roundInWords(round, now)}
          </p>
          <p class="soft">
            Asked {timeOf(round.openedAt)} by <a href={linkTo('run', round.run)}>{round.run}</a>
          </p>
          {round.question !== undefined && <p>{round.question}</p>}
          <Unfolding title="Question and schema">
            <Values operation="rounds unfold" input={{ id }} version="once" />
          </Unfolding>
          {round.outcomes.map((outcome, index) => (
            <Outcome key={`${index} ${outcome.rule}`} {...outcome} />
          ))}
          <Participants {...round} />
          {round.end !== undefined && <Export {...round} />}
        </>
      )}
    </>
  );
}

function Outcome({ rule, reason, facts, grids }: OutcomeRow) {
  return (
    <>
      <h3>
        Outcome <small>{rule}</small>
      </h3>
      <p class="reason">{reason}</p>
      <Facts of={facts} />
      {grids.map(({ title, headings, rows }) => (
        <div key={title}>
          <h3>{title}</h3>
          <Table title={title} headings={headings} rows={rows}>
            {(cells) => cells.map((cell, column) => <td key={headings[column]}>{cell}</td>)}
          </Table>
        </div>
      ))}
    </>
  );
}

function Participants({ id, seats }: RoundPage) {
  const [chosen, setChosen] = useState<ParticipantRow['state']>();
  const [sought, setSought] = useState('');
  const byState = Map.groupBy(seats, ({ state }) => state);
  // The end of the round changes every state.
  const only = chosen && byState.has(chosen) ? chosen : undefined;
  const isSought = ({ agent, subject, said }: ParticipantRow): boolean =>
    `${agent ?? subject} ${said}`.toLowerCase().includes(sought.trim().toLowerCase());
  const shown = seats.filter(
    (participant) => participant.state === (only ?? participant.state) && isSought(participant),
  );
  return (
    <>
      <h3>{plural(seats.length, 'participant')}</h3>
      {byState.has('sealed') && (
        <p class="soft">The answers are sealed until the round has ended and they have been checked.</p>
      )}
      <div class="acts">
        {[...byState].map(([state, { length }]) => (
          <button
            type="button"
            key={state}
            aria-pressed={state === only}
            onClick={() => setChosen(state === only ? undefined : state)}
          >
            {count(length)} {state}
          </button>
        ))}
        {seats.length > firstRows && (
          <input
            type="search"
            aria-label="Find a participant"
            placeholder="Find a participant"
            value={sought}
            onInput={({ currentTarget }) => setSought(currentTarget.value)}
          />
        )}
      </div>
      <Table title="Answers" headings={['Participant', 'Weight', 'State', 'Answer or cause']} rows={shown}>
        {(participant) => <Participant key={participant.number} round={id} {...participant} />}
      </Table>
    </>
  );
}

function Participant(participant: ParticipantRow & { readonly round: string }) {
  const { round, number, agent, subject, weight, state, said, hasMore, acts } = participant;
  return (
    <>
      <td>
        {agent === undefined ? subject : <a href={linkTo('agent', agent)}>{agent}</a>}
        {agent === undefined && <small> person</small>}
      </td>
      <td>{weight}</td>
      <td>
        <span class="state">
          <Dot tone={tones[state]} />
          {state}
        </span>
      </td>
      <td class="said">
        {said}
        {hasMore && (
          <Unfolding title="More">
            <Values operation="rounds unfold" input={{ id: round, seat: number }} version="once" />
          </Unfolding>
        )}
        {acts.length > 0 && <Acts acts={acts} />}
      </td>
    </>
  );
}

function Export({ id, name }: RoundPage) {
  const [problem, setProblem] = useState<string>();
  const download = async (): Promise<void> => {
    setProblem(undefined);
    const file = await askForFile('rounds export', { id: withTrueIds('id', id) });
    const href = URL.createObjectURL(new Blob([file], { type: 'application/json' }));
    Object.assign(document.createElement('a'), { href, download: `${name}.json` }).click();
    URL.revokeObjectURL(href);
  };
  return (
    <>
      <h3>Proof</h3>
      <div class="acts">
        <button type="button" onClick={() => void download().catch((error: Error) => setProblem(error.message))}>
          Export
        </button>
        <span class="soft">
          Anybody can check the file with <code>quorate verify</code>.
        </span>
      </div>
      <Problem text={problem} />
    </>
  );
}

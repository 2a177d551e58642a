/** The list of rounds, in the overview and on the page of a run. */
import type { RoundRow } from '../control/overview/overview.ts';
import { absenceInWords, roundInWords, toneOfRound } from '../control/overview/words.ts';
import { Ago, Dot, Few, linkTo, Section, useMesh } from './pieces.tsx';

export function Rounds() {
  const { rounds = [], absent } = useMesh().mesh;
  if (rounds.length === 0) return null;
  return (
    <Section title="Rounds" note={absenceInWords(absent)}>
      <RoundList of={rounds} />
    </Section>
  );
}

export function RoundList({ of }: { readonly of: readonly RoundRow[] }) {
  const { now } = useMesh();
  return (
    <Few of={of} most={6}>
      {(some) => (
        <ul class="rows">
          {some.map((round) => (
            <li key={round.id}>
              <Dot tone={toneOfRound(round)} />
              <div>
                <a href={linkTo('round', round.id)}>
                  <b>{round.name}</b>
                </a>{' '}
                <small>{round.run}</small>
                <p>{roundInWords(round, now)}</p>
              </div>
              <Ago at={round.openedAt} />
            </li>
          ))}
        </ul>
      )}
    </Few>
  );
}

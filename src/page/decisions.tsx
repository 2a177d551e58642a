/** The votes and auctions, and the details of one. */

import { useRef } from 'preact/hooks';
import { duration } from '../base/reporting/figures.ts';
import type { DecisionRow } from '../control/overview/overview.ts';
import { absenceInWords } from '../control/overview/words.ts';
import { Ago, Dot, Facts, Few, linkTo, Section, Title, timeOf, useMesh } from './pieces.tsx';

const maxShown = 100;

export function Decisions() {
  const { mesh, now } = useMesh();
  const { rows, hasMore } = mesh.decisions;
  if (rows.length === 0) return null;
  const note = hasMore
    ? "more are open; 'quorate proposals' and 'quorate auction' list them"
    : absenceInWords(mesh.absent);
  return (
    <Section title="Votes and auctions" note={note}>
      <Few of={rows} most={6}>
        {(some) => (
          <ul class="rows">
            {some.map(({ sort, id, subject, rule, isOpen, tone, standing, endsAt }) => (
              <li key={`${sort} ${id}`}>
                <Dot tone={tone} />
                <div>
                  <a href={linkTo(sort, id)}>
                    <b>{subject.length > maxShown ? `${subject.slice(0, maxShown).toWellFormed()}…` : subject || id}</b>
                  </a>{' '}
                  <small>
                    {sort}, {rule}
                  </small>
                  <p>
                    {standing}
                    {isOpen && `; ends in ${duration(Math.max(1, Math.round((endsAt - now) / 1_000)) * 1_000)}`}
                  </p>
                </div>
                {!isOpen && <Ago at={endsAt} />}
              </li>
            ))}
          </ul>
        )}
      </Few>
    </Section>
  );
}

function DecisionSheet({ sort, id }: Pick<DecisionRow, 'sort' | 'id'>) {
  const listed = useMesh().mesh.decisions.rows.find((row) => row.sort === sort && row.id === id);
  // In a busy mesh, newer ones push it out of the list while somebody reads it. Only one that has ended stays true.
  const ended = useRef<DecisionRow>(undefined);
  if (listed?.isOpen === false) ended.current = listed;
  const found = listed ?? ended.current;
  if (found === undefined) return <Title sort={sort}>{`${id} is not among the latest`}</Title>;
  const { subject, rule, isOpen, tone, standing, openedAt, endsAt, parties } = found;
  return (
    <>
      <Title sort={sort}>{id}</Title>
      <p class="lead state">
        <Dot tone={tone} />
        {standing}
      </p>
      <Facts
        of={{
          [sort === 'vote' ? 'Proposal' : 'Resource']: subject,
          Rule: rule,
          Opened: timeOf(openedAt),
          [isOpen ? 'Ends' : 'Ended']: timeOf(endsAt),
        }}
      />
      {parties.length > 0 && <h3>{sort === 'vote' ? 'Participants' : 'Bidders'}</h3>}
      <ul class="rows">
        {parties.map(({ agent, tone: own, said, reason }, at) => (
          <li key={`${at} ${agent}`}>
            <Dot tone={own} />
            <div>
              <a href={linkTo('agent', agent)}>{agent}</a> <small>{said}</small>
              {reason !== undefined && <p>{reason}</p>}
            </div>
          </li>
        ))}
      </ul>
    </>
  );
}

export const VoteSheet = ({ id }: { readonly id: string }) => <DecisionSheet sort="vote" id={id} />;
export const AuctionSheet = ({ id }: { readonly id: string }) => <DecisionSheet sort="auction" id={id} />;

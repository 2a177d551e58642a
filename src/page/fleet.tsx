/** The sites of a hub, or the hub and the neighbours of a site. */
import { useState } from 'preact/hooks';
import { messagesIn } from '../base/links/crew-report.ts';
import { hubName } from '../base/links/links.ts';
import { reportsTrouble } from '../base/links/site-report.ts';
import { linksInWords, stateInWords, storageInWords, toneOfLink, troubleInWords } from '../control/overview/fleet.ts';
import type { LinkRow } from '../control/overview/overview.ts';
import { Ago, count, Dot, Few, Section, useMesh } from './pieces.tsx';

const firstLinks = 8;

/** Returns the links whose name, state, version, release, crew or trouble has each word. */
function linksMatching(links: readonly LinkRow[], sought: string): LinkRow[] {
  const words = sought.toLowerCase().split(/\s+/);
  return links.filter((link) => {
    const { name, version, release, crew, problem } = link;
    const text = [name, stateInWords(link), version, release, crew, troubleInWords(link), problem]
      .join(' ')
      .toLowerCase();
    return words.every((word) => text.includes(word));
  });
}

export function Fleet() {
  const { links = [] } = useMesh().mesh;
  const [sought, setSought] = useState('');
  if (links.length === 0) return null;
  const found = linksMatching(links, sought);
  return (
    <Section title="Links" note={found.length === 0 ? 'none matches' : linksInWords(found)}>
      {(links.length > firstLinks || sought !== '') && (
        <input
          aria-label="Filter the links"
          placeholder="Name, state, release or trouble"
          value={sought}
          onInput={({ currentTarget }) => setSought(currentTarget.value)}
        />
      )}
      <LinkList of={found} />
    </Section>
  );
}

function LinkList({ of }: { readonly of: readonly LinkRow[] }) {
  return (
    <Few of={of} most={firstLinks}>
      {(some) => (
        <ul class="rows">
          {some.map((link) => (
            <Link key={link.name} {...link} />
          ))}
        </ul>
      )}
    </Few>
  );
}

function Link(link: LinkRow) {
  const { name, lastSeenAt, version, release, crew, backlog, carried, problem } = link;
  const { outgoing, incoming = 0 } = backlog;
  return (
    <li>
      <Dot tone={toneOfLink(link)} />
      <div>
        <b>{name}</b> <small>{stateInWords(link)}</small>{' '}
        {version !== undefined && <small class="tag">{version}</small>}{' '}
        {release !== undefined && <small class="tag">release {release}</small>}{' '}
        {crew !== undefined && name !== hubName && <small class="tag">crew {crew}</small>}
        <Report {...link} />
        {outgoing + incoming > 0 && (
          <p>
            Messages waiting: {count(outgoing)} here{incoming > 0 && `, ${count(incoming)} there`}
          </p>
        )}
        {carried !== undefined && <p>Messages of others, carried here for it: {count(messagesIn(carried))}</p>}
        {problem !== undefined && <p>{problem}</p>}
      </div>
      {lastSeenAt !== undefined && (
        <small>
          last seen: <Ago at={lastSeenAt} />
        </small>
      )}
    </li>
  );
}

function Report(link: LinkRow) {
  const { name, state, report, mirrorAsOf } = link;
  const trouble = troubleInWords(link);
  if (report === undefined) return trouble === '' ? null : <p>Not reporting, so its health is unknown</p>;
  return (
    <>
      {reportsTrouble(link) && (
        <p>
          Trouble: {trouble}. {state === 'online' && <code>quorate links doctor {name}</code>}
        </p>
      )}
      <p>
        {report.storage !== undefined && `Stores ${storageInWords(report.storage)}. `}
        {mirrorAsOf !== undefined && (
          <>
            Age of its mirror: <Ago at={mirrorAsOf} />
          </>
        )}
      </p>
    </>
  );
}

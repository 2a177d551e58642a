/** The sites of a hub, or the hub of a site. */
import { useState } from 'preact/hooks';
import { countLinks, fleetInWords } from '../base/reporting/link-counts.ts';
import { toneOfLink } from '../control/overview/fleet.ts';
import type { LinkRow } from '../control/overview/overview.ts';
import { Ago, count, Dot, Few, Section, useMesh } from './pieces.tsx';

const firstLinks = 8;

/** Returns the links whose name, state, version or problem has each word. */
function linksMatching(links: readonly LinkRow[], sought: string): LinkRow[] {
  const words = sought.toLowerCase().split(/\s+/);
  return links.filter(({ name, state, version, problem }) => {
    const text = [name, state, version, problem].join(' ').toLowerCase();
    return words.every((word) => text.includes(word));
  });
}

export function Fleet() {
  const { links = [] } = useMesh().mesh;
  const [sought, setSought] = useState('');
  if (links.length === 0) return null;
  const found = linksMatching(links, sought);
  return (
    <Section title="Links" note={found.length === 0 ? 'none matches' : fleetInWords(countLinks(found))}>
      {(links.length > firstLinks || sought !== '') && (
        <input
          aria-label="Filter the links"
          placeholder="Name, state or version"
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
  const { name, state, lastSeenAt, version, backlog, problem } = link;
  const { outgoing, incoming = 0 } = backlog;
  return (
    <li>
      <Dot tone={toneOfLink(link)} />
      <div>
        <b>{name}</b> <small>{state}</small> {version !== undefined && <small class="tag">{version}</small>}
        {outgoing + incoming > 0 && (
          <p>
            Messages waiting: {count(outgoing)} here{incoming > 0 && `, ${count(incoming)} there`}
          </p>
        )}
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

/** The crews of a hub. Each unfolds into who reaches whom. */
import { useState } from 'preact/hooks';
import type { CrewRow } from '../control/overview/overview.ts';
import { Ago, Dot, Few, plural, Section, Table, useMesh } from './pieces.tsx';

const firstCrews = 8;
const headings = ['Site', 'Hub', 'Reaches', 'Waiting', 'Carries', 'Changed'];

export function Crews() {
  const { crews = [] } = useMesh().mesh;
  const [sought, setSought] = useState('');
  if (crews.length === 0) return null;
  const words = sought.toLowerCase().split(/\s+/);
  const found = crews.filter(({ name, summary, members }) => {
    const text = [name, summary, ...members.map((member) => member.name)].join(' ').toLowerCase();
    return words.every((word) => text.includes(word));
  });
  return (
    <Section title="Crews" note={found.length === 0 ? 'none matches' : plural(found.length, 'crew')}>
      {(crews.length > firstCrews || sought !== '') && (
        <input
          aria-label="Filter the crews"
          placeholder="Crew, site or state"
          value={sought}
          onInput={({ currentTarget }) => setSought(currentTarget.value)}
        />
      )}
      <Few of={found} most={firstCrews}>
        {(some) => some.map((crew) => <Crew key={crew.name} {...crew} isOnly={found.length === 1} />)}
      </Few>
    </Section>
  );
}

function Crew({ name, summary, notes, members, isOnly }: CrewRow & { readonly isOnly: boolean }) {
  const online = members.filter(({ state }) => state === 'online').length;
  return (
    <details class="group crew" open={isOnly}>
      <summary>
        <b>{name}</b>
        <span class="share" aria-hidden="true">
          {online > 0 && <i style={{ flexGrow: online }} />}
          {online < members.length && <i class="quiet" style={{ flexGrow: members.length - online }} />}
        </span>
        <small>{summary}</small>
      </summary>
      <p class="soft">{notes.join(' ')}</p>
      <div>
        <Table title={`The sites of ${name}`} headings={headings} rows={members}>
          {(member) => (
            <>
              <td class="state">
                <Dot tone={member.state === 'online' ? 'good' : 'quiet'} />
                {member.name}
              </td>
              <td data-label="Hub">{member.way}</td>
              <td data-label="Reaches">{member.reaches || '–'}</td>
              <td data-label="Waiting">{member.waiting || '–'}</td>
              <td data-label="Carries">{member.carries || '–'}</td>
              <td data-label="Changed">
                <Ago at={member.reportedAt} />
              </td>
            </>
          )}
        </Table>
      </div>
    </details>
  );
}

/** The nodes, by zone. */

import type { MemberRow } from '../control/overview/overview.ts';
import { toneOf } from '../control/overview/words.ts';
import { Dot, isThere, linkTo, ms, plural, Section, useMesh } from './pieces.tsx';

/** Above this number of nodes, each is shown as a dot without a name. */
const maxNamed = 60;

export function Nodes() {
  const { mesh } = useMesh();
  const members = mesh.members.filter(({ state }) => state !== 'left');
  const zones = [...Map.groupBy(members, ({ zone }) => zone)].sort(([a], [b]) => a.localeCompare(b));
  const isDense = members.length > maxNamed;
  return (
    <Section title="Nodes" note={`Round trips as seen from ${mesh.node.name}`}>
      <div class="zones">
        {zones.map(([zone, all]) => (
          <Zone key={zone} zone={zone} members={all} isDense={isDense} />
        ))}
      </div>
    </Section>
  );
}

/** `node-2` comes before `node-10`. */
const { compare } = new Intl.Collator('en', { numeric: true });
const byName = (a: MemberRow, b: MemberRow): number => compare(a.name, b.name);

function Zone({
  zone,
  members,
  isDense,
}: {
  readonly zone: string;
  readonly members: readonly MemberRow[];
  readonly isDense: boolean;
}) {
  const { mesh } = useMesh();
  const times = members.flatMap(({ rttMs }) => rttMs || []).sort((a, b) => a - b);
  const away = members.filter(({ state }) => !isThere(state)).length;
  return (
    <div class="zone" style={{ flexGrow: members.length }}>
      <h3>
        {zone}{' '}
        <small>
          {[
            away === 0
              ? plural(members.length, 'node')
              : `${members.length - away} of ${plural(members.length, 'node')}`,
            ms(times[times.length >> 1]),
          ]
            .filter(Boolean)
            .join(' · ')}
        </small>
      </h3>
      <ul class={isDense ? 'nodes dense' : 'nodes'}>
        {members.toSorted(byName).map(({ id, name, state: found, rttMs, unready }) => {
          const state = found === 'alive' && unready.length > 0 ? 'not ready' : found;
          return (
            <li key={id}>
              <a
                href={linkTo('node', id)}
                title={`${name}: ${state}${rttMs === undefined ? '' : `, ${ms(rttMs)}`}`}
                class={toneOf(state)}
              >
                <Dot tone={toneOf(state)} />
                <span>{name}</span>
                {!isDense && <small>{id === mesh.node.id ? 'this node' : state === 'alive' ? ms(rttMs) : state}</small>}
              </a>
            </li>
          );
        })}
      </ul>
    </div>
  );
}

/** The homes: the sites, regions and shards in which agents live. */

import { byteSize, inDays } from '../base/reporting/figures.ts';
import type { HomeRow } from '../control/overview/overview.ts';
import { homeInWords, stateOfHome, type Tone, toneOfHome } from '../control/overview/words.ts';
import { Dot, Few, NodeName, plural, Section, useMesh } from './pieces.tsx';

const worstFirst: readonly Tone[] = ['bad', 'doubtful', 'good'];

export function Homes() {
  const { homes = [] } = useMesh().mesh;
  if (homes.length === 0) return null;
  const rank = (home: HomeRow): number => worstFirst.indexOf(toneOfHome(home));
  const up = homes.filter(({ state }) => state === 'up').length;
  return (
    <Section title="Homes" note={`${up} of ${homes.length} up`}>
      <Few of={homes.toSorted((a, b) => rank(a) - rank(b))} most={6}>
        {(some) => (
          <ul class="rows">
            {some.map((home) => (
              <Home key={home.name} {...home} />
            ))}
          </ul>
        )}
      </Few>
    </Section>
  );
}

function Home(home: HomeRow) {
  const { name, isOwn, validators, present, quorum, storage, archive, kinds, findings } = home;
  const hosted = kinds.map(({ kind, hosts }) => `${kind} on ${plural(hosts.length, 'host')}`);
  return (
    <li>
      <Dot tone={toneOfHome(home)} />
      <div>
        <b>{homeInWords(name)}</b> <small>{stateOfHome(home)}</small> {isOwn && <small class="tag">this node</small>}
        {validators.length > 0 && (
          <p>
            Validators:{' '}
            {validators.map((id) => (
              <span key={id}>
                <NodeName id={id} />
                {present.includes(id) ? '' : ' (away)'},{' '}
              </span>
            ))}
            {quorum} needed
          </p>
        )}
        {hosted.length > 0 && <p>Kinds: {hosted.join(', ')}</p>}
        {archive !== undefined && <p>Archive: {archive}</p>}
        {findings.map(({ found, advice }) => (
          <p key={found}>
            <b>{found.replace(/^./, (letter) => letter.toUpperCase())}.</b> {advice}
          </p>
        ))}
      </div>
      {storage !== undefined && (
        <small>
          {byteSize(storage.usedBytes)} of {byteSize(storage.quotaBytes)}
          {storage.fullInDays ? `, full ${inDays(storage.fullInDays)}` : ''}
        </small>
      )}
    </li>
  );
}

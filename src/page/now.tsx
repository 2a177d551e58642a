/** The top of the page: a one-sentence summary, followed by the concerns and their advice. */

import { headlineOf, titleOf } from '../control/overview/headline.ts';
import type { Concern } from '../control/overview/overview.ts';
import { censusOf, type Tone } from '../control/overview/words.ts';
import { Acts } from './acts.tsx';
import { Errors } from './errors.tsx';
import { Ago, count, Dot, Few, isThere, linkTo, plural, SearchLink, useMesh } from './pieces.tsx';

const toneOf: Readonly<Record<Concern['sort'], Tone>> = {
  decide: 'doubtful',
  broken: 'bad',
  doubtful: 'doubtful',
  stuck: 'doubtful',
};

/** More would push the plots out of sight, so they are shown on demand. */
const [firstConcerns, firstItems] = [6, 2];

/** Shows the summary. `isLost` means that the queried node does not answer, so the current state is unknown. */
export function Now({ isLost }: { readonly isLost: boolean }) {
  const { mesh } = useMesh();
  const { concerns, members } = mesh;
  const all = members.filter(({ state }) => state !== 'left');
  const there = all.filter(({ state }) => isThere(state));
  const zones = new Set(there.map(({ zone }) => zone)).size;
  const facts = [
    there.length === all.length ? plural(all.length, 'node') : `${there.length} of ${plural(all.length, 'node')}`,
    ...(zones > 1 ? [`${count(zones)} zones`] : []),
    plural(censusOf(mesh).total, 'agent'),
  ];
  const { text, said } = isLost ? { text: `${mesh.node.name} does not answer.` } : headlineOf(mesh);
  return (
    <section id="now" aria-label="Now">
      <h1 aria-live="polite">{text}</h1>
      <p class="lead">{facts.join(', ')}.</p>
      <div aria-live="polite" aria-relevant="additions">
        <Concerns of={concerns} said={said} />
      </div>
    </section>
  );
}

export function Concerns({ of, said }: { readonly of: readonly Concern[]; readonly said?: Concern | undefined }) {
  if (of.length === 0) return null;
  return (
    <Few of={of} most={firstConcerns}>
      {(some) => (
        <ul class="concerns">
          {some.map((concern) => (
            <Item key={keyOf(concern)} {...concern} isSaid={concern === said} />
          ))}
        </ul>
      )}
    </Few>
  );
}

/** Two questions may have the same text, but their answers differ in their input. A group stays while its counts change. */
function keyOf({ sort, what, about, acts, errors, items, input }: Concern): string {
  if (errors !== undefined || items !== undefined) return JSON.stringify([sort, 'group', about, input]);
  return JSON.stringify([sort, sort === 'decide' ? acts?.[0]?.input : undefined, about, what]);
}

/** Shows a concern. `isSaid` omits its title, because the headline already shows it. */
function Item(concern: Concern & { readonly isSaid: boolean }) {
  const { sort, what, why, advice, since, acts, about, errors, items, input, isSaid } = concern;
  return (
    <li class={toneOf[sort]}>
      <Dot tone={toneOf[sort]} />
      <div>
        {!isSaid && <h3>{titleOf({ what, about })}</h3>}
        {why !== undefined && <p>{why}</p>}
        {advice !== undefined && <p class="advice">{advice}</p>}
        {errors !== undefined && <Errors of={errors} />}
        {items !== undefined && <Members of={items} />}
        <footer>
          {acts !== undefined && acts.length > 0 && <Acts acts={acts} isAnswer={sort === 'decide'} />}
          {input !== undefined && (
            <p class="soft">
              <SearchLink terms={input.where}>List all</SearchLink>
            </p>
          )}
          {about !== undefined && (
            <p class="soft">
              <a href={linkTo(about.sort, about.id)}>Open the {about.sort}</a>
            </p>
          )}
        </footer>
      </div>
      <Ago at={since} />
    </li>
  );
}

/** Shows the like things of one concern, each in a short row. */
function Members({ of }: { readonly of: readonly Concern[] }) {
  return (
    <Few of={of} most={firstItems}>
      {(some) => (
        <ul class="members">
          {some.map((member) => {
            const { sort, why, advice, acts, about } = member;
            return (
              <li key={keyOf(member)}>
                <div>
                  {about === undefined ? member.what : <a href={linkTo(about.sort, about.id)}>{titleOf(member)}</a>}
                  {why !== undefined && <p class="soft">{why}</p>}
                  {advice !== undefined && <p class="advice">{advice}</p>}
                </div>
                {acts !== undefined && <Acts acts={acts} isAnswer={sort === 'decide'} />}
              </li>
            );
          })}
        </ul>
      )}
    </Few>
  );
}

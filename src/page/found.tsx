/** The rows of the search results. */
import type { FoundPage } from '../control/overview/details.ts';
import { type Tone, toneOf } from '../control/overview/words.ts';
import { Ago, Dot, Few, linkTo, Problem } from './pieces.tsx';

export interface Found {
  readonly sort: string;
  readonly name: string;
  readonly about: string;
  readonly tone: Tone;
  readonly href?: string;
  readonly at?: number;
  /** The search finds this too, though it is not shown. */
  readonly id?: string;
}

export function agentFound({ id, capabilities, node, custom }: FoundPage['agents'][number]): Found {
  const state = node === undefined ? 'asleep' : 'awake';
  const fields = Object.entries(custom).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  const about = [...capabilities, state, ...fields].join(', ');
  return { sort: 'agent', name: id, about, tone: toneOf(state), href: linkTo('agent', id) };
}

export function FoundList({ of, indexing }: { readonly of: readonly Found[] } & Pick<FoundPage, 'indexing'>) {
  return (
    <>
      {indexing.map((kind) => (
        <Problem key={kind} text={`The metadata of “${kind}” is still being indexed, so its agents may be missing.`} />
      ))}
      <Few of={of} most={50}>
        {(some) => (
          <ul class="rows">
            {some.map(({ sort, name, about, tone, href, at }) => (
              <li key={href ?? `${sort} ${name} ${about}`}>
                <Dot tone={tone} />
                <div>
                  {href === undefined ? <b>{name}</b> : <a href={href}>{name}</a>} <small>{sort}</small>
                  <p>{about}</p>
                </div>
                <Ago at={at} />
              </li>
            ))}
          </ul>
        )}
      </Few>
    </>
  );
}

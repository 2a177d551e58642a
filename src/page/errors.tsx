/** The groups of failed runs that have the same error. */
import type { FailureGroup } from '../control/overview/application-rows.ts';
import { sourceOfFailures } from '../control/overview/words.ts';
import { Acts } from './acts.tsx';
import { Ago, count, Few, linkTo, SearchLink } from './pieces.tsx';

export function Errors({ of }: { readonly of: readonly FailureGroup[] }) {
  return (
    <Few of={of} most={3}>
      {(some) => (
        <ul class="errors">
          {some.map((group) => (
            <li key={group.input.where}>
              <b>{count(group.count)}×</b>
              <div>
                <SearchLink terms={group.input.where}>{group.error ?? 'An unknown error'}</SearchLink>
                <p class="soft">
                  {sourceOfFailures(group)}
                  {group.owed > 0 && `, ${count(group.owed)} owed`} · <a href={linkTo('run', group.run)}>latest run</a>:{' '}
                  <Ago at={group.latestAt} />
                </p>
              </div>
              <Acts acts={group.acts} />
            </li>
          ))}
        </ul>
      )}
    </Few>
  );
}

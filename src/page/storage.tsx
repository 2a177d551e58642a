/** How much the validators store, and for what. */

import { byteSize, inDays } from '../base/reporting/figures.ts';
import { nameOfWorkflow } from '../base/reporting/run-names.ts';
import { Few, Section, useMesh } from './pieces.tsx';

const verdicts = { ok: '', warning: ' It is nearly full.', full: ' It is full: new work is refused.' };

export function Storage() {
  const { storage } = useMesh().mesh;
  return (
    <>
      {storage.map(({ scope, usedBytes, quotaBytes, level, fullInDays, largest }) => (
        <Section key={scope} title={scope === 'cluster' ? 'Storage' : `Storage of this ${scope}`}>
          <p class={level === 'full' ? 'verdict bad' : 'verdict'}>
            {byteSize(usedBytes)} of {byteSize(quotaBytes)} are in use.{verdicts[level]}
            {fullInDays ? ` At this rate it is full ${inDays(fullInDays)}.` : ''}
          </p>
          <meter
            min={0}
            max={1}
            low={0.8}
            high={0.895}
            optimum={0}
            value={usedBytes / quotaBytes}
            aria-label="in use"
          />
          <Few of={largest} most={4}>
            {(shown) => (
              <ul class="rows">
                {shown.map(({ kind, name, bytes }) => (
                  <li key={`${kind} ${name}`}>
                    <div>
                      <b>{nameOfWorkflow(name)}</b> <small>{kind}</small>
                    </div>
                    <span>{byteSize(bytes)}</span>
                  </li>
                ))}
              </ul>
            )}
          </Few>
        </Section>
      ))}
      {storage.map(
        ({ scope, archive }) =>
          archive !== undefined && (
            <Section key={scope} title={scope === 'cluster' ? 'Archive' : `Archive of this ${scope}`}>
              <p class="verdict">{archive}.</p>
            </Section>
          ),
      )}
    </>
  );
}

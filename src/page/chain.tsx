/** The chain of a run: who has asked whom, as a tree on one time axis. */

import { duration } from '../base/reporting/figures.ts';
import { termFor } from '../base/terms.ts';
import { stoppingOf } from '../control/overview/actions.ts';
import type { RunTree } from '../control/overview/details.ts';
import { withoutOwnId } from '../control/overview/names.ts';
import { absenceInWords, toneOf } from '../control/overview/words.ts';
import { Acts } from './acts.tsx';
import { trueId } from './link.ts';
import { Dot, Few, plural, RunLink, SearchLink, useMesh } from './pieces.tsx';
import { useAnswer } from './polling.ts';

/** Deeper runs show their level as a number, because a loop would otherwise leave the screen. */
const maxIndent = 6;

interface Props {
  readonly id: string;
  /** The node's time, at which the bars of open runs end. */
  readonly now: number;
}

export function Chain({ id, now }: Props) {
  const { absent } = useMesh().mesh;
  const { answer: tree, problem } = useAnswer<RunTree>('workflows tree', { id, without: absent });
  if (problem !== undefined) return <p class="soft">Its chain cannot be shown. {problem}</p>;
  if (tree?.origin === undefined || (tree.runs.length === 1 && tree.origin === id)) return null;
  const { runs, hasMore, isStopped } = tree;
  const origin = trueId(tree.origin);
  const failed = runs.filter(({ state }) => state === 'failed').length;
  const notes = [failed > 0 && `${failed} failed`, isStopped && 'stopped', absenceInWords(absent)];
  // Even without an open run, a chain may go on through a delayed message.
  const canStop = !isStopped || runs.some(({ endedAt }) => endedAt === undefined);
  return (
    <section class="chain" aria-label="Chain">
      <header class="steps">
        <h3>
          A chain of {hasMore && 'more than '}
          {plural(runs.length, 'run')} <small>{notes.filter(Boolean).join(', ')}</small>
        </h3>
        {canStop && <Acts acts={[stoppingOf(origin)]} />}
      </header>
      <Tree id={id} now={now} runs={runs} />
      {hasMore && (
        <p class="soft">
          These are the oldest. <SearchLink terms={termFor('origin', origin)}>List all its runs</SearchLink>
        </p>
      )}
    </section>
  );
}

function Tree({ id, now, runs }: Props & Pick<RunTree, 'runs'>) {
  const from = Math.min(...runs.map(({ startedAt }) => startedAt));
  const until = Math.max(from + 1, ...runs.map(({ startedAt, endedAt = now }) => Math.max(startedAt, endedAt)));
  const share = (ms: number): string => `${(100 * ms) / (until - from)}%`;
  return (
    <Few of={runs} most={12}>
      {(some) => (
        <ol>
          {some.map((run) => {
            const { level, state, startedAt, endedAt = now, rerunOf, error } = run;
            const tookMs = Math.max(0, endedAt - startedAt);
            const notes = [state !== 'done' && state, rerunOf && 'a rerun', level > maxIndent && `level ${level}`];
            return (
              <li key={run.id} aria-current={run.id === id}>
                <div class="branch" style={{ '--level': `${Math.min(level, maxIndent)}` }}>
                  <Dot tone={toneOf(state)} />
                  <div>
                    <RunLink {...run} /> <small>{notes.filter(Boolean).join(', ')}</small>
                    {error !== undefined && <p>{withoutOwnId(error, run.id)}</p>}
                  </div>
                </div>
                <span class="track" aria-hidden="true">
                  <i class={`bar ${toneOf(state)}`} style={{ left: share(startedAt - from), width: share(tookMs) }} />
                </span>
                <small class="took" title={`Began ${duration(startedAt - from)} after the first run`}>
                  {duration(tookMs)}
                </small>
              </li>
            );
          })}
        </ol>
      )}
    </Few>
  );
}

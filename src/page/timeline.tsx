/** The steps of a run, as bars on a common time axis. */

import { useState } from 'preact/hooks';
import { duration } from '../base/reporting/figures.ts';
import type { RunPage, StepRow } from '../control/overview/details.ts';
import type { Tone } from '../control/overview/words.ts';
import { type Axis, axisOf, type Span } from './axis.ts';
import { Values } from './excerpts.tsx';
import { count, Dot, RunLink } from './pieces.tsx';

const tones: Readonly<Record<string, Tone>> = {
  running: 'good',
  done: 'good',
  failed: 'bad',
  stuck: 'bad',
  notUndone: 'bad',
  withdrawn: 'quiet',
  undone: 'quiet',
};
const toneOf = ({ state }: StepRow): Tone => tones[state] ?? 'doubtful';
const isWait = ({ kind }: StepRow): boolean => !['step', 'child', 'call', 'send'].includes(kind);
const percent = (part: number): string => `${(part * 100).toFixed(3)}%`;

function placed(axis: Axis, { from, to }: Span): { readonly left: string; readonly width: string } {
  return { left: percent(axis.placeOf(from)), width: percent(axis.placeOf(to) - axis.placeOf(from)) };
}

export function Timeline({ id, run }: { readonly id: string; readonly run: RunPage }) {
  const spanOf = ({ startedAt, endedAt = run.endedAt ?? run.now }: StepRow): Span => ({
    from: startedAt,
    to: Math.max(startedAt, endedAt),
  });
  const axis = axisOf(run.steps.map((step) => ({ ...spanOf(step), isWork: !isWait(step) })));
  return (
    <div class="timeline">
      <Scale axis={axis} startedAt={run.startedAt} />
      <ol aria-label="Steps">
        {run.steps.map((step) => (
          <Step key={step.number} id={id} runState={run.state} step={step} span={spanOf(step)} axis={axis} />
        ))}
      </ol>
    </div>
  );
}

/** Labels the axis with the time since the start of the run, and each fold with its length. */
function Scale({ axis, startedAt }: { readonly axis: Axis; readonly startedAt: number }) {
  const { from, to, folds } = axis;
  const since = (at: number): string => duration(Math.max(0, at - startedAt));
  return (
    <div class="scale" aria-hidden="true">
      <div class="track">
        <span>{since(from)}</span>
        {folds.length === 0 && to - from > 10 && <span>{since((from + to) / 2)}</span>}
        <span>{since(to)}</span>
      </div>
      {folds.length > 0 && (
        <div class="track">
          {folds.map((fold) => (
            <i key={fold.from} class="fold" style={placed(axis, fold)} title="Nothing worked, so this is drawn shorter">
              {duration(fold.to - fold.from)}
            </i>
          ))}
        </div>
      )}
    </div>
  );
}

interface StepProps {
  readonly id: string;
  readonly runState: string;
  readonly step: StepRow;
  readonly span: Span;
  readonly axis: Axis;
}

function Step({ id, runState, step, span, axis }: StepProps) {
  const { number, kind, name, state, tries = 1, endedAt, error, child } = step;
  const [isOpen, setOpen] = useState(false);
  const notes = [
    ...(kind === 'step' || kind === name ? [] : [kind]),
    ...(state === 'done' ? [] : [state === 'notUndone' ? 'not undone' : state]),
    ...(tries > 1 ? [`${count(tries)} tries`] : []),
  ];
  const looks = [toneOf(step), isWait(step) && 'wait', tries > 1 && 'retried', endedAt === undefined && 'open'];
  return (
    <li>
      <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
        <summary>
          <span class="step" title={name}>
            <small>{number}</small>
            <Dot tone={toneOf(step)} />
            <b>{name}</b>
            <small>{notes.join(', ')}</small>
          </span>
          <span class="track" aria-hidden="true">
            {axis.folds.map((fold) => (
              <i key={fold.from} class="fold" style={placed(axis, fold)} />
            ))}
            <i class={['bar', ...looks.filter(Boolean)].join(' ')} style={placed(axis, span)} />
          </span>
          <small class="took">{duration(span.to - span.from)}</small>
          {error !== undefined && state !== 'done' && state !== 'undone' && !isOpen && (
            <small class="error">{error}</small>
          )}
        </summary>
        {isOpen && (
          <div class="unfolded">
            <p class="soft">
              Began {new Date(span.from).toLocaleString()}
              {child !== undefined && (
                <>
                  , as the run <RunLink id={child} />
                </>
              )}
            </p>
            <Values
              operation="workflows unfold"
              input={{ id, step: number }}
              version={`${runState} ${state} ${tries} ${step.startedAt}`}
            />
          </div>
        )}
      </details>
    </li>
  );
}

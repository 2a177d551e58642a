/** Values and errors, which are read only when the user unfolds them. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Excerpt, Unfolded } from '../control/overview/details.ts';
import { Acts } from './acts.tsx';
import { Command } from './pieces.tsx';
import { useAnswer } from './polling.ts';

export function Text({ lines, whole }: Pick<Excerpt, 'lines' | 'whole'>) {
  return (
    <div class="excerpt">
      {lines.length > 0 && <pre>{lines.join('\n')}</pre>}
      {whole !== undefined && (
        <p class="soft">
          {lines.length > 0 ? `This is the beginning of ${whole.size}.` : `It has ${whole.size}.`} For all of it:{' '}
          <Command text={whole.command} />
        </p>
      )}
    </div>
  );
}

/** Renders its children only while it is open. */
export function Unfolding({ title, children }: { readonly title: string; readonly children: ComponentChildren }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details class="unfolding" onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>{title}</summary>
      {isOpen && children}
    </details>
  );
}

/** Shows the values of a run, a step or a task. They are read again when `version` changes. */
export function Values(props: { readonly operation: string; readonly input: object; readonly version: string }) {
  const { answer, problem } = useAnswer<Unfolded>(props.operation, props.input, props.version);
  if (answer === undefined) return <p class="soft">{problem ?? 'Reading …'}</p>;
  return (
    <>
      {answer.excerpts.length === 0 && <p class="soft">It has no input and no result.</p>}
      <dl class="excerpts">
        {answer.excerpts.map((excerpt) => (
          <div key={excerpt.label}>
            <dt>{excerpt.label}</dt>
            <dd>
              <Text {...excerpt} />
            </dd>
          </div>
        ))}
      </dl>
      {answer.acts.length > 0 && <Acts acts={answer.acts} />}
    </>
  );
}

/**
 * The dialog of a bulk change: its dry run, a confirmation with a reason, and its progress. It belongs to the page and
 * not to its button, because a repair removes the concern that has offered it.
 */

import { useEffect, useRef, useState } from 'preact/hooks';
import { printable } from '../base/reporting/printable.ts';
import type { Action } from '../control/overview/actions.ts';
import type { BulkReport } from '../control/overview/details.ts';
import { absenceInWords } from '../control/overview/words.ts';
import { askOnce, changed } from './link.ts';
import { Command, count, linkTo, Problem, plural } from './pieces.tsx';
import { useAnswer } from './polling.ts';

export function ChangeDialog({ act, onClose }: { readonly act: Action; readonly onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  const { answer: plan, problem, code } = useAnswer<BulkReport>(act.operation, { ...act.input, dryRun: true }, 'once');
  const [begun, setBegun] = useState<BulkReport>();
  return (
    <dialog ref={dialog} class="change" aria-labelledby="change-title" onClose={onClose}>
      <article>
        <button type="button" class="close" aria-label="Close" onClick={() => dialog.current?.close()}>
          ✕
        </button>
        <h2 id="change-title">{printable(act.label)}</h2>
        <p>{act.change?.effect}</p>
        {code === 'REFUSED' ? (
          <p>
            This page is read-only. Type this instead: <Command text={act.command} />
          </p>
        ) : (
          <>
            <Scope {...act} />
            <Problem text={problem} />
          </>
        )}
        {(plan ?? problem) === undefined && <p role="status">Checking what this would change …</p>}
        {plan && !begun && <Confirmation act={act} plan={plan} onBegun={setBegun} />}
        {begun &&
          (begun.id === undefined ? (
            <Report {...begun} />
          ) : (
            <Progress id={begun.id} plan={plan} word={act.change?.done} />
          ))}
      </article>
    </dialog>
  );
}

/** Shows what a change is for: its items, or else its terms. */
function Scope({ input, change }: Action) {
  if (change?.items === undefined) return <pre>{printable(`${input['where']}`)}</pre>;
  return (
    <ul class="listed" aria-label="What it changes">
      {change.items.map((item, at) => (
        <li key={at}>{item}</li>
      ))}
    </ul>
  );
}

interface ConfirmationProps {
  readonly act: Action;
  readonly plan: BulkReport;
  readonly onBegun: (report: BulkReport) => void;
}

function Confirmation({ act, plan, onBegun }: ConfirmationProps) {
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => field.current?.focus(), []);
  const [reason, setReason] = useState('');
  const [isBusy, setBusy] = useState(false);
  const [problem, setProblem] = useState<string>();
  const confirm = async (event: Event): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    try {
      onBegun(await askOnce<BulkReport>(act.operation, { ...act.input, reason: reason.trim(), wait: false }));
      changed();
    } catch (error) {
      setProblem((error as Error).message);
      setBusy(false);
    }
  };
  const { verb, noun = 'run' } = act.change ?? {};
  return (
    <>
      {verb !== undefined && (
        <p>
          A dry run has found <b>{plural(plan.done, noun)}</b>. Nothing has changed yet.
        </p>
      )}
      <Remarks {...plan} />
      <form onSubmit={confirm}>
        <label>
          <small>Reason (required), for the operations log</small>
          <input ref={field} value={reason} onInput={({ currentTarget }) => setReason(currentTarget.value)} />
        </label>
        <button type="submit" disabled={isBusy || reason.trim() === ''}>
          {verb === undefined ? printable(act.label) : `${verb} ${plural(plan.done, noun)}`}
        </button>
      </form>
      <Problem text={problem} />
    </>
  );
}

const sizeOf = ({ done, skipped, failed }: BulkReport): number => done + skipped + failed;

interface ProgressProps {
  readonly id: string;
  /** The dry run, and what a changed item is called, if this page has begun the change. */
  readonly plan?: BulkReport | undefined;
  readonly word?: string | undefined;
}

/** Follows a bulk change. */
export function Progress({ id, plan, word }: ProgressProps) {
  const { answer: report, problem } = useAnswer<BulkReport>('workflows progress', { id });
  const total = report?.total ?? (plan && sizeOf(plan));
  const share = report?.state === 'done' ? 1 : report && total ? sizeOf(report) / total : 0;
  return (
    <>
      {report && !plan && <pre>{`${report.verb} ${report.terms}`}</pre>}
      {total !== undefined && <progress aria-label="Progress" value={share} />}
      {report && <Report {...report} word={word} />}
      {plan && report?.state !== 'done' && (
        <p class="soft">
          It goes on if you close this. To stop it, <a href={linkTo('run', id)}>open its run</a>.
        </p>
      )}
      <Problem text={problem} />
    </>
  );
}

const changedInWords: Partial<Record<BulkReport['verb'], string>> = {
  'workflows rerun': 'started again',
  'workflows cancel': 'cancelled',
  'workflows approve': 'approved',
  'workflows reject': 'rejected',
};

function Report(report: BulkReport & Pick<ProgressProps, 'word'>) {
  const { id, verb, state, done, failed, word = changedInWords[verb] ?? 'changed' } = report;
  const standing = state !== 'done' ? `The change is ${state}` : failed > 0 ? 'Ended with failures' : 'Done';
  return (
    <>
      <p role="status">
        <b>{standing}</b>
        {id !== undefined && `: ${count(done)} ${word}`}.
      </p>
      <Remarks {...report} />
    </>
  );
}

/** Says what a change skips, fails at or cannot reach. */
function Remarks({ groups, notes, absent, problem }: BulkReport) {
  const absence = absenceInWords(absent);
  return (
    <>
      {groups
        .filter(({ reason }) => reason !== '')
        .map(({ outcome, reason, count: number }) => (
          <p key={`${outcome} ${reason}`} class={outcome === 'failed' ? 'lost' : 'soft'}>
            {count(number)}
            {outcome === 'done' ? '×' : ` ${outcome}:`} {reason}
          </p>
        ))}
      {notes.map((note) => (
        <p key={note} class="soft">
          {note}
        </p>
      ))}
      <Problem text={absence && `This is ${absence}. Repeat it when all homes are back.`} />
      <Problem text={problem} />
    </>
  );
}

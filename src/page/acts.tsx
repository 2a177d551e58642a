/** The buttons that change something, and their guards against a click that was meant for something else. */

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { printable } from '../base/reporting/printable.ts';
import type { Action } from '../control/overview/actions.ts';
import { AskError, askOnce, changed } from './link.ts';
import { Command, useMesh } from './pieces.tsx';

/** Buttons that have appeared or moved do nothing for this long. It outlasts a double click, and a reaction. */
const settleMs = 700;

/** Where the mouse is, in the window. */
let mouse: { readonly x: number; readonly y: number } | undefined;
addEventListener('pointermove', ({ pointerType, clientX: x, clientY: y }) => {
  mouse = pointerType === 'mouse' ? { x, y } : undefined;
});

interface Props {
  readonly acts: readonly Action[];
  /** Whether the buttons answer a question, which the user must have had the chance to read. */
  readonly isAnswer?: boolean;
}

/** Shows a button for each action. If an action fails or is not allowed, also shows the equivalent command. */
export function Acts(props: Props) {
  // Typed text and messages belong to one question, and must not pass to the next one in its place.
  const own = props.acts.filter(({ change }) => change === undefined);
  return <Buttons key={JSON.stringify(own.map(({ operation, input }) => [operation, input]))} {...props} />;
}

function Buttons({ acts, isAnswer = false }: Props) {
  const { propose } = useMesh();
  const [said, setSaid] = useState<{ readonly text: string; readonly command?: string }>();
  /** The action that waits for typed text, or for a confirmation. */
  const [begun, setBegun] = useState<Action>();
  const [answer, setAnswer] = useState('');
  const [isBusy, setBusy] = useState(false);
  const { box, isSettled, isUnderMouse } = useArrival();
  const run = async (act: Action): Promise<void> => {
    setBusy(true);
    try {
      await askOnce(act.operation, { ...act.input, ...(act.asks && { [act.asks]: answer }) });
      setBegun(undefined);
      setSaid({ text: 'Done.' });
      changed();
    } catch (error) {
      const isReadOnly = error instanceof AskError && error.code === 'REFUSED';
      const text = isReadOnly ? 'This page is read-only. Type this instead:' : (error as Error).message;
      setSaid({ text, command: act.command });
    }
    setBusy(false);
  };
  const onClick = (act: Action, isByMouse: boolean): void => {
    setSaid(undefined);
    if (act.change !== undefined) propose(act);
    else if (isAnswer && isByMouse && isUnderMouse.current) {
      isUnderMouse.current = false;
      setSaid({ text: 'This question has come under the pointer. Read it, and click again.' });
    } else if (act.warning !== undefined || (act.asks !== undefined && answer === '')) setBegun(act);
    else void run(act);
  };
  const onPointerLeave = (): void => {
    isUnderMouse.current = false;
  };
  return (
    <div class="acts" ref={box} onPointerLeave={onPointerLeave}>
      {acts.map((act) => (
        <button
          type="button"
          key={act.label}
          disabled={isBusy || (isAnswer && !isSettled)}
          onClick={({ detail }) => onClick(act, detail > 0)}
        >
          {printable(act.label)}
        </button>
      ))}
      {begun?.asks !== undefined && (
        <input
          aria-label={begun.asks}
          placeholder={`Your ${begun.asks}`}
          value={answer}
          onInput={({ currentTarget }) => setAnswer(currentTarget.value)}
          onKeyDown={({ key }) => {
            if (key === 'Enter' && answer !== '' && !isBusy) void run(begun);
          }}
        />
      )}
      {begun?.warning !== undefined && (
        <span class="confirm">
          {begun.warning}
          <button type="button" disabled={isBusy} onClick={() => void run(begun)}>
            Yes
          </button>
          <button type="button" onClick={() => setBegun(undefined)}>
            No
          </button>
        </span>
      )}
      {said !== undefined && <span role="status">{said.text}</span>}
      {said?.command !== undefined && <Command text={said.command} />}
    </div>
  );
}

/** Notices when an element appears or is moved by the layout, and whether that brings it under the mouse. */
function useArrival() {
  const box = useRef<HTMLDivElement>(null);
  const isUnderMouse = useRef(false);
  const place = useRef<{ readonly top: number; readonly timer: number }>(null);
  const [isSettled, setSettled] = useState(false);
  useLayoutEffect(() => {
    if (box.current === null || box.current.offsetTop === place.current?.top) return;
    const { left, right, top, bottom } = box.current.getBoundingClientRect();
    isUnderMouse.current =
      mouse !== undefined && mouse.x >= left && mouse.x <= right && mouse.y >= top && mouse.y <= bottom;
    clearTimeout(place.current?.timer);
    setSettled(false);
    place.current = { top: box.current.offsetTop, timer: window.setTimeout(() => setSettled(true), settleMs) };
  });
  return { box, isSettled, isUnderMouse };
}

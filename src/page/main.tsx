/** The dashboard page, which shows the state of a node's mesh. */

import { type RefObject, render } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Action } from '../control/overview/actions.ts';
import { Application } from './application.tsx';
import { ChangeDialog } from './change.tsx';
import { Channels } from './channels.tsx';
import { Crews } from './crews.tsx';
import { Decisions } from './decisions.tsx';
import { Fleet } from './fleet.tsx';
import { Homes } from './homes.tsx';
import type { LinkState } from './link.ts';
import { LatestOperations } from './log.tsx';
import { Nodes } from './nodes.tsx';
import { Now } from './now.tsx';
import { Agents, Agreement, Held, Protection, RecentEvents, SlowCalls, Unused, Variables } from './parts.tsx';
import { Mesh } from './pieces.tsx';
import { Rounds } from './rounds.tsx';
import { Schedules } from './schedules.tsx';
import { Results } from './search.tsx';
import { Sheet, selectionIn } from './sheet.tsx';
import { current, start } from './state.ts';
import { Storage } from './storage.tsx';
import { Work } from './work.tsx';

function App() {
  const { link, mesh, now } = current();
  const [sought, setSought] = useState('');
  const [selection, setThing] = useState(selectionIn(location.hash));
  const [proposed, propose] = useState<Action>();
  const field = useRef<HTMLInputElement>(null);
  // A plain effect runs after the paint, and would miss a change of the address until then.
  useLayoutEffect(() => {
    const onHash = (): void => {
      propose(undefined);
      setThing(selectionIn(location.hash));
    };
    const onKey = (event: KeyboardEvent): void => {
      const isTyping = event.target instanceof HTMLInputElement;
      if (event.key === '/' && !isTyping) {
        event.preventDefault();
        field.current?.focus();
      }
    };
    addEventListener('hashchange', onHash);
    addEventListener('keydown', onKey);
    return () => {
      removeEventListener('hashchange', onHash);
      removeEventListener('keydown', onKey);
    };
  }, []);
  const close = (): void => {
    history.replaceState(null, '', location.pathname);
    setThing(undefined);
  };
  const search = (terms: string): void => {
    close();
    setSought(terms);
    scrollTo(0, 0);
  };
  if (mesh === undefined || link === 'refused') return <Waiting link={link} />;
  return (
    <Mesh.Provider value={{ mesh, now, search, propose }}>
      <header class="top">
        <a href={location.pathname} class="name">
          {mesh.node.mesh}
        </a>
        <SearchField field={field} text={sought} onText={setSought} />
      </header>
      {link === 'lost' && (
        <p class="lost" role="alert">
          The node {mesh.node.name} does not answer. This is the last known state. The page updates when the node is
          back.
        </p>
      )}
      <main>
        {sought.trim() !== '' ? (
          <Results of={sought} onLeave={() => field.current?.focus()} />
        ) : (
          <Sections isLost={link === 'lost'} />
        )}
      </main>
      {selection !== undefined && <Sheet key={`${selection.sort} ${selection.id}`} {...selection} onClose={close} />}
      {proposed !== undefined && <ChangeDialog act={proposed} onClose={() => propose(undefined)} />}
    </Mesh.Provider>
  );
}

/** The application comes before the machinery that runs it. */
function Sections({ isLost }: { readonly isLost: boolean }) {
  return (
    <>
      <div class="wide">
        <Now isLost={isLost} />
        <Application />
        <Agents />
        <Rounds />
        <Decisions />
        <Work />
        <Schedules />
        <Variables />
        <Held />
        <Protection />
        <Nodes />
        <Fleet />
        <Crews />
        <Homes />
        <Channels />
        <Unused />
      </div>
      <aside>
        <LatestOperations />
        <Agreement />
        <Storage />
        <RecentEvents />
        <SlowCalls />
      </aside>
    </>
  );
}

interface SearchFieldProps {
  readonly field: RefObject<HTMLInputElement | null>;
  readonly text: string;
  readonly onText: (text: string) => void;
}

function SearchField({ field, text, onText }: SearchFieldProps) {
  /** The element that had the focus before the search field. */
  const before = useRef<HTMLElement>(null);
  return (
    <input
      ref={field}
      type="search"
      placeholder="Search everything"
      aria-label="Search everything"
      aria-keyshortcuts="/"
      value={text}
      onInput={({ currentTarget }) => onText(currentTarget.value)}
      onFocus={({ relatedTarget }) => {
        if (relatedTarget instanceof HTMLElement && relatedTarget.closest('#results') === null)
          before.current = relatedTarget;
      }}
      onKeyDown={(event) => {
        const { key, currentTarget } = event;
        const first = document.querySelector<HTMLElement>('#results a');
        if (key === 'Enter') first?.click();
        if (key === 'ArrowDown') {
          event.preventDefault();
          first?.focus();
        }
        if (key !== 'Escape') return;
        onText('');
        currentTarget.blur();
        before.current?.focus();
        before.current = null;
      }}
    />
  );
}

function Waiting({ link }: { readonly link: LinkState }) {
  return (
    <main class="waiting">
      {link === 'refused' ? (
        <>
          <h1>This page is locked.</h1>
          <p>{current().refusal}</p>
        </>
      ) : (
        <p role="status">
          {link === 'lost' ? 'The node does not answer. Is it still running?' : 'Connecting to the node …'}
        </p>
      )}
    </main>
  );
}

const draw = (): void => render(<App />, document.body);
start(draw);
draw();

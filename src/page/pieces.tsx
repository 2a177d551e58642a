/** Components and formatting helpers that all sections of the page share. */

import { type ComponentChildren, createContext } from 'preact';
import { useContext, useState } from 'preact/hooks';
import type { Action } from '../control/overview/actions.ts';
import { type NamedRun, nameOfRun } from '../control/overview/names.ts';
import type { Overview } from '../control/overview/overview.ts';
import { type Tone, toneOf } from '../control/overview/words.ts';
import type { Point } from './state.ts';

export interface Shown {
  readonly mesh: Overview;
  readonly now: number;
  /** Puts terms into the search field. */
  readonly search: (terms: string) => void;
  /** Opens the dialog of a bulk change. */
  readonly propose: (act: Action) => void;
}

export const Mesh = createContext({} as Shown);
export const useMesh = (): Shown => useContext(Mesh);

/** Returns the URL fragment that opens the details of an item. */
export const linkTo = (sort: string, id: string): string => `#${new URLSearchParams({ [sort]: id })}`;

/** Reports whether a member counts as present. A suspect node is usually still alive. */
export const isThere = (state: string): boolean => state === 'alive' || state === 'suspect';

/** Shows a status dot. Each tone has its own shape as well as its own colour. */
export function Dot({ tone }: { readonly tone: Tone }) {
  return <i class={`dot ${tone}`} aria-hidden="true" />;
}

export function State({ of }: { readonly of: string }) {
  return (
    <span class="state">
      <Dot tone={toneOf(of)} />
      {of}
    </span>
  );
}

export function NodeName({ id }: { readonly id: string | undefined }) {
  const { mesh } = useMesh();
  if (id === undefined) return null;
  const name = mesh.members.find((member) => member.id === id)?.name ?? `…${id.slice(-8)}`;
  return <a href={linkTo('node', id)}>{name}</a>;
}

export function RunLink(run: NamedRun) {
  return (
    <a href={linkTo('run', run.id)} title={run.id}>
      {nameOfRun(run)}
    </a>
  );
}

export function SearchLink({ terms, children }: { readonly terms: string; readonly children: string }) {
  const { search } = useMesh();
  return (
    <button type="button" class="link" onClick={() => search(terms)}>
      {children}
    </button>
  );
}

export function Section(props: {
  readonly title: string;
  readonly id?: string;
  readonly note?: ComponentChildren;
  readonly children: ComponentChildren;
}) {
  const { title, note, children, id = title.toLowerCase().replaceAll(' ', '-') } = props;
  return (
    <section id={id} aria-labelledby={`${id}-title`}>
      <header>
        <h2 id={`${id}-title`}>{title}</h2>
        {note !== undefined && <p>{note}</p>}
      </header>
      {children}
    </section>
  );
}

export function Title({ children, sort }: { readonly children: string; readonly sort: string }) {
  return (
    <header>
      <small>{sort}</small>
      <h2 id="sheet-title">{children}</h2>
    </header>
  );
}

export function Problem({ text }: { readonly text: string | undefined }) {
  return text === undefined ? null : (
    <p class="lost" role="alert">
      {text}
    </p>
  );
}

export function Facts({ of }: { readonly of: Readonly<Record<string, string | undefined>> }) {
  return (
    <dl class="facts">
      {Object.entries(of).map(([name, value]) =>
        value === undefined || value === '' ? null : (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ),
      )}
    </dl>
  );
}

/** Shows the first few items, with a button that reveals more. */
export function Few<Item>(props: {
  readonly of: readonly Item[];
  readonly most: number;
  readonly children: (items: readonly Item[]) => ComponentChildren;
}) {
  const { of, most, children } = props;
  const [shown, setShown] = useState(most);
  return (
    <>
      {children(of.slice(0, shown))}
      {of.length > shown && (
        <button type="button" class="more" onClick={() => setShown(shown + Math.max(most * 4, 100))}>
          {count(of.length - shown)} more
        </button>
      )}
    </>
  );
}

/** A table shows this many rows until it is unfolded. */
export const firstRows = 20;

interface TableProps<Row> {
  readonly title: string;
  readonly headings: readonly string[];
  readonly rows: readonly Row[];
  /** Returns the cells of a row. */
  readonly children: (row: Row) => ComponentChildren;
}

export function Table<Row>({ title, headings, rows, children }: TableProps<Row>) {
  return (
    <Few of={rows} most={firstRows}>
      {(some) => (
        <table aria-label={title}>
          <thead>
            <tr>
              {headings.map((heading) => (
                <th key={heading}>{heading}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {some.map((row, index) => (
              <tr key={index}>{children(row)}</tr>
            ))}
          </tbody>
        </table>
      )}
    </Few>
  );
}

export const count = (number: number): string => number.toLocaleString('en-US');
export const plural = (number: number, noun: string): string => `${count(number)} ${noun}${number === 1 ? '' : 's'}`;

function ago(at: number, now: number): string {
  const seconds = Math.max(0, Math.round((now - at) / 1_000));
  if (seconds < 10) return 'now';
  if (seconds < 100) return `${Math.floor(seconds / 10) * 10} s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 100) return `${minutes} min`;
  const hours = Math.round(minutes / 60);
  return hours < 48 ? `${hours} h` : `${Math.round(hours / 24)} days`;
}

export function Ago({ at }: { readonly at: number | undefined }) {
  const { now } = useMesh();
  if (at === undefined) return null;
  return (
    <time dateTime={new Date(at).toISOString()} title={new Date(at).toLocaleString()}>
      {ago(at, now)}
    </time>
  );
}

export const ms = (value: number | undefined): string => {
  if (value === undefined) return '';
  if (value >= 1_000) return `${(value / 1_000).toFixed(1)} s`;
  return value < 10 ? `${Math.round(value * 10) / 10} ms` : `${Math.round(value)} ms`;
};

const [width, height] = [120, 28];

/** Draws a sparkline. `label` describes it for screen readers. */
export function Line({ points, label }: { readonly points: readonly Point[]; readonly label: string }) {
  const [first] = points;
  if (first === undefined || points.length < 2) return <span class="line" />;
  const values = points.map(([, value]) => value);
  const [least, most] = [Math.min(...values), Math.max(...values)];
  const [from, to] = [first[0], points.at(-1)?.[0] ?? first[0]];
  const x = (at: number): string => (((at - from) / Math.max(1, to - from)) * width).toFixed(1);
  const y = (value: number): string =>
    (most === least ? height / 2 : height - 2 - ((value - least) / (most - least)) * (height - 4)).toFixed(1);
  return (
    <svg class="line" viewBox={`0 0 ${width} ${height}`} preserveAspectRatio="none" role="img" aria-label={label}>
      <path d={`M${points.map(([at, value]) => `${x(at)} ${y(value)}`).join('L')}`} />
    </svg>
  );
}

export function Command({ text }: { readonly text: string }) {
  const [isCopied, setCopied] = useState(false);
  const copy = (): void => void navigator.clipboard?.writeText(text).then(() => setCopied(true));
  return (
    <span class="command">
      <code>{text}</code>
      <button type="button" onClick={copy}>
        {isCopied ? 'Copied' : 'Copy'}
      </button>
    </span>
  );
}

export const timeOf = (at: number): string => new Date(at).toLocaleString(undefined, { timeZoneName: 'short' });

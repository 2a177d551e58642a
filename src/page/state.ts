/** The state of the page: the latest overview, and a short history of numeric variables. */
import { attempt } from '../base/catching.ts';
import type { Overview } from '../control/overview/overview.ts';
import { follow, type LinkState } from './link.ts';

export interface State {
  readonly link: LinkState;
  /** How to get in, if the node has refused the page. */
  readonly refusal?: string | undefined;
  /** Undefined until the node has answered. */
  readonly mesh: Overview | undefined;
  /** The current time, by the browser's clock. */
  readonly now: number;
}

export type Point = readonly [at: number, value: number];

/** Ten minutes at one point per second. */
const maxPoints = 600;
const maxSeries = 300;
const historyKey = 'quorate-history';

const series = new Map<string, Point[]>(stored());
let state: State = { link: 'opening', mesh: undefined, now: Date.now() };
let onChange = (): void => undefined;
let isDrawn = true;

export const current = (): State => state;

/** Returns the recent points of a series. */
export const historyOf = (name: string): readonly Point[] => series.get(name) ?? [];

export function start(draw: () => void): void {
  onChange = draw;
  follow(
    (parts) => {
      change({ mesh: { ...(state.mesh ?? ({} as Overview)), ...parts } });
    },
    (link, refusal) => {
      if (link !== state.link) change({ link, refusal });
    },
  );
  // Redraw even without changes, to update the ages.
  setInterval(() => {
    record();
    change({});
  }, 1_000);
  addEventListener('pagehide', () => {
    // The storage may be full or forbidden. The history is not essential.
    attempt(() => sessionStorage.setItem(historyKey, JSON.stringify([...series])), DOMException);
  });
}

/** Updates the state, and redraws at most once per animation frame. */
function change(changes: Partial<State>): void {
  state = { ...state, ...changes, now: Date.now() };
  if (!isDrawn) return;
  isDrawn = false;
  requestAnimationFrame(() => {
    isDrawn = true;
    onChange();
  });
}

function record(): void {
  if (state.mesh === undefined || state.link !== 'open') return;
  const { variables } = state.mesh;
  for (const { name, value } of variables) if (typeof value === 'number') add(`variable ${name}`, value);
}

function add(name: string, value: number): void {
  const points = series.get(name) ?? [];
  if (points.length === 0 && series.size >= maxSeries) return;
  series.set(name, points);
  points.push([Date.now(), value]);
  if (points.length > maxPoints) points.shift();
}

function stored(): [string, Point[]][] {
  return attempt(() => JSON.parse(sessionStorage.getItem(historyKey) ?? '[]'), SyntaxError, DOMException) ?? [];
}

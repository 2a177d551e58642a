/** Finds what a program that was written against one surface would miss in another. */
import type { Lines } from './types.ts';

/** Whether the program gives the value, gets it, or only names its type. */
type Flow = 'gives' | 'gets' | 'names';

/** Everything that may be found at a path, with references followed. */
interface Place {
  readonly atoms: ReadonlySet<string>;
  readonly steps: ReadonlyMap<string, readonly string[]>;
  /** The paths that have the parts. */
  readonly homes: readonly string[];
}

function placesOf(lines: Lines): (paths: readonly string[]) => Place {
  const children = Map.groupBy(lines.keys(), (path) => path.slice(0, Math.max(0, path.lastIndexOf(' '))));
  return (paths) => {
    const all = new Set(paths);
    const atoms = new Set<string>();
    for (const path of all) {
      for (const atom of lines.get(path) ?? []) (atom.startsWith('@') ? all : atoms).add(atom);
    }
    const below = [...all].flatMap((path) => children.get(path) ?? []);
    const homes = [...all].filter((path) => lines.get(path)?.has('object') || lines.get(path)?.has('function'));
    return { atoms, homes, steps: Map.groupBy(below, (path) => path.slice(path.lastIndexOf(' ') + 1)) };
  };
}

const isOpen = (atoms: ReadonlySet<string>): boolean => ['unknown', 'any', 'generic'].some((atom) => atoms.has(atom));
const isLiteral = (atom: string): boolean => /^['\d-]/.test(atom);
const covers = (atoms: ReadonlySet<string>, atom: string): boolean =>
  atoms.has(atom) ||
  isOpen(atoms) ||
  ['variants', 'foreign', 'never', 'void'].includes(atom) ||
  (atom === 'undefined' && atoms.has('void')) ||
  (['object', 'function'].includes(atom) && atoms.has('{}')) ||
  (isLiteral(atom) && atoms.has(atom.startsWith("'") ? 'string' : 'number'));

/** Yields what differs at one place, apart from missing parts. A new value of a result, such as a code, is no break. */
function* differences(before: Place, now: Place, flow: Flow): Generator<string> {
  for (const atom of before.atoms) {
    if ((flow === 'gives' || isLiteral(atom)) && !covers(now.atoms, atom)) yield `lacks ${atom}`;
  }
  if (flow !== 'gets' || before.atoms.has('void')) return;
  // A type of ours may take the place of another package's type that it extends.
  const isSubtype = [...before.atoms].some((atom) => now.atoms.has(`extends:${atom}`));
  for (const atom of now.atoms) {
    if (atom.startsWith('extends:') || (atom === 'object' && isSubtype)) continue;
    if (!isLiteral(atom) && !covers(before.atoms, atom)) yield `may now be ${atom}`;
  }
}

const isParameter = (step: string): boolean => /^\(\d/.test(step);
const reverse = { gives: 'gets', gets: 'gives', names: 'names' } as const;
const exportsOf = (lines: Lines): string[] => [...lines.keys()].filter((path) => /^[^@ ]+ \S+$/.test(path));
/** The suites test today's interfaces, so what they ask of a subject grows with those. */
const flowOfExport = (path: string): Flow => (/ type:|^quorate\/conformance /.test(path) ? 'names' : 'gets');

/** Returns the named types with methods that calls return. */
function handlesOf(lines: Lines, placeOf: (paths: readonly string[]) => Place): Set<string> {
  const handles = new Set<string>();
  const results = new Set(exportsOf(lines).filter((path) => flowOfExport(path) === 'gets'));
  for (const path of results) {
    const { homes, steps } = placeOf([path]);
    const parts = [...steps].flatMap(([step, paths]) => (isParameter(step) ? [] : paths));
    for (const part of parts) results.add(part);
    if (!parts.some((part) => lines.get(part)?.has('function'))) continue;
    for (const home of homes) if (/^@\S+$/.test(home)) handles.add(home);
  }
  return handles;
}

/** Returns one line for each break, sorted. */
export function breaks(released: Lines, today: Lines): string[] {
  const [placeBefore, placeNow] = [placesOf(released), placesOf(today)];
  const found = new Set<string>();
  const seen = new Set<string>();
  const handles = handlesOf(released, placeBefore);

  function compare(old: readonly string[], current: readonly string[], flow: Flow): void {
    const [before, now] = [placeBefore(old), placeNow(current)];
    // A program gets its handles from the package, so it can pass them back whatever members they gain.
    if (flow === 'gives' && before.homes.some((home) => handles.has(home))) return;
    for (const difference of differences(before, now, flow)) found.add(`${old[0]}: ${difference}`);
    const pair = `${flow} ${[...before.steps.values()]} ${[...now.steps.values()]}`;
    if (seen.has(pair) || isOpen(now.atoms)) return;
    seen.add(pair);
    const flowOf = (step: string): Flow => (isParameter(step) ? reverse[flow] : flow);
    for (const [step, paths] of before.steps) {
      const next = now.steps.get(step);
      if (next !== undefined) compare(paths, next, flowOf(step));
      else if (!step.startsWith('<')) found.add(`${paths[0]}: is missing`);
    }
    if (now.homes.length !== 1 || now.atoms.has('variants') || now.atoms.has('foreign') || before.homes.length === 0)
      return;
    for (const [step, paths] of now.steps) {
      const isNew = !before.steps.has(step) && /^(\.|\(\d)/.test(step) && flowOf(step) === 'gives';
      const path = `${before.homes[0]} ${step}`;
      const isRequired = isNew && !placeNow(paths).atoms.has('undefined');
      if (isRequired) found.add(`${path}: is now required`);
    }
  }

  for (const path of exportsOf(released)) {
    if (today.has(path)) compare([path], [path], flowOfExport(path));
    else found.add(`${path}: is missing`);
  }
  return [...found].sort();
}

/**
 * JSON drops a field that is undefined, so an agent would get its default back, and it writes such an item as null. A
 * line therefore lists those places in `undefinedAt`. A step into a Map is the position of the entry. Pure.
 */
import { isPlainObject } from '../../../crdt/registry/record.ts';
import type { ExportLine } from './lines.ts';

type Path = (string | number)[];

function partsOf(value: unknown): Iterable<readonly [string | number, unknown]> {
  if (value instanceof Map) return [...value.values()].entries();
  if (Array.isArray(value)) return value.entries();
  return isPlainObject(value) ? Object.entries(value) : [];
}

function* undefinedIn(value: unknown, path: Path): Generator<Path, void> {
  for (const [step, part] of partsOf(value)) {
    if (part === undefined && path.length > 0) yield [...path, step];
    else if (typeof part === 'object') yield* undefinedIn(part, [...path, step]);
  }
}

export async function* withUndefinedListed(lines: AsyncIterable<ExportLine>): AsyncGenerator<ExportLine, void> {
  for await (const line of lines) {
    const undefinedAt = [...undefinedIn(line, [])];
    yield { ...line, ...(undefinedAt.length > 0 && { undefinedAt }) };
  }
}

const keyAt = (map: Map<unknown, unknown>, step: string | number): unknown => [...map.keys()][Number(step)];

function partAt(value: unknown, step: string | number): unknown {
  if (value instanceof Map) return value.get(keyAt(value, step));
  return Object.getOwnPropertyDescriptor(value ?? {}, step)?.value;
}

/** Changes the line in place. A value that somebody has written at such a place stays. */
export function restoreUndefined(line: ExportLine): void {
  for (const path of ('undefinedAt' in line && line.undefinedAt) || []) {
    const parent = path.slice(0, -1).reduce(partAt, line);
    const step = path.at(-1) as string | number;
    const present = partAt(parent, step);
    if (parent instanceof Map && present === null) parent.set(keyAt(parent, step), undefined);
    else if (Array.isArray(parent) ? present === null : isPlainObject(parent) && present === undefined)
      Object.defineProperty(parent, step, { value: undefined, enumerable: true, writable: true, configurable: true });
  }
}

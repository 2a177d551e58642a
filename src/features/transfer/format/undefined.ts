/**
 * JSON drops a field that is undefined, so an agent would get its default back, and it writes such an item or key as
 * null. A line therefore lists those places in `undefinedAt`. A step into a Map is the position of an entry for its
 * value, and `key` with that position for its key. Pure.
 */
import { isPlainObject } from '../../../crdt/registry/record.ts';
import type { ExportLine } from './lines.ts';

type Step = string | number;
type Path = Step[];

const keyStep = (at: number): string => `key ${at}`;
const hasFields = (value: unknown): value is object => isPlainObject(value) || value instanceof Error;

function partsOf(value: unknown): Iterable<readonly [Step, unknown]> {
  if (value instanceof Map)
    return value.entries().flatMap(([key, part], at) => [[keyStep(at), key] as const, [at, part] as const]);
  if (Array.isArray(value)) return value.entries();
  if (value instanceof Error && value.cause instanceof Error) return Object.entries({ ...value, cause: value.cause });
  return hasFields(value) ? Object.entries(value) : [];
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

/** Changes the line in place. A value that somebody has written at such a place stays. */
export function restoreUndefined(line: ExportLine): void {
  // A key cannot change in place, so each Map on a path is changed as a copy by steps, and then filled again.
  const maps = new Map<Map<unknown, unknown>, Map<Step, unknown>>();
  const stepsOf = (map: Map<unknown, unknown>): Map<Step, unknown> => maps.getOrInsertComputed(map, () => byStep(map));
  const partAt = (value: unknown, step: Step): unknown =>
    value instanceof Map ? stepsOf(value).get(step) : Object.getOwnPropertyDescriptor(value ?? {}, step)?.value;
  for (const path of ('undefinedAt' in line && line.undefinedAt) || []) {
    const parent = path.slice(0, -1).reduce(partAt, line);
    const step = path.at(-1) as Step;
    const present = partAt(parent, step);
    if (parent instanceof Map && present === null) stepsOf(parent).set(step, undefined);
    else if (Array.isArray(parent) ? present === null : hasFields(parent) && present === undefined)
      Object.defineProperty(parent, step, { value: undefined, enumerable: true, writable: true, configurable: true });
  }
  for (const [map, steps] of maps) {
    const entries = Array.from({ length: map.size }, (_, at) => [steps.get(keyStep(at)), steps.get(at)] as const);
    // An edited line may have two null keys of which neither is listed. Both entries then stay as they were read.
    if (new Map(entries).size < map.size) continue;
    map.clear();
    for (const [key, value] of entries) map.set(key, value);
  }
}

/** The reader takes the second of two null keys for the undefined one. Only `undefinedAt` knows which it is. */
const byStep = (map: Map<unknown, unknown>): Map<Step, unknown> =>
  new Map(Array.from(partsOf(map), ([step, part]) => [step, part ?? null]));

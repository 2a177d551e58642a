/** Sets the limits of subjects, and reports what they have. `shares.ts` does the counting. */
import * as v from 'valibot';
import { type Answer, done } from './context.ts';
import type {
  QuotaClass,
  RowCommandContext,
  RowContext,
  RowDeadline,
  RowReducer,
  RunsOfSubject,
} from './row-reducer.ts';
import { type RowReader, sorts } from './rows.ts';
import { name, whole } from './shapes.ts';
import {
  aliasesOf,
  largestSubjects,
  limitedUseOf,
  limits,
  nextThing,
  sharedSorts,
  sharersOf,
  someSharers,
  type Thing,
  useOf,
} from './shares.ts';
import { since } from './since.ts';

/** Limits lapse this long after they were last stated, so that a user who has gone leaves no row. */
export const limitsLastMs = 3_600_000;
/** So many of the longest subjects fit into an answer. */
export const maxLargest = 100;
const maxPageThings = 200;
const maxPageBytes = 64 * 1024;

const thing = v.strictTuple([v.string(), v.string()]);
const sort = v.union([v.picklist(sorts), since(9, v.picklist(['message', 'seat']))]);
const commands = v.strictObject({
  kind: v.literal('subjects.limit'),
  of: name,
  storedBytes: v.optional(whole(1)),
  openWork: v.optional(whole(1)),
  /** The subject is a link, whose limits hold for all its users together. */
  isPooled: since(9, v.optional(v.literal(true))),
  /** They replace no other limits. */
  isDefault: since(12, v.optional(v.literal(true))),
});
const sharedThing = { sort: v.picklist(sharedSorts), name: v.string() };
const queries = v.variant('kind', [
  v.strictObject({ kind: v.literal('subjects.use'), of: name, isPooled: since(11, v.optional(v.literal(true))) }),
  v.strictObject({ kind: v.literal('subjects.largest'), limit: whole(1, maxLargest) }),
  v.strictObject({ kind: v.literal('subjects.things'), of: name, sort, after: v.optional(thing) }),
  /** Answers whether another subject has a share in this thing. */
  v.strictObject({ kind: v.literal('subjects.shared'), of: name, ...sharedThing }),
  since(9, v.strictObject({ kind: v.literal('subjects.sharers'), ...sharedThing, after: v.optional(name) })),
  since(9, v.strictObject({ kind: v.literal('subjects.aliases'), of: name, after: v.optional(name) })),
]);
type Command = v.InferOutput<typeof commands>;
type Query = v.InferOutput<typeof queries>;

export const useSchema = v.tuple([whole(), whole(), whole()]);
export const largestSchema = v.array(v.string());
export const subjectsSchema = v.object({ subjects: v.array(v.string()), next: v.optional(v.string()) });
/** Each is a name and a key. */
export const thingsSchema = v.object({ things: v.array(thing), next: v.optional(thing) });

export class SubjectsReducer implements RowReducer<Command, Query> {
  readonly name = 'subjects';
  readonly commands = since(8, commands);
  readonly queries = since(8, queries);
  readonly #runsOf: RunsOfSubject;

  constructor(runsOf: RunsOfSubject) {
    this.#runsOf = runsOf;
  }

  /** Each request of a client may wait for this, also one that frees space. */
  quotaClassOf(): QuotaClass {
    return 'end';
  }

  apply({ of: key, storedBytes, openWork, isPooled, isDefault }: Command, context: RowCommandContext): Answer {
    const { rows, time, client } = context;
    const [former, bytes, work] = rows.get(limits, [key]) ?? [];
    if (isDefault && former !== undefined && (bytes !== storedBytes || work !== openWork)) return done();
    if (former !== undefined) context.unschedule({ at: former, key, kind: 'retention' });
    const [at, payer] = [time + limitsLastMs, { node: client, name: 'limits' }];
    rows.put(limits, [key], isPooled ? [at, storedBytes, openWork, true] : [at, storedBytes, openWork], payer);
    context.schedule({ at, key, kind: 'retention' }, payer);
    return done();
  }

  query(query: Query, rows: RowReader): Answer {
    switch (query.kind) {
      case 'subjects.use':
        return done((query.isPooled ? limitedUseOf : useOf)(rows, query.of));
      case 'subjects.largest':
        return done(largestSubjects(rows, query.limit));
      case 'subjects.things':
        return done(pageOfThings(thingsOf(rows, query, this.#runsOf)));
      case 'subjects.aliases':
        return done(pageOfSubjects(aliasesOf(rows, query.of, query.after)));
      case 'subjects.sharers':
        return done(pageOfSubjects(sharersOf(rows, query.sort, query.name, query.after)));
      default:
        return done(someSharers(rows, query.sort, query.name).some((subject) => subject !== query.of));
    }
  }

  expire({ key }: RowDeadline, { rows }: RowContext): void {
    rows.delete(limits, [String(key)]);
  }
}

function pageOfSubjects(all: Generator<string, void>): v.InferOutput<typeof subjectsSchema> {
  const subjects = all.take(maxLargest).toArray();
  return { subjects, next: subjects[maxLargest - 1] };
}

/** A position in the list of a subject's things, and the thing there, if any. */
type Visited = readonly [cursor: Thing, thing: Thing | undefined];

/** The runs of the common share come first. Their cursor has no name, and the number of a run as its key. */
function* thingsOf(
  rows: RowReader,
  { of, sort, after }: Query & { kind: 'subjects.things' },
  runsOf: RunsOfSubject,
): Generator<Visited, void> {
  let last: Thing | undefined = after;
  if (sort === 'run' && !after?.[0]) {
    const cursor = Number(after?.[1]);
    for (const [number, run] of runsOf(of, Number.isSafeInteger(cursor) ? cursor : Number.MAX_SAFE_INTEGER, rows))
      yield [['', String(number)], run && [run.id, '']];
    last = ['', ''];
  }
  for (let one = nextThing(rows, of, sort, last); one !== undefined; one = nextThing(rows, of, sort, one))
    yield [one, one];
}

function pageOfThings(all: Iterable<Visited>): { readonly things: readonly Thing[]; readonly next?: Thing } {
  const things: Thing[] = [];
  let [room, left] = [maxPageBytes, maxPageThings];
  for (const [next, found] of all) {
    if (found !== undefined) things.push(found);
    room -= Buffer.byteLength(found?.join('') ?? '');
    left -= 1;
    if (room <= 0 || left === 0) return { things, next };
  }
  return { things };
}

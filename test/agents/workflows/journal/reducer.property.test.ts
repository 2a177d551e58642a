/** Whatever nodes say in whatever order: one owner for each run, one outcome for each call, bounded, and the same after a restart. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { JournalReducer } from '../../../../src/agents/workflows/journal/reducer.ts';
import { encodeValue } from '../../../../src/base/encoding/codec.ts';
import { decodePayload, encodePayload } from '../../../../src/base/encoding/payload.ts';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import type { Value } from '../../../../src/base/value.ts';
import { CoordinationMachine } from '../../../../src/protocols/coordination/machine/machine.ts';
import type { AnyReducer } from '../../../../src/protocols/coordination/machine/reducer.ts';
import { runs } from '../../../simulation/seeds.ts';

const nodes = ['one', 'two', 'three', 'four'] as unknown as readonly NodeId[];
const maxBytes = 60_000;

interface Asked {
  readonly runs: readonly (readonly [id: string, workflow: string, version: number, token: number, length: number])[];
}

class Journals {
  machine: CoordinationMachine;
  readonly #maxBytes: number;
  #time = 1_000;
  #seq = 0;

  constructor(room = maxBytes) {
    this.#maxBytes = room;
    this.machine = this.#fresh();
  }

  #fresh(): CoordinationMachine {
    return new CoordinationMachine([new JournalReducer() as AnyReducer], this.#maxBytes);
  }

  /** `[value]`, or code and data. */
  say(client: number, command: Value, afterMs = 0): readonly Value[] {
    this.#time += afterMs;
    this.#seq += 1;
    const context = { seq: this.#seq, time: this.#time, client: nodes[client] as NodeId, validators: nodes };
    return answerIn(this.machine.apply(encodePayload(command, 65_536), context));
  }

  ask(query: Value): Value {
    return answerIn(this.machine.query(encodePayload(query, 65_536)))[0];
  }

  owned(client: number): Asked['runs'] {
    return (this.ask({ kind: 'journal.owned', node: nodes[client] as string }) as unknown as Asked).runs;
  }

  ids(): ReadonlySet<string> {
    return new Set(
      (this.ask({ kind: 'journal.list' }) as unknown as { runs: { id: string }[] }).runs.map(({ id }) => id),
    );
  }

  /** What kinds of entries a run has. */
  kindsIn(run: string): readonly Value[] {
    const page = this.ask({ kind: 'journal.read', id: run }) as unknown as { entries: Value[][] };
    return page.entries.map(([kind]) => kind);
  }

  restart(): void {
    const snapshot = this.machine.snapshot();
    this.machine = this.#fresh();
    this.machine.restore(snapshot);
    expect(Buffer.compare(this.machine.snapshot(), snapshot)).toBe(0);
  }
}

function answerIn(bytes: Uint8Array): readonly Value[] {
  const decoded = decodePayload(bytes);
  if (!decoded.ok) throw new Error(decoded.reason);
  return decoded.value as readonly Value[];
}

const id = fc.constantFrom('a', 'b', 'c');
const workflow = fc.constantFrom('release', 'build');
const value = fc.nat(3_000).map((length) => encodeValue('x'.repeat(length)));
const call = fc.nat(3);
const name = fc.constantFrom('event x', 'approval y', 'step');
const entry = fc.oneof(
  { weight: 8, arbitrary: fc.record({ kind: fc.constantFrom('done', 'failed'), call, name, value }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant('waits'), call, name }) },
  fc.record({ kind: fc.constantFrom('undone', 'notUndone'), call, name }),
  fc.record({ kind: fc.constantFrom('failing', 'refused'), value }),
  fc.record({ kind: fc.constant('ended'), name: fc.constantFrom('done', 'done', 'failed', 'cancelled'), value }),
);
const entries = fc.oneof(
  { weight: 9, arbitrary: entry.map((one) => [one]) },
  fc.tuple(entry, fc.integer({ min: 2, max: 20 })).map(([one, times]) => Array(times).fill(one)),
);
const said = fc.oneof(
  fc.record({ kind: fc.constant('journal.start'), id, workflow, input: value }),
  /** The owner of one of the runs starts a child of it. */
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('child'), which: fc.nat(2), id, workflow, input: value }) },
  fc.record({
    kind: fc.constant('journal.attend'),
    session: fc.tuple(fc.constant(1), fc.nat(2)),
    leaseMs: fc.constant(10_000),
    serves: fc.array(fc.tuple(workflow, fc.constant(1), fc.integer({ min: 1, max: 3 })), { maxLength: 2 }),
  }),
  fc.constant({ kind: 'journal.leave' }),
  fc.record({ kind: fc.constant('lost'), node: fc.constantFrom(...nodes), epoch: fc.nat(1) }),
  {
    weight: 12,
    /** The owner of one of the runs writes, or one that was it once. */
    arbitrary: fc.record({
      kind: fc.constant('append'),
      which: fc.nat(2),
      isLate: fc.nat(9).map((n) => n === 0),
      entries,
    }),
  },
  fc.record({
    kind: fc.constant('journal.tell'),
    id,
    what: fc.constantFrom('signal', 'signal', 'approve', 'pause', 'resume', 'resume', 'cancel'),
    name: fc.constantFrom('x', 'y'),
    value,
  }),
);
const pause = fc.oneof(
  { weight: 20, arbitrary: fc.constantFrom(0, 10) },
  fc.constantFrom(4_000, 11_000, 25 * 3_600_000),
);
const steps = fc.array(fc.record({ client: fc.nat(2), afterMs: pause, said, restarts: fc.boolean() }), {
  minLength: 1,
  maxLength: 100,
  size: 'max',
});

describe('journals of workflows', () => {
  it('have one owner and one outcome for each call, whatever is said', () => {
    fc.assert(
      fc.property(steps, (planned) => {
        const journals = new Journals();
        const heir = new Journals();
        const tokens = new Map<string, number>();
        const families = new Families();
        const serves = { kind: 'journal.attend', session: [1, 0], leaseMs: 10_000, serves: [['release', 1, 1]] };
        const start = { kind: 'journal.start', id: 'a', workflow: 'release', input: encodeValue(1) };
        for (const each of [journals, heir]) for (const first of [serves, start]) each.say(0, first as Value);
        for (const { client: sender, afterMs, said: given, restarts } of planned) {
          let command = given as unknown as Value;
          let client = sender;
          if (given.kind === 'append' || given.kind === 'child') {
            const runs = nodes.flatMap((_, owner) => journals.owned(owner).map((run) => [owner, ...run] as const));
            const [owner, run, , , token] = runs[given.which % Math.max(1, runs.length)] ?? [sender, 'a', '', 0, 1];
            const isLate = given.kind === 'append' && given.isLate;
            client = isLate ? sender : owner;
            const { which: _, ...start } = given.kind === 'child' ? given : { which: 0 };
            command = (
              given.kind === 'append'
                ? { kind: 'journal.append', id: run, token: isLate ? 1 : token, entries: given.entries }
                : { ...start, kind: 'journal.start', parent: [run, token] }
            ) as Value;
          }
          for (const each of [journals, heir]) each.say(client, { kind: 'tick' }, afterMs);
          const before = journals.ids();
          const answer = journals.say(client, command);
          families.learn(command, answer, before);
          // Token 1 is the number of the first run: no owner ever has it.
          if (given.kind === 'append' && given.isLate) expect(['STALE_TOKEN', 'NOT_FOUND']).toContain(answer[0]);
          if (restarts) heir.restart();
          expect(heir.say(client, command)).toEqual(answer);
          check(journals, tokens);
          families.check(journals);
        }
        expect(Buffer.compare(heir.machine.snapshot(), journals.machine.snapshot())).toBe(0);
      }),
      { numRuns: runs(300) },
    );
  });
});

/** Which run has started which. */
class Families {
  readonly #parents = new Map<string, string>();

  learn(command: Value, answer: readonly Value[], before: ReadonlySet<string>): void {
    const { kind, id: of = '', parent } = command as { kind: string; id?: string; parent?: [string, number] };
    if (kind !== 'journal.start' || answer.length > 1 || before.has(of)) return;
    for (const [child, its] of this.#parents) if (its === of) this.#parents.delete(child);
    if (parent === undefined) this.#parents.delete(of);
    else this.#parents.set(of, parent[0]);
  }

  /** What a run has started ends with it. */
  check(journals: Journals): void {
    const known = journals.ids();
    for (const [child, parent] of this.#parents) {
      if (!known.has(child) || !known.has(parent)) continue;
      const isUndone = journals.kindsIn(parent).some((kind) => kind === 'cancel' || kind === 'failing');
      if (isUndone) expect(journals.kindsIn(child).join()).toMatch(/cancel|failing|ended/);
    }
  }
}

function check(journals: Journals, tokens: Map<string, number>): void {
  const owned = nodes.flatMap((_, client) => journals.owned(client));
  expect(new Set(owned.map(([run]) => run)).size).toBe(owned.length);
  for (const [run, , version, token] of owned) {
    expect(version).toBeGreaterThan(0);
    expect(token).toBeGreaterThanOrEqual(tokens.get(run) ?? 0);
    tokens.set(run, token);
  }
  const { runs } = journals.ask({ kind: 'journal.list' }) as unknown as { runs: { id: string }[] };
  for (const run of runs) {
    const { entries } = journals.ask({ kind: 'journal.read', id: run.id }) as unknown as { entries: Value[][] };
    const outcomes = entries.filter(([kind]) => kind === 'done' || kind === 'failed').map((one) => one[4]);
    expect(new Set(outcomes).size).toBe(outcomes.length);
  }
  expect(journals.machine.snapshot().length).toBeLessThan(maxBytes + 2_000);
}

const attend = (session: number, version: number): Value => ({
  ...{ kind: 'journal.attend', session: [1, session], leaseMs: 60_000 },
  serves: [['release', 1, version]],
});
const start = (run: string): Value => ({ kind: 'journal.start', id: run, workflow: 'release', input: encodeValue(1) });
const tell = (what: string, of: string): Value => ({
  kind: 'journal.tell',
  id: 'a',
  what,
  name: of,
  value: encodeValue(1),
});

describe('a member that means harm', () => {
  it('gets no more runs than others by a version that nobody else has', () => {
    const journals = new Journals();
    journals.say(0, attend(0, Number.MAX_SAFE_INTEGER));
    for (const client of [1, 2]) journals.say(client, attend(0, 1));
    // One of those that start them does not define the workflow.
    for (const client of [1, 3]) for (const run of ['a', 'b', 'c']) journals.say(client, start(`${run}${client}`));
    const versions = [0, 1, 2].map((client) => journals.owned(client).map(([, , version]) => version));
    expect(versions).toEqual(Array(3).fill([1, 1]));
  });

  it('cannot keep signals of others from a run', () => {
    const journals = new Journals(1 << 24);
    journals.say(1, attend(0, 1));
    journals.say(1, start('a'));
    for (const client of [0, 2]) {
      let accepted = 0;
      while (journals.say(client, tell('signal', `x${accepted}`)).length === 1) accepted += 1;
      expect(accepted).toBe(1_000);
    }
    expect(journals.say(1, tell('signal', 'early'))).toHaveLength(1);
    const [[, , , token]] = journals.owned(1) as [[string, string, number, number, number]];
    const waits = { kind: 'waits', call: 0, name: 'event payment' };
    journals.say(1, { kind: 'journal.append', id: 'a', token, entries: [waits] });
    // Also of one that has sent too many.
    expect(journals.say(0, tell('signal', 'payment'))).toHaveLength(1);
  });

  it('pays for the names of its workflows, also of those that it adds later', () => {
    const journals = new Journals();
    const many = Array.from({ length: 100 }, (_, n) => [`${n} ${'x'.repeat(250)}`, 1, 1]);
    journals.say(0, { ...(attend(0, 1) as object), serves: [] });
    expect(journals.say(0, { ...(attend(0, 1) as object), serves: many })).toHaveLength(1);
    const more = many.map(([of]) => [`${of}`.replaceAll('x', 'ü').slice(0, 256), 1, 1]);
    expect(journals.say(0, { ...(attend(0, 1) as object), serves: more })[0]).toBe('LIMIT_EXCEEDED');
    expect(journals.say(1, attend(0, 1))).toHaveLength(1);
  });
});

it('a run whose node does nothing goes to another one when a person cancels or resumes it once more', () => {
  const journals = new Journals();
  const steer = (what: string, afterMs: number) => journals.say(3, { kind: 'journal.tell', id: 'a', what }, afterMs);
  const ownerOf = (): number => [0, 1].findIndex((client) => journals.owned(client).length > 0);
  journals.say(0, attend(0, 1));
  journals.say(0, start('a'));
  const [[, , , token]] = journals.owned(0) as [[string, string, number, number, number]];
  const done = { kind: 'done', call: 0, name: 'one' };
  journals.say(0, { kind: 'journal.append', id: 'a', token, entries: [done] });
  journals.say(1, attend(0, 1));
  for (const [what, afterMs, owner] of [
    ['resume', 9_000, 0],
    ['resume', 9_000, 1],
    ['resume', 9_000, 1],
    ['cancel', 9_000, 1],
    ['cancel', 9_000, 1],
    ['cancel', 9_000, 0],
  ] as const) {
    expect(steer(what, afterMs)).toHaveLength(1);
    expect([what, ownerOf()]).toEqual([what, owner]);
  }
  expect(journals.say(0, { kind: 'journal.append', id: 'a', token, entries: [done] })[0]).toBe('STALE_TOKEN');
});

describe('a child that has ended', () => {
  const hour = 3_600_000;
  const tokenOf = (journals: Journals, client: number): number => journals.owned(client)[0]?.[3] ?? 0;
  const serve = (workflow: string) => ({ ...(attend(0, 1) as object), serves: [[workflow, 1, 1]] });
  /** Lets time pass, while nodes renew their leases. */
  function pass(journals: Journals, ms: number, parentIsServed: boolean): void {
    const command = { ...serve('release'), leaseMs: 60_000, ...(!parentIsServed && { serves: [] }) };
    for (let left = ms; left > 0; left -= 50_000) journals.say(0, command, 50_000);
  }
  function withEndedChild(): Journals {
    const journals = new Journals();
    journals.say(0, { ...serve('release'), leaseMs: 60_000 });
    journals.say(0, { ...(start('a') as object), workflow: 'release' });
    journals.say(1, serve('build'));
    journals.say(0, { ...(start('child') as object), workflow: 'build', parent: ['a', tokenOf(journals, 0)] });
    const entries = [{ kind: 'ended', name: 'done', value: encodeValue(1) }];
    journals.say(1, { kind: 'journal.append', id: 'child', token: tokenOf(journals, 1), entries });
    expect(journals.kindsIn('child').at(-1)).toBe('ended');
    return journals;
  }

  it.each(['without a node', 'paused'])('is kept while its parent is %s, which would start it again', (how) => {
    const journals = withEndedChild();
    journals.say(0, how === 'paused' ? { kind: 'journal.tell', id: 'a', what: 'pause' } : { kind: 'journal.leave' });
    pass(journals, 26 * hour, how === 'paused');
    journals.restart();
    journals.say(0, { kind: 'journal.tell', id: 'a', what: 'resume' });
    pass(journals, hour / 2, true);
    expect(journals.ids()).toContain('child');
    pass(journals, 2 * hour, true);
    expect([...journals.ids()]).toEqual(['a']);
  });

  it('is forgotten after a day if its parent was running', () => {
    const journals = withEndedChild();
    pass(journals, 24.1 * hour, true);
    expect([...journals.ids()]).toEqual(['a']);
  });
});

/** What follows from a run: its notes, the run that continues or repeats it, its undoing, and the next use of its id. */
import { describe, expect, it } from 'vitest';
import { decodeValue, encodeValue } from '../../../../src/base/encoding/codec.ts';
import type { Value } from '../../../../src/base/value.ts';
import { firstTurn, subjectsTurn } from '../../../../src/work/workflows/journal/rows/large-runs.ts';
import { day, FormerMachine, hour, Journals, nodes } from './journals.ts';

const ok = [undefined];
const numbers = (count: number): number[] => [...Array(count).keys()];
const done = (call: number, value: Value = call) => ({ kind: 'done', call, name: 'step', value: encodeValue(value) });
const waits = (call: number, name: string, more = {}) => ({ kind: 'waits', call, name, ...more });
const ended = (name = 'done') => ({ kind: 'ended', name });
const continued = (input: Value, unread: number[] = []) => ({ kind: 'continued', value: encodeValue(input), unread });

interface Head {
  readonly state: string;
  readonly asks: [id: string, bytes: number][];
}

class Scene extends Journals {
  attend(client: number, { turn = firstTurn, version = 1, keepMs = undefined as number | undefined, ...more } = {}) {
    const serves = [['release', version, version, ...(keepMs === undefined ? [] : [keepMs])]];
    return this.say(client, { kind: 'journal.attend', session: [1, turn], leaseMs: 60_000, serves, ...more });
  }

  start(id: string, more = {}) {
    return this.say(0, { kind: 'journal.start', id, workflow: 'release', input: encodeValue(0), ...more });
  }

  child(id: string, of: string, more = {}) {
    return this.start(id, { parent: [of, this.owned(0).find(([run]) => run === of)?.[3]], ...more });
  }

  tell(id: string, what: string, name?: string, value: Value = true) {
    return this.say(3, { kind: 'journal.tell', id, what, name, value: encodeValue(value) });
  }

  rerun(id: string, as: string, reused: number) {
    return this.say(0, { kind: 'journal.rerun', id, as, reused });
  }

  head(id: string): Head {
    return (this.ask({ kind: 'journal.get', id, details: true }) as unknown as { head: Head }).head;
  }

  results(id: string): unknown[] {
    const entries = this.all<Value[]>({ kind: 'journal.read', id, details: true }, 'entries');
    return entries.flatMap(([kind, , , , , value]) =>
      kind === 'done' ? [(decodeValue(value as Uint8Array) as { value: Value }).value] : [],
    );
  }

  mark(client = 0): unknown {
    return (this.owned(client)[0] as readonly unknown[])[6];
  }
}

function running(): Scene {
  const scene = new Scene();
  scene.attend(0);
  scene.start('a');
  return scene;
}

it('keeps a run with a subject from workers that would not tell it', () => {
  const scene = running();
  scene.start('b', { subject: 'ada' });
  scene.attend(0);
  expect(scene.head('b').state).toBe('waiting');
  scene.attend(1, { turn: subjectsTurn });
  expect(scene.owned(1).map((run) => run.at(-1))).toEqual(['ada']);
});

it('notes change nothing, and look like waits of no call to a reader of format 5', () => {
  const scene = running();
  const before = scene.head('a');
  const retrying = { kind: 'retrying', call: 0, name: 'step', tries: 1, value: encodeValue('no') };
  scene.append('a', { kind: 'began', call: 0, name: 'step' }, retrying, { kind: 'idle' });
  expect(scene.head('a')).toEqual(before);
  scene.append('a', { ...done(0), tookMs: 7 });
  const read = (more = {}) => scene.all<Value[]>({ kind: 'journal.read', id: 'a', ...more }, 'entries').slice(2);
  expect(read()[1]).toEqual(['waits', 1_000, nodes[0], 'step', undefined, undefined, undefined]);
  expect(read().map(({ length }) => length)).toEqual([7, 7, 7, 7]);
  expect(read({ details: true }).map((entry) => `${entry[0]} ${entry[7] ?? ''}`)).toEqual([
    'began ',
    'retrying ',
    'idle ',
    'done 7',
  ]);
});

it('a run that is handed over goes to the chosen node, or to another, or back', () => {
  const scene = running();
  const owner = () => [0, 1, 2].find((client) => scene.owned(client).length > 0);
  scene.append('a', { kind: 'left' });
  expect([owner(), scene.kindsIn('a')]).toEqual([0, ['started', 'taken', 'left', 'taken']]);
  for (const client of [1, 2]) scene.attend(client);
  scene.append('a', { kind: 'left', to: nodes[2] });
  expect(owner()).toBe(2);
  scene.append('a', { kind: 'left', to: nodes[3] });
  expect(owner()).toBe(0);
});

it('spare slots are divided in proportion, and promised once', () => {
  const scene = running();
  for (const [client, more] of [{ spare: [9] }, { spare: [2] }, { spare: [6] }, { spare: [6], version: 2 }].entries()) {
    scene.attend(client, more);
  }
  const share = () => scene.say(0, { kind: 'journal.share', workflow: 'release', version: 1, queued: 98, slots: 2 })[0];
  expect(Object.fromEntries(share() as never)).toEqual({ two: 20, three: 60 });
  expect(share()).toEqual([]);
  scene.expectNothingLeftInTheEnd();
});

it('a wait ends at its timeout, even without an owner', () => {
  const scene = running();
  scene.append(
    'a',
    waits(0, 'approval x', { timeoutMs: 5_000 }),
    waits(1, 'event y', { timeoutMs: 1_000 }),
    waits(2, 'event z', { timeoutMs: 400 * day }),
  );
  scene.tell('a', 'signal', 'y');
  scene.say(0, { kind: 'journal.leave' });
  scene.catchUp(4_999);
  expect(scene.head('a').asks).toHaveLength(2);
  scene.catchUp(1);
  expect([scene.tell('a', 'approve', 'x')[0], scene.head('a').asks.length]).toEqual(['NOT_FOUND', 1]);
  expect(scene.kindsIn('a').slice(-3)).toEqual(['done', 'left', 'failed']);
  scene.expectNothingLeftInTheEnd();
});

describe('a run that continues as new', () => {
  it('takes constant space, and never repeats its mark or a question', () => {
    const scene = running();
    const [marks, ids, rows] = [new Set(), new Set(), [] as number[]];
    for (const round of numbers(300)) {
      scene.append('a', done(0, 'x'.repeat(500)), waits(1, `approval ${round}`));
      marks.add(scene.mark());
      ids.add(scene.head('a').asks[0]?.[0]);
      scene.append('a', continued(round + 1));
      if (round % 100 === 99) rows.push(scene.keys().length);
    }
    expect([marks.size, ids.size, rows[2]]).toEqual([300, 300, rows[1]]);
    expect(scene.head('a')).toMatchObject({ continued: 300, done: 0, startedAt: 1_000 });
    expect([scene.start('a'), scene.start('a', { input: encodeValue(300) })[0]]).toEqual([ok, 'ALREADY_EXISTS']);
    scene.expectNothingLeftInTheEnd();
  });

  it('passes on its unread and buffered signals in order, its pause, and the names that it has asked', () => {
    const scene = running();
    for (const n of numbers(5)) scene.tell('a', 'signal', 'x', n);
    scene.append('a', ...numbers(3).map((call) => waits(call, 'event x')), waits(3, 'approval tool'));
    scene.tell('a', 'pause');
    const [[, , , token]] = scene.owned(0) as [[string, string, number, number, number]];
    scene.append('a', continued(1, [7, 5, 5, 0, 99]));
    expect(scene.answer({ kind: 'journal.read', id: 'a', token })[0]).toBe('STALE_TOKEN');
    scene.append(
      'a',
      ...numbers(5).map((call) => waits(call, 'event x')),
      waits(5, 'approval tool'),
      waits(6, 'approval end'),
    );
    expect([scene.results('a'), scene.head('a').state]).toEqual([[1, 2, 3, 4], 'paused']);
    const [, [id]] = scene.head('a').asks as [unknown, [string, number]];
    expect(scene.tell('a', 'approve', 'tool')).toMatchObject(['NOT_FOUND', { reason: 'asked-again', open: [id] }]);
    expect([scene.tell('a', 'approve', id), scene.tell('a', 'approve', 'end')]).toEqual([ok, ok]);
    scene.expectNothingLeftInTheEnd();
  });

  it('takes the newest version, stays the child of its parent, and stops when it is cancelled', () => {
    const scene = running();
    scene.child('b', 'a');
    scene.attend(1, { version: 2 });
    scene.append('b', done(0), continued(1));
    expect(scene.head('b')).toMatchObject({ version: 2, parent: 'a' });
    scene.tell('a', 'cancel');
    scene.append('b', continued(2));
    expect(scene.head('b')).toMatchObject({ state: 'undoing', continued: 1 });
    scene.expectNothingLeftInTheEnd();
  });
});

describe('an id that is used again', () => {
  function reused(more = {}): Scene {
    const scene = new Scene();
    scene.attend(0);
    scene.start('a', more);
    expect(scene.mark()).toBeUndefined();
    scene.append('a', ended());
    scene.catchUp(8 * day);
    return scene;
  }

  it('is marked, and stays with nodes that know marks', () => {
    const scene = reused();
    scene.attend(0, { turn: 1 });
    scene.attend(1);
    scene.start('a');
    expect(scene.mark(1)).toBeGreaterThan(1);
    scene.say(1, { kind: 'journal.leave' });
    expect(scene.head('a').state).toBe('waiting');
  });

  it('keeps its keys if a node of format 5 has begun it', () => {
    const scene = reused();
    scene.attend(0, { turn: 1 });
    scene.start('a');
    scene.attend(1);
    scene.say(0, { kind: 'journal.leave' });
    expect(scene.owned(1)[0]).toHaveLength(5);
  });

  it('leaves no trace if it was generated', () => {
    expect(reused({ generated: true }).keys()).toEqual([]);
  });
});

describe('an undoable child', () => {
  function family(): Scene {
    const scene = new Scene();
    scene.attend(0, { keepMs: 1_000 });
    scene.start('a');
    scene.child('b', 'a', { undoable: true });
    scene.child('c', 'b', { undoable: true });
    for (const id of ['c', 'b']) scene.append(id, done(1, 'x'.repeat(100)), ended());
    return scene;
  }

  it('is kept while a run above it is open', () => {
    const scene = family();
    for (const _ of numbers(200)) {
      scene.catchUp(50_000);
      scene.attend(0, { keepMs: 1_000 });
    }
    expect(scene.say(0, { kind: 'journal.delete', id: 'c' })[0]).toBe('NOT_PERMITTED');
    expect(scene.ids().size).toBe(3);
    scene.append('a', ended());
    scene.catchUp(2 * hour);
    expect(scene.ids().size).toBe(0);
  });

  it('is reopened once, with its results', () => {
    const scene = family();
    expect([scene.tell('b', 'undo'), scene.tell('b', 'undo'), scene.tell('a', 'undo')[0]]).toEqual([
      ok,
      ok,
      'INVALID_ARGUMENT',
    ]);
    scene.append('b', done(1));
    expect(scene.kindsIn('b')).toEqual(['started', 'taken', 'done', 'cancel', 'taken']);
    scene.catchUp(5_000);
    expect([scene.head('b').state, scene.results('b')]).toEqual(['undoing', ['x'.repeat(100)]]);
    scene.append('b', ended('cancelled'));
    expect([scene.tell('b', 'undo'), scene.head('b').state]).toEqual([ok, 'cancelled']);
    scene.expectNothingLeftInTheEnd();
  });
});

describe('a rerun', () => {
  it('is assigned when a long journal has been copied in its order, and the original stays until then', () => {
    const scene = running();
    const order = numbers(4_000).map((n) => n ^ 1);
    for (const batch of numbers(40))
      scene.append('a', ...order.slice(100 * batch, 100 * batch + 100).map((call) => done(call)));
    scene.append('a', ended());
    scene.catchUp();
    expect(scene.rerun('a', 'b', 3_991)).toEqual(ok);
    expect(scene.say(0, { kind: 'journal.delete', id: 'a' })).toMatchObject(['NOT_PERMITTED', { reason: 'copying' }]);
    expect(scene.owned(0)).toEqual([]);
    scene.restart();
    scene.catchUp();
    expect(scene.results('b')).toEqual(order.filter((call) => call < 3_991));
    expect([scene.head('b').state, scene.say(0, { kind: 'journal.delete', id: 'a' })]).toEqual(['running', ok]);
  });

  it('is not needed for a run that was cancelled just before it got stuck', () => {
    const scene = running();
    scene.append('a', done(0));
    scene.tell('a', 'cancel');
    scene.append('a', { kind: 'refused' });
    expect(scene.head('a').state).toBe('undoing');
  });

  it('takes the place of a stuck run, with its signals, and stops its children', () => {
    const scene = running();
    scene.child('child', 'a');
    scene.append('child', done(0), { kind: 'refused' });
    expect(scene.rerun('child', 'b', 0)).toMatchObject(['NOT_PERMITTED', { reason: 'awaited' }]);
    scene.append('a', done(0), { kind: 'refused' });
    scene.tell('a', 'signal', 'x', 'news');
    expect(scene.list({ state: 'stuck' })).toHaveLength(2);
    expect([scene.rerun('a', 'b', 1), scene.rerun('a', 'b', 1), scene.rerun('a', 'child', 1)[0]]).toEqual([
      ok,
      ok,
      'ALREADY_EXISTS',
    ]);
    scene.append('b', waits(1, 'event x'));
    expect([scene.head('a').state, scene.head('child').state, scene.results('b')]).toEqual([
      'cancelled',
      'undoing',
      [0, 'news'],
    ]);
    scene.expectNothingLeftInTheEnd();
  });

  it('takes no result that another rerun has undone, and no failure that the undoing caused', () => {
    const scene = running();
    scene.append(
      'a',
      done(0),
      done(2),
      { kind: 'failing' },
      { kind: 'failed', call: 1, name: 'run x' },
      ended('failed'),
    );
    scene.rerun('a', 'b', 3);
    expect(scene.kindsIn('b')).toEqual(['started', 'done', 'done', 'taken']);
    scene.append('b', { kind: 'failing' }, { kind: 'undone', call: 2, name: 'step' });
    expect([scene.rerun('a', 'c', 3)[1], scene.rerun('a', 'c', 2)]).toEqual([
      { id: 'a', reason: 'spoiled', step: 3 },
      ok,
    ]);
  });

  it('begins anew if format 5 has dropped the results', () => {
    const machine = new FormerMachine();
    const scene = new Scene(machine);
    scene.attend(0);
    scene.start('a');
    scene.append('a', done(0), ended());
    machine.upgrade();
    expect([scene.rerun('a', 'b', 1)[0], scene.rerun('a', 'b', 0)]).toEqual(['NOT_PERMITTED', ok]);
  });
});

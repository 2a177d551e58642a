import { expect, it, vi } from 'vitest';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { maxScreenings } from '../../../src/features/rounds/validator/commands.ts';
import { digestOfValue } from '../../../src/features/rounds/validator/statement.ts';
import { day } from '../../work/workflows/journal/journals.ts';
import { judges, question, Rounds } from './rounds.ts';

const people = ['ada', 'bob', 'eve'].map((subject) => ({ subject, weight: 0.1 }));
const yes = encodeValue('yes');
const answer = (id: string, subject: string, value = yes) => ({ kind: 'journal.answer', id, subject, value });

it('small answers end the wait, and larger ones are only announced', () => {
  const journal = new Rounds();
  journal.must(answer(journal.open(0, people.slice(0, 1)), 'ada'));
  expect(journal.news(0)).toMatchObject([{ kind: 'done', end: 'complete', seats: [{ subject: 'ada', value: yes }] }]);

  const many = Array.from({ length: 9 }, (_, index) => ({ subject: `p${index}`, weight: 1 }));
  const long = encodeValue('x'.repeat(32_000));
  const id = journal.open(1, many);
  for (const { subject } of many) journal.must(answer(id, subject, long));
  expect(journal.news(1)).toEqual([{ kind: 'began', id, end: 'complete' }]);
  expect(journal.seats(id).map(({ value }) => value?.length)).toEqual(many.map(() => long.length));
});

it('limits the screenings of a person, shows them only to the owner, and keeps none beyond its use', () => {
  const journal = new Rounds();
  const id = journal.open(0, people, { isChecked: true });
  const screen = (subject: string) => journal.say(0, { kind: 'journal.screen', id, subject, value: yes });
  const kept = () => journal.roundKeys().filter((key) => key.includes('screen')).length;
  for (let count = 0; count < maxScreenings; count++) screen('ada');
  expect(screen('ada')).toEqual(['spent']);
  expect(journal.news(0)).toHaveLength(maxScreenings);
  expect(journal.ask({ kind: 'rounds.unscreened', id, token: 999_999 })).toBe('STALE_TOKEN');
  screen('bob');
  screen('eve');
  journal.must(answer(id, 'ada'));
  expect([screen('ada'), kept()]).toEqual([['needless'], 4]);
  journal.must({ kind: 'journal.vacate', id, subject: 'bob' });
  expect(kept()).toBe(2);
  journal.write({ kind: 'round', act: 'settles', call: 0 });
  expect([screen('eve'), kept()]).toEqual([['needless'], 0]);
});

it('tells the owner once for each threshold, and shows only the owner the answers', () => {
  const journal = new Rounds();
  const id = journal.open(0, people, { threshold: 0.1 });
  journal.must(answer(id, 'ada'));
  journal.must(answer(id, 'bob'));
  expect(journal.news(0)).toEqual([{ kind: 'began', id }]);
  journal.write({ kind: 'round', act: 'awaits', call: 0, seen: 1, threshold: 0.2 });
  expect(journal.news(0)).toHaveLength(2);
  journal.write({ kind: 'round', act: 'awaits', call: 0, seen: 2, threshold: 0.2 });
  expect(journal.news(0)).toHaveLength(2);

  const token = journal.owned(0)[0]?.[3] as number;
  expect(journal.seats(id, { token }).map(({ value }) => value)).toEqual([yes, yes, undefined]);
  expect(journal.ask({ kind: 'rounds.seats', id, token: token + 1 })).toBe('STALE_TOKEN');
  expect(journal.seats(id, { onlyMissing: true })).toMatchObject([{ subject: 'eve' }]);
  expect(journal.ask({ kind: 'rounds.get', id, subject: 'mallory' })).toBe('NOT_FOUND');
  expect(journal.say(0, answer(id, 'mallory'))[0]).toBe('NOT_FOUND');
});

it('has a statement once the verdict is fixed, which later decisions do not change', () => {
  const journal = new Rounds();
  const id = journal.open(0, [], { isChecked: true });
  const statement = (decisions: number) => journal.ask({ kind: 'rounds.statement', id, decisions });
  journal.write({ kind: 'round', act: 'checks', call: 0, value: yes });
  expect(statement(0)).toBeUndefined();
  journal.write(
    { kind: 'done', call: 0, name: 'ask rank' },
    { kind: 'round', act: 'checks', call: 0, value: question },
  );
  const first = statement(0);
  expect(first).toMatchObject({ verdict: digestOfValue(yes), decisions: [] });

  const decision = { kind: 'round', act: 'decides', id, value: yes };
  journal.write(decision, decision);
  expect(statement(0)).toEqual(first);
  expect(statement(1)).toMatchObject({ decisions: [digestOfValue(yes)] });
  expect(statement(2)).toBeUndefined();
});

it('stays open for a year without an owner', () => {
  const journal = new Rounds();
  const id = journal.open(0, people, { deadlineMs: 365 * day });
  journal.catchUp(365 * day - 1);
  journal.must(answer(id, 'ada'));
  expect(journal.say(0, answer(id, 'bob'), 1)).toEqual(['NOT_PERMITTED', { id, reason: 'ended', end: 'deadline' }]);
  expect(journal.news(0)[0]?.seats?.map(({ state }) => state)).toEqual(['answered', 'late', 'late']);
});

it.each(['continues as new', 'is resumed'])('keeps the rounds of a run that %s for a week', (how) => {
  const journal = new Rounds();
  for (let call = 0; call < 50; call++) journal.open(call, people);
  if (how === 'continues as new') journal.write({ kind: 'continued', value: question, unread: [] });
  else {
    journal.write({ kind: 'failing' }, { kind: 'ended', name: 'failed' });
    journal.must({ kind: 'journal.rerun', id: 'asker', as: 'asker', reused: 0, resumes: true });
  }
  journal.catchUp();
  const id = journal.open(0, people);
  journal.catchUp(6 * day);
  expect(journal.rounds({ run: 'asker' })).toHaveLength(51);
  journal.catchUp(2 * day);
  expect(journal.rounds()).toMatchObject([{ id }]);
});

it('counts an agent as gone if its question comes back', () => {
  const journal = new Rounds();
  const id = journal.open(0, [{ agent: 'judge/far', weight: 1 }]);
  journal.must({ kind: 'channels.discard', unit: 'judge/far', from: '' });
  expect(journal.seats(id)).toEqual([{ agent: 'judge/far', weight: 1, state: 'gone', why: 'discarded' }]);
});

it('asks, cancels and deletes 1,000 participants with the longest ids in portions, at linear cost', () => {
  const writesFor = (count: number): number => {
    const journal = new Rounds();
    const put = vi.spyOn(journal.machine.tree, 'put');
    const id = journal.open(0, judges(count, '€'.repeat(247)));
    expect(journal.seats(id).filter(({ run }) => run)).toHaveLength(32);
    journal.catchUp();
    expect(new Set(journal.seats(id).map(({ run }) => run)).size).toBe(count);
    journal.write({ kind: 'ended', name: 'done' });
    journal.must({ kind: 'journal.delete', id: 'asker' });
    journal.catchUp();
    expect(journal.list({ open: true })).toEqual([]);
    expect(journal.roundKeys()).toEqual([]);
    return put.mock.calls.length;
  };
  // The first participants are cheaper, because their shares fit into the snapshot.
  const [few, more, many] = [writesFor(100), writesFor(200), writesFor(1_000)];
  expect((many - more) / 800).toBeLessThan((1.05 * (more - few)) / 100);
});

/** What three validators and a bystander say about the archive, in virtual time. */
import { expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import type { Value } from '../../../src/base/value.ts';
import { describeArchive } from '../../../src/control/diagnosis/archive.ts';
import { ofArchive, watchArchive } from '../../../src/node/health/archive.ts';
import { figures, type Now } from '../../../src/node/telemetry/figures.ts';
import type { OrderingStatus } from '../../../src/protocols/store/status.ts';
import { ManualClock } from '../../manual-clock.ts';

const url = 's3://bucket/prod';
const validators = ['a', 'b', 'c'] as NodeId[];

function meshWith(urls: Readonly<Record<string, string>>, present = validators) {
  const clock = new ManualClock();
  const entries = new Map<NodeId, Value>();
  const writes: Value[] = [];
  const troubles = new Map<string, { since: number; isFailing: boolean }>();
  const watches = [...validators, 'bystander' as NodeId].map((self) => {
    const own = () => {
      const { since = clock.now(), isFailing } = troubles.get(self) ?? {};
      const failure = isFailing ? `Request ${clock.now()} was refused.` : undefined;
      return present.includes(self) && urls[self]
        ? { location: urls[self], lagMs: clock.now() - since, earliest: 0, failure }
        : undefined;
    };
    const set = (_: string, value: Value) => entries.set(self, value) && writes.push(value);
    const shared = { set, delete: () => entries.delete(self), of: () => entries };
    return watchArchive({
      self,
      url: urls[self],
      clock,
      entries: shared,
      own,
      present: () => present,
      isOptional: false,
    });
  });
  for (const watch of watches) watch.look();
  const statuses = () => watches.map((watch) => watch.status() as OrderingStatus);
  const findings = () => statuses().map((status) => [...ofArchive(status, String)][0]);
  const trouble = (nodes: string, isFailing: boolean) => {
    for (const node of nodes) troubles.set(node, { since: clock.now(), isFailing });
  };
  const advance = (ms: number) => {
    for (let left = ms; left > 0; left -= 1_000) clock.turn(1_000);
  };
  return { advance, entries, writes, troubles, trouble, statuses, findings };
}

const all = { a: url, b: url, c: `${url}/` };
const everywhere = (found?: object) => Array.from({ length: 4 }, () => found);

it('says nothing without the option', () => {
  const { statuses, writes } = meshWith({});
  expect([statuses(), writes]).toEqual([everywhere({}), []]);
});

it('every node warns of a backup that is behind, fails after minutes, and stays ready', () => {
  const { advance, trouble, troubles, findings, statuses, writes } = meshWith(all);
  const lag = figures.find(({ name }) => name === 'quorate.archive.lag');
  const seconds = () => statuses().map((coordination) => [...(lag?.read?.({ coordination } as Now) ?? [])][0]?.[0]);
  trouble('abc', false);
  advance(10_000);
  expect([findings(), seconds()]).toEqual([everywhere(), [10, 10, 10, undefined]]);
  expect(describeArchive(statuses()[3])).toBe(`${url} is under 15 s behind`);
  advance(10_000);
  expect(findings()).toMatchObject(everywhere({ level: 'warn', found: `the backup in ${url} is 20 s behind` }));
  advance(300_000);
  expect(seconds()).toEqual([320, 320, 320, 320]);
  expect(findings().map((one) => [one?.level, one?.unready])).toEqual(everywhere(['fail', undefined]));
  troubles.clear();
  advance(600_000);
  expect(findings()).toEqual(everywhere());
  // For each validator: the start, behind, and well again.
  expect(writes).toHaveLength(9);
});

it('only warns of one validator that fails while the others write, and does not announce each new text', () => {
  const { advance, trouble, findings, writes } = meshWith(all);
  trouble('b', true);
  advance(600_000);
  const advice = expect.stringContaining('was refused');
  expect(findings()).toMatchObject(everywhere({ level: 'warn', found: 'b cannot use the archive', advice }));
  expect(writes.length).toBeLessThan(15);
});

it.each([
  [{ bystander: url }, 'fail', 'no validator has an archive (a, b, c)'],
  [{ a: url, b: '/mnt/b' }, 'warn', `different archives: /mnt/b (b), none (c), ${url} (a)`],
  [{ ...all, bystander: '/mnt/b' }, 'warn', `given the archive /mnt/b, but the validators use ${url}`],
])('a bystander notices the options %j', (urls, level, text) => {
  expect(meshWith(urls).findings()[3]).toMatchObject({ level, found: expect.stringContaining(text) });
});

it('warns while no validator runs', () => {
  expect(meshWith({ bystander: url }, []).findings()[3]?.found).toContain('no validator is running');
});

it('ignores entries of other members, and takes a malformed one for no archive', () => {
  const { entries, findings } = meshWith(all);
  entries.set('stranger' as NodeId, { l: '/elsewhere', f: 'no' });
  expect(findings()).toEqual(everywhere());
  entries.set('a' as NodeId, { l: url, s: Number.NaN });
  expect(findings()[3]?.found).toContain('none (a)');
});

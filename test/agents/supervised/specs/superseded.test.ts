import { expect, it } from 'vitest';
import { specKey } from '../../../../src/agents/shared/hosts/entries.ts';
import { specEntry } from '../../../../src/agents/supervised/specs/entries.ts';
import { freshSpec, nextHostTerm, type Spec } from '../../../../src/agents/supervised/specs/spec.ts';
import { isSuperseded } from '../../../../src/agents/supervised/specs/superseded.ts';
import { nodeNumber } from '../../../simulation/pbft/keys.ts';

const [lost, live] = [nodeNumber(1), nodeNumber(2)];
const spec = freshSpec(undefined, { kind: 'chat', host: lost, state: 'text', savedAt: 9_000 }, 10_000);
const takeover = { host: live, term: nextHostTerm(spec.term), at: 11_000 };

it.each<[string, Partial<Spec>[], boolean]>([
  ['nothing', [], false],
  ['a copy', [{}], true],
  ['a takeover', [takeover], true],
  ['a takeover from an earlier state', [{ ...takeover, savedAt: 8_000 }], false],
  ['a stand-in', [{ ...takeover, term: 1, aside: 0 }], false],
  ['a deletion', [{ ...takeover, host: undefined, ending: 'stopped', state: undefined, savedAt: 11_000 }], true],
])("tells whether %s supersedes a lost node's feed", (_, written, expected) => {
  const feed = { author: lost, entries: new Map([[specKey('chat/1'), specEntry(spec)]]) };
  expect(isSuperseded(feed, () => written.map((changes) => [live, specEntry({ ...spec, ...changes })]))).toBe(expected);
});

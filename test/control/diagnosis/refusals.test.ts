import { expect, it } from 'vitest';
import { checkRefusals } from '../../../src/control/diagnosis/refusals.ts';

const on = (...reasons: string[]) =>
  checkRefusals({ refused: Object.fromEntries(reasons.map((reason) => [reason, 3])), lastRefused: [] });

it.each([
  'agreement: unknown-epoch',
  'agreement: not-a-member',
  'agreement: overloaded',
  'agreement: more than its share',
  'coordination: more than its share',
  'refused: rate',
  'replication: too many exchanges',
  'registry: too many changes, looked at later',
])('shows what a healthy mesh causes, and does not warn: %s', (reason) => {
  expect(on(reason)).toEqual([{ check: 'refused', level: 'ok', found: expect.stringContaining(`${reason} 3×`) }]);
});

it.each([
  ['agreement: foreign-request', 'another group'],
  ['agreement: this group gives way to another', 'another group'],
  ['coordination: another group', 'another group'],
  ['refused: authors', 'maxNodes'],
  ['refused: version', 'another version'],
  ['refused: not allowed', '--allow'],
  ['refused: total memory', 'a limit'],
  ['ownFeedConflict', 'same node key'],
  ['an entry signed with the key of this node, by another process', 'same node key'],
  ['a connection that could not be secured (timeout)', 'overloaded'],
  ['disconnected: its gossip stream does not come up', 'overloaded'],
  ['more than 8 channels of /quorate/pbft/1', 'overloaded'],
  ['coordination: too large to send', 'see the log'],
  ['a reason of a later version', 'see the log'],
])('warns of what an honest peer can cause, and accuses nobody: %s', (reason, advice) => {
  expect(on(reason)).toMatchObject([{ level: 'warn', advice: expect.stringContaining(advice) }]);
  expect(on(reason)[0]?.advice).not.toContain('malicious');
});

it.each([
  'agreement: bad-signature',
  'agreement: impersonation',
  'banned: too many rejected messages',
  'invalid',
  'quarantined',
  'registry: malformed entry',
  'replication: violation',
  'garbage instead of a hello',
])('accuses a peer of what no honest one sends, and of nothing else: %s', (reason) => {
  expect(on('agreement: unknown-epoch', reason)).toMatchObject([
    { level: 'ok' },
    { level: 'warn', found: `refused from outside: ${reason} 3×`, advice: expect.stringContaining('malicious') },
  ]);
});

import { expect, it } from 'vitest';
import { hostsFindings } from '../../../src/agents/ownership/findings.ts';
import { KnownRules } from '../../../src/agents/ownership/known-rules.ts';
import { LocalEntries } from '../../../src/protocols/sharing/local-entries.ts';
import { rethrow, SharedOrder, settle } from '../../protocols/store/local-store.ts';
import { allReducers } from '../../protocols/store/machine/everything.ts';

it('a kind with hosts does not run in a group of format 7, health says why, and it runs after the upgrade', async () => {
  const [before, after] = [7, 8].map((format) => new SharedOrder(allReducers(), undefined, undefined, { format })) as [
    SharedOrder,
    SharedOrder,
  ];
  const { self, client, clock } = before.node();
  const entries = new LocalEntries({ self, zone: 'test', nameOf: String, onError: rethrow });
  const rules = new KnownRules({ clock, entries, client: () => client, onError: rethrow });
  rules.declare('vault', [self]);
  await settle();
  const advice = expect.stringContaining('Upgrade and start the remaining validators');
  expect([rules.obstacle('vault'), rules.isBehind]).toEqual([advice, false]);
  expect(hostsFindings(rules, entries)).toMatchObject([{ level: 'fail', advice }]);

  before.machine.restore(after.machine.snapshot());
  before.clock.advance(10_000);
  await settle();
  expect([rules.obstacle('vault'), hostsFindings(rules, entries)]).toEqual([undefined, []]);
  rules.stop();
});

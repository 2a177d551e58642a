/** Which cycles through barriers, votes and rounds count as deadlocks. */
import { expect, it } from 'vitest';
import { type MeshFlow, majorityVote } from '../../../src/index.ts';
import { awaitGo, callLead, helper, key, lead, type Scenario, stage } from './stage.ts';

const hour = 3_600_000;
const team = { participants: [lead, helper] };
const helpers = [helper, 'helper/shop/b'];
const people = [{ subject: 'ann' }, { subject: 'bob' }];
const ask = (options: Parameters<MeshFlow['ask']>[1]) => (flow: MeshFlow) => flow.ask('question', options);
const propose = (options: Omit<Parameters<MeshFlow['propose']>[1], 'proposal'>) => (flow: MeshFlow) =>
  flow.propose('plan', { proposal: 1, ...options });

it.each<[string, boolean, Scenario['wait']]>([
  ['a vote that people can decide', false, propose({ participants: [helper, ...people] })],
  [
    'a vote that a person can reject',
    false,
    propose({ participants: [...helpers, { subject: 'ann' }], rule: 'unanimous' }),
  ],
  ['a vote with too few people', true, propose({ participants: [...helpers, { subject: 'ann' }] })],
  ['a round that people can settle', false, ask({ participants: [helper, ...people], until: majorityVote() })],
  ['a round with too few people', true, ask({ participants: [...helpers, { subject: 'ann' }], until: majorityVote() })],
  ['a round that needs all', true, ask({ participants: [helper, ...people] })],
  ['a round that races a sleep', false, (flow) => flow.race([ask({ participants: [helper] })(flow), flow.sleep(hour)])],
  ['a barrier that counts anybody', false, (flow) => flow.arrive('epoch', { participants: 2 })],
  ['a barrier with a timeout', false, (flow) => flow.arrive('epoch', { ...team, timeoutMs: 48 * hour })],
  ['a barrier with a deadline', false, (flow) => flow.arrive('epoch', { ...team, deadlineMs: hour })],
  ['a barrier that also lacks a process', true, (flow) => flow.arrive('epoch', { participants: [lead, helper, 'ci'] })],
])('a cycle through %s is a deadlock: %s', async (_, isDeadlock, wait) => {
  await using all = await stage({ wait, help: callLead }, callLead, {});
  await all.sim.advance(20_000);
  expect((await all.waiting().status()).delay?.needsRepair).toBe(isDeadlock);
  expect(all.findings().length > 0).toBe(isDeadlock);
});

it('a status names a cycle that a short deadline ends, and the asker gets its result then', async () => {
  const wait = async (flow: MeshFlow) => (await ask({ participants: [helper], deadlineMs: 60_000 })(flow)).end;
  await using all = await stage({ wait }, callLead, {});
  await all.sim.advance(20_000);
  const message = expect.stringMatching(/^It goes on only at a deadline\. .* → round 'question' → /);
  expect((await all.waiting().status()).delay).toMatchObject({ needsRepair: false, message });
  expect(all.findings()).toEqual([]);
  expect(await all.waiting().result()).toBe('deadline');
});

it.each([undefined, 'lead'] as const)('two agents at two barriers are reported, with %s in a home', async (inShop) => {
  const at = (name: string) => (flow: MeshFlow) => flow.arrive(name, team);
  await using all = await stage({ wait: at('one'), help: at('other') }, awaitGo, { ...(inShop && { inShop }) });
  await all.sim.advance(20_000);
  const advice = expect.stringContaining("helper/shop/a.help → barrier 'other' → lead/shop/a.wait → barrier 'one'");
  expect(all.findings()).toMatchObject([{ advice }]);
});

it('an answer whose step calls the asker is reported', async () => {
  const ping = (): Promise<void> => all.nodeOf('helper').agents.get<{ ping(): void }>('lead', key).ping();
  const work = (flow: MeshFlow) => flow.sleep(3_000).then(() => flow.step('ping', ping));
  await using all = await stage({ wait: ask({ participants: [helper] }) }, work, {});
  await all.sim.advance(20_000);
  expect(all.findings()).toMatchObject([{ advice: expect.stringContaining("round 'question'") }]);
});

it('a voter in a home is not deadlocked while its own sleep can end the call', async () => {
  const work = (flow: MeshFlow) => flow.race([callLead(flow), flow.sleep(hour)]);
  await using all = await stage({ wait: propose({ participants: [helper] }) }, work, { inShop: 'helper' });
  await all.sim.advance(20_000);
  expect((await all.waiting().status()).delay).toMatchObject({ kind: 'vote', needsRepair: false });
});

it('a cycle is reported within a minute behind a backlog of other work', async () => {
  const work = (flow: MeshFlow) => awaitGo(flow).then(() => callLead(flow));
  await using all = await stage({ wait: ask({ participants: [helper] }) }, work, {});
  const { workflows } = all.nodeOf('helper');
  await Promise.all(Array.from({ length: 2_500 }, () => workflows.start('unserved')));
  for (const { id } of await workflows.list({ agent: helper, open: true })) await workflows.get(id).signal('go');
  await all.sim.advance(60_000);
  expect(all.findings()).toMatchObject([{ advice: expect.stringContaining("round 'question'") }]);
});

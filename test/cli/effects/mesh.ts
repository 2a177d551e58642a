/** The commands for users, validators, homes and links. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import { beside, directory, meet, node } from '../../mesh/mesh-nodes.ts';
import { type Checks, cart, order, till } from './scene.ts';

const refused = { code: 'NOT_PERMITTED' };

async function fileWith(text: string): Promise<string> {
  const file = join(await directory(), 'input');
  await writeFile(file, text, { mode: 0o600 });
  return file;
}

export const ofMesh: Checks = {
  async 'access grant, access revoke, access rotate-signing-key, access ban, access unban'({ n3, says }) {
    const endsToken = async (line: string, printed: string) => {
      const token = await says('access grant ada {"agents":["order/a"]}', /^\S+\n$/);
      expect(await n3.access.verify(token)).toMatchObject({ subject: 'ada' });
      await says(line, printed);
      await expect(n3.access.verify(token)).rejects.toMatchObject(refused);
    };
    await endsToken('access ban ada', 'banned');
    await says('access unban ada', 'needs a new token');
    await endsToken('access revoke ada', 'revoked');
    await endsToken('access rotate-signing-key --grace 0', 'new keys');
  },

  async 'access erase'({ says, countOf }) {
    await says('access erase a --kinds order', /^[1-9]\d* items? erased\n$/);
    expect([await countOf('order/a'), await countOf('order/b')]).toEqual([undefined, 1]);
  },

  async 'access hosts, access exclude'({ n3, add, says, hostOf }) {
    await says(`access hosts order ${n3.id}`, 'This validator has voted');
    await says(`access hosts order ${n3.id} --node n2`, 'The rule is in force');
    await n3.agents.get(order, 'a').add();
    expect(await hostOf('order/a')).toBe(n3.id);
    const { id } = await add({ name: 'n4' });
    await says('access exclude n4', 'voted');
    expect(n3.membership.get(id)?.state).toBe('alive');
    await says('access exclude n4 --node n2', 'Excluded for good');
    expect(n3.membership.get(id)?.state).not.toBe('alive');
  },

  /** Simulated nodes have no network key. */
  async 'access rotate-network-key'({ sim, nodes, says }) {
    for (const mesh of nodes) sim.crash(mesh);
    const old = { networkKey: 'ab'.repeat(32) };
    const next = { networkKey: 'cd'.repeat(32) };
    const first = await node({ ...old, name: 'k1', coordination: { validators: ['self'], durable: false } });
    const second = await beside([first], { ...old, name: 'k2' });
    await meet(first, second);
    await serveControl(first);
    await says(`access rotate-network-key ${await fileWith(next.networkKey)} --node k1`, /These have it: k\d, k\d\./);
    await expect(beside([second], old)).rejects.toMatchObject({ code: 'WRONG_NETWORK_KEY' });
    await meet(second, await beside([second], next));
  },

  async 'members end'({ says }) {
    using kill = vi.spyOn(process, 'kill').mockReturnValue(true);
    await says('members end n2', `n2, process ${process.pid}, was told to end`);
    expect(kill).toHaveBeenCalledWith(process.pid, 'SIGTERM');
  },

  async 'validators replace, validators remove, validators add'({ sim, n2, add, says }) {
    await add({ name: 'n4' });
    const seated = () =>
      n2.coordination.validators
        .list()
        .validators.map((id) => n2.membership.nameOf(id))
        .sort()
        .join();
    for (const [change, after] of [
      ['replace n3 n4', 'n1,n2,n4'],
      ['remove n4', 'n1,n2'],
      ['add n3', 'n1,n2,n3'],
    ]) {
      const before = seated();
      await says(`validators ${change}`, /^voted.* 2 validators must vote/);
      expect(seated()).toBe(before);
      await says(`validators ${change} --node n2`, /^decided/);
      await sim.advance(10_000);
      expect(seated()).toBe(after);
    }
  },

  async 'homes unset, homes close, homes open'({ sim, n3, add, says }) {
    const tills = n3.agents.host(till);
    await sim.advance(5_000);
    await tills[Symbol.asyncDispose]();
    await says('homes unset till', 'no longer has a home');
    await says('homes unset till --retire --node n3', 'has no home');
    for (const home of ['east', 'west']) (await add({ home })).agents.host(cart);
    await sim.advance(20_000);
    const homesOf = async (keys: string) =>
      new Set(await Promise.all([...keys].map((key) => n3.homes.of(`cart/${key}`, { settle: true }))));
    await says('homes close east', 'New keys no longer go to');
    expect(await homesOf('abcdefgh')).toEqual(new Set(['west']));
    await says('homes open east', 'again');
    expect(await homesOf('ijklmnop')).toEqual(new Set(['east', 'west']));
  },

  async 'links define-grant, links delete-grant, enrolment create, enrolment approve, enrolment reject, enrolment revoke'({
    sim,
    n3,
    add,
    says,
  }) {
    await says(`links define-grant shop --grant ${await fileWith('{"agents": ["order/{site}"]}')}`, 'is in force');
    const link = await says('enrolment create shops --named-grant shop --max-sites 5 --approval', /^\S+\n$/);
    for (const zone of ['one', 'two']) await add({ link, zone });
    await says('enrolment pending', /^one +key shops +shop /m);
    await says('enrolment reject two', 'Rejected 1 device: two');
    await says('enrolment approve --key shops', 'Approved 1 device: one');
    await says('enrolment revoke shops', 'admits nobody');
    await sim.advance(40_000);
    expect(await n3.links.list()).toMatchObject([{ name: 'one', state: 'online', grant: { agents: ['order/one'] } }]);
    await says('log', /enrolment approve +shops/);
    await says('enrolment keys', /^shops +revoked +1 of 5/m);
    await says('links define-grant closed --grant {}', 'is in force');
    await says('links grant one --named-grant closed', 'is in force');
    await says('links delete-grant shop', 'is deleted');
    expect(await n3.links.grants.list()).toEqual([{ name: 'closed', grant: {}, sites: 1 }]);
  },

  async 'crews set, crews add, crews remove, crews delete'({ sim, n3, add, says }) {
    await says('invite one --grant {} --crew shop', "'quorate crews set shop --grant FILE'", 4);
    await says('crews set shop --grant {"agents":[{"prefix":"till/"}]}', 'has this grant');
    await says('crews set bar --grant {}', 'has this grant');
    await says('invite one --grant {} --crew shop', /^\S+\n$/);
    const link = await says('enrolment create tills --grant {} --max-sites 5 --approval --crew shop', /^\S+\n$/);
    for (const zone of ['two', 'three']) await add({ link, zone });
    await says('enrolment pending', /^two +key tills +tills, crew shop /m);
    await says('enrolment approve two', 'Approved');
    await says('enrolment approve three --crew bar', 'Approved');
    await sim.advance(40_000);
    const members = async () => (await n3.links.crews.list()).map(({ name, sites }) => `${name}: ${sites}`);
    expect(await members()).toEqual(['bar: three', 'shop: one,two']);
    await says('crews add shop three', 'three is in the crew shop');
    await says('crews remove shop one', 'one has left');
    await says('crews delete bar', 'is deleted');
    expect(await members()).toEqual(['shop: three,two']);
    await says('log', /crews remove +shop one/);
    await says('crews bar', "no crew 'bar'", 4);
  },

  async 'invite, links grant, links rotate, homes forget, channels acknowledge'({ sim, n3, add, says, countOf }) {
    const grantOf = (name: string) => fileWith(JSON.stringify({ agents: [{ name, methods: ['add'] }] }));
    const shop = await add({ link: await says(`invite shop --grant ${await grantOf('order/b')}`, /^\S+\n$/) });
    await shop.agents.host(till).get('shop').tell(['order', 'a']);
    await sim.advance(30_000);
    expect(await countOf('order/a')).toBe(1);
    await says('links --trouble channels', /^shop +online .* channels/m);
    await says('links --trouble stuck', 'No site matches');
    await says('links --release v9', 'No site matches');
    await says('links doctor shop', /refused 1 message\n.*order\/a --home shop/);
    await says(`links grant shop --grant ${await grantOf('order/a')}`, 'is in force');
    expect(await countOf('order/a')).toBe(2);
    expect(await says('links rotate', 'key is now')).toContain(await n3.links.key());

    sim.crash(shop);
    await n3.agents.get(order, 'a').tell(['till', 'shop']);
    await sim.advance(120_000);
    await says('homes forget shop', 'is forgotten');
    const warnings = () => JSON.stringify(n3.health().findings);
    expect(warnings()).toContain('1 message');
    await says('channels acknowledge shop', 'no longer reports its losses');
    await sim.advance(60_000);
    expect(warnings()).not.toContain('1 message');
  },

  async 'channels discard'({ sim, n3, says, countOf }) {
    await n3.agents.get(order, 'a').tell(['cart', 'a']);
    await says('channels discard cart/a', 'Discarded 1 message');
    n3.agents.host(cart);
    await sim.advance(30_000);
    expect(await countOf('cart/a')).toBeUndefined();
  },
};

import { afterEach, describe, expect, test } from 'vitest';
import { pause } from '../../../src/base/runtime/clock.ts';
import { costly, seeds } from '../seeds.ts';
import { MembersWorld } from './members-world.ts';

let mesh: MembersWorld;
afterEach(async () => {
  await mesh.stop();
  expect(mesh.errors, `seed ${mesh.world.seed}`).toEqual([]);
});

describe.each(seeds(costly(3)))('seed %i', (seed) => {
  test.each([2, 3, 5, 20])('kill -9 of one of %i is known to all within a second', async (count) => {
    mesh = new MembersWorld({ seed });
    const nodes = await mesh.formed(count);
    const [victim, ...others] = nodes;
    const before = mesh.now;
    mesh.crash(victim!);
    await mesh.world.until(() => mesh.seenAs(others, victim!, 'unreachable'), 1_000);
    await mesh.world.run(29_000);
    expect(mesh.seenAs(others, victim!, 'unreachable')).toBe(true);
    await mesh.world.run(2_000);
    expect(mesh.seenAs(others, victim!, 'removed')).toBe(true);
    expect(mesh.falseVerdicts(others, [victim!], before)).toEqual([]);
    expect(others.some(({ membership }) => membership.accusations(victim!.identity.id).length > 0)).toBe(true);
  });

  test.each([3, 5])('a dead node stays dead among %i when its accusers restart one after the other', async (count) => {
    mesh = new MembersWorld({ seed });
    const [first, victim, ...others] = await mesh.formed(count);
    mesh.crash(victim!);
    await mesh.world.until(() => mesh.seenAs([first!, ...others], victim!, 'unreachable'), 5_000);
    for (const node of others) {
      mesh.crash(node);
      // As in a mesh, it believes the accusations that its first exchange of feeds brings.
      await mesh.start({ before: node, synced: () => pause(mesh.world.clock, 100) });
      await mesh.world.run(10_000);
    }
    await mesh.world.run(60_000);
    expect(first!.membership.get(victim!.identity.id)?.state).toBe('removed');
  });

  test.each([3, 5, 20])(
    'who was killed comes back as its new process, never as the dead one, among %i',
    async (count) => {
      mesh = new MembersWorld({ seed });
      const nodes = await mesh.formed(count);
      let victim = nodes[1]!;
      const others = nodes.filter((node) => node !== victim);
      for (const downMs of [0, 3_000, 40_000]) {
        const { incarnation } = others[0]!.membership.get(victim.identity.id)!;
        mesh.crash(victim);
        await mesh.world.until(() => mesh.seenAs(others, victim, 'unreachable'), 5_000);
        await mesh.world.run(downMs);
        const restartedAt = mesh.now;
        victim = await mesh.start({ before: victim });
        await mesh.world.until(() => mesh.agree([...others, victim], [...others, victim]), 20_000);
        await mesh.world.run(5_000);
        const visible = others
          .flatMap(({ history }) => history)
          .filter(({ at, member, state }) => at >= restartedAt && member === victim.identity.id && state !== 'removed');
        expect(
          visible.filter((change) => change.state !== 'unreachable' && change.incarnation === incarnation),
        ).toEqual([]);
      }
    },
  );

  test('a node that resumes is not dialled by the whole mesh', async () => {
    mesh = new MembersWorld({ seed });
    const nodes = await mesh.formed(50);
    const sleeper = nodes.at(-1)!;
    mesh.world.pause(sleeper.network);
    await mesh.world.run(8_000);
    expect(mesh.seenAs(nodes.slice(0, -1), sleeper, 'unreachable')).toBe(true);
    mesh.world.resume(sleeper.network);
    await mesh.world.until(() => mesh.agree(nodes, nodes), 5_000);
    await mesh.world.run(2_000);
    expect(sleeper.network.peers().length).toBeLessThan(25);
  });

  test('a majority killed at once is known to the rest', async () => {
    mesh = new MembersWorld({ seed });
    const nodes = await mesh.formed(9);
    const victims = nodes.slice(0, 6);
    const others = nodes.slice(6);
    for (const victim of victims) mesh.crash(victim);
    await mesh.world.until(() => victims.every((victim) => mesh.seenAs(others, victim, 'unreachable')), 5_000);
    expect(mesh.falseVerdicts(others, victims)).toEqual([]);
  });

  test.each([3, 5, 20])('a stop of 3 s gives no verdict on anybody, among %i', async (count) => {
    mesh = new MembersWorld({ seed });
    const nodes = await mesh.formed(count);
    const victim = nodes[1]!;
    mesh.world.pause(victim.network);
    await mesh.world.run(3_000);
    mesh.world.resume(victim.network);
    await mesh.world.run(10_000);
    expect(mesh.falseVerdicts(nodes, [])).toEqual([]);
    expect(mesh.agree(nodes, nodes)).toBe(true);
  });

  test.each([2, 3, 5, 20])(
    'a stop of 8 s is known to all in 5 s, accuses nobody, and heals, among %i',
    async (count) => {
      mesh = new MembersWorld({ seed });
      const nodes = await mesh.formed(count);
      const victim = nodes[1]!;
      const others = nodes.filter((node) => node !== victim);
      const before = mesh.now;
      mesh.world.pause(victim.network);
      await mesh.world.until(() => mesh.seenAs(others, victim, 'unreachable'), 5_000);
      await mesh.world.run(8_000 - (mesh.now - before));
      mesh.world.resume(victim.network);
      await mesh.world.until(() => mesh.agree(nodes, nodes), 3_000);
      await mesh.world.run(20_000);
      expect(mesh.falseVerdicts(others, [victim])).toEqual([]);
      expect(mesh.falseVerdicts([victim], [])).toEqual([]);
      expect(victim.membership.accusations()).toEqual([]);
      expect(mesh.agree(nodes, nodes)).toBe(true);
    },
  );

  test('who was stopped can be reached by everybody as soon as it is seen again', async () => {
    mesh = new MembersWorld({ seed });
    const nodes = await mesh.formed(5);
    const [victim, ...others] = nodes;
    for (const stopMs of [8_000, 12_000, 20_000]) {
      mesh.world.pause(victim!.network);
      await mesh.world.run(stopMs);
      mesh.world.resume(victim!.network);
      for (const node of others) {
        await mesh.world.until(() => mesh.seenAs([node], victim!, 'alive'), 20_000);
        await mesh.world.settled(node.membership.ensureConnected(victim!.identity.id));
      }
    }
  });

  test('a stop of 60 s leads to removal and back', async () => {
    mesh = new MembersWorld({ seed });
    const nodes = await mesh.formed(10);
    const victim = nodes[3]!;
    const others = nodes.filter((node) => node !== victim);
    mesh.world.pause(victim.network);
    await mesh.world.run(60_000);
    expect(mesh.seenAs(others, victim, 'removed')).toBe(true);
    mesh.world.resume(victim.network);
    await mesh.world.until(() => mesh.agree(nodes, nodes), 30_000);
    await mesh.world.run(20_000);
    expect(mesh.agree(nodes, nodes)).toBe(true);
    expect(mesh.falseVerdicts(others, [victim])).toEqual([]);
    expect(mesh.falseVerdicts([victim], [])).toEqual([]);
  });
});

/** The deletion of an eventual agent wins over the saves that did not know of it. */
import { expect, it } from 'vitest';
import type { AgentContext, Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

type Lines = readonly string[];
const id = 'chat/ada';
const sizes = [10, 20_000];

async function chats() {
  const sim = await simulateMesh({ nodes: 3, validators: 1 });
  const [, other, host] = sim.nodes;
  const saves: ((lines: Lines) => Promise<void>)[] = [];
  const chat = ({ state = [], save }: AgentContext<Lines>) => {
    saves.push(save);
    return { keep: (line: string) => save([line]), loaded: () => state.map((line) => line.trim()) };
  };
  const merge = (own: Lines = [], others: Lines): Lines => [...new Set([...own, ...others])];
  const define = (node: Mesh) => node.agents.define('chat', chat, { merge }).get('ada');
  return { sim, other, host, define, saves, [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose]() };
}

it.each(sizes.flatMap((bytes) => ['saved', 'never saved', 'began anew'].map((past) => ({ bytes, past }))))(
  'a host that was cut off does not bring back $bytes bytes of an agent that $past',
  async ({ bytes, past }) => {
    await using rig = await chats();
    const { sim, other, host, define } = rig;
    const there = define(host);
    await (past === 'never saved' ? there.loaded() : there.keep('old'));
    await sim.advance(1_000);
    sim.partition([host]);
    await sim.advance(20_000);
    await other.agents.delete(id);
    const here = define(other);
    const wanted = past === 'began anew' ? ['new'] : [];
    for (const line of wanted) await here.keep(line);
    await there.keep('late'.padEnd(bytes));
    sim.heal();
    await sim.advance(20_000);
    expect(await Array.fromAsync(other.agents.saved())).toEqual([]);
    await other.agents.stop(id);
    expect(await here.loaded()).toEqual(wanted);
  },
);

it.each(sizes)(
  'a handler that outlasts its run and keeps saving %i bytes does not undo the deletion',
  async (bytes) => {
    await using rig = await chats();
    const { sim, other, host, define, saves } = rig;
    const agent = define(host);
    await agent.keep('old');
    await sim.advance(1_000);
    const late: Promise<unknown>[] = [other.agents.delete(id)];
    for (let turn = 0; turn < 100; turn++) {
      late.push(Promise.allSettled([saves[0]?.([`late ${turn}`.padEnd(bytes)])]));
      await sim.advance(1);
    }
    await Promise.all(late);
    await sim.advance(20_000);
    expect([await Array.fromAsync(other.agents.saved()), await agent.loaded()]).toEqual([[], []]);
  },
);

it('an agent that was started again on a cut-off host loses the deleted state', async () => {
  await using rig = await chats();
  const { sim, other, host, define } = rig;
  const agent = define(host);
  await agent.keep('old');
  await sim.advance(1_000);
  sim.partition([host]);
  await sim.advance(20_000);
  await other.agents.delete(id);
  await host.agents.stop(id);
  expect(await agent.loaded()).toEqual(['old']);
  sim.heal();
  await sim.advance(20_000);
  expect(await agent.loaded()).toEqual([]);
});

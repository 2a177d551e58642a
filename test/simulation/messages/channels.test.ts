/** Messages between homes, through cuts, crashes, restores and full quotas. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';

const ledger = defineAgent({
  name: 'ledger',
  home: 'byKey',
  state: { items: [] as number[] },
  actions: {
    count: ({ state }, item: number) => state.items.push(item),
    weigh: ({ state }, bytes: Uint8Array) => state.items.push(bytes.length),
    echo: (_, bytes: Uint8Array) => bytes,
    nap: ({ flow }) => flow.sleep(100 * 86_400_000),
  },
  queries: { items: ({ state }) => state.items },
});

const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: {},
  actions: {
    sell({ send }, items: number[]) {
      for (const item of items) send(ledger, 'bank/all').count(item);
    },
    sellTo: ({ send }, key: string) => send(ledger, key).count(0),
    sellLater: ({ send }, delayMs: number) => send(ledger, 'bank/all').count(delayMs, { delayMs }),
    ship: ({ send }, length: number) => send(ledger, 'bank/all').weigh(noise(length)),
    echo: ({ flow }, bytes: Uint8Array) => flow.call(ledger, 'bank/echo').echo(bytes),
    wait: ({ flow }, key: string) =>
      flow
        .call(ledger, key)
        .nap()
        .then(String, ({ message }: Error) => message),
  },
});

const noise = (length: number): Uint8Array => Uint8Array.from({ length }, (_, at) => Math.imul(at, at + length) >>> 19);
const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);
const tillAt = (mesh: Mesh, key = '1') => mesh.agents.get(till, `shop/${key}`);
const itemsAt = (mesh: Mesh): Promise<readonly number[]> => mesh.agents.get(ledger, 'bank/all').items();
const findingOf = (mesh: Mesh, check: string) => mesh.health().findings.find((one) => one.check === `home ${check}`);

async function shopAndBank({ shops = 1, ofBank = {} as SimulatedNodeOptions } = {}) {
  const logged: string[] = [];
  const quiet = () => {};
  const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void logged.push(text) };
  const nodes = [{ logger }, { logger, home: 'bank', ...ofBank }, ...upTo(shops).map(() => ({ logger, home: 'shop' }))];
  const sim = await simulateMesh({ nodes, validators: 1 });
  const [root, bank, shop, ...others] = sim.nodes as [Mesh, Mesh, Mesh, ...Mesh[]];
  bank.agents.host(ledger);
  for (const host of [shop, ...others]) host.agents.host(till);
  await sim.advance(shops * 15_000);
  return {
    sim,
    root,
    bank,
    shop,
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(logged).toEqual([]);
    },
  };
}

describe('a channel', () => {
  it('keeps messages through a cut, says why, and delivers them in order', async () => {
    await using all = await shopAndBank();
    const { sim, root, bank, shop } = all;
    sim.partition([shop]);
    await tillAt(shop).sell(upTo(250));
    await sim.advance(60_000);
    const why = expect.stringContaining('Too few validators');
    expect(shop.health().channels).toMatchObject([{ from: 'shop', to: 'bank', backlog: 250, why }]);
    expect(findingOf(shop, 'channels')?.found).toMatch(/250 messages to the home 'bank' is \d+/);
    sim.heal();
    await sim.advance(30_000);
    expect(await itemsAt(bank)).toEqual(upTo(250));
    expect(await root.homes.at('shop').channels.list()).toMatchObject([{ backlog: 0, ageMs: 0, losses: [] }]);
    expect(findingOf(shop, 'channels')).toBeUndefined();
  });

  it('carries large values both ways', async () => {
    await using all = await shopAndBank();
    const bytes = noise(100_000);
    expect(Buffer.compare(await tillAt(all.shop).echo(bytes), bytes)).toBe(0);
  });

  it('delivers a delayed message when it is due', async () => {
    await using all = await shopAndBank();
    const { sim, bank, shop } = all;
    await tillAt(shop).sellLater(5_000);
    await tillAt(shop).sell([1]);
    await sim.advance(4_000);
    expect(await itemsAt(bank)).toEqual([1]);
    await sim.advance(2_000);
    expect(await itemsAt(bank)).toEqual([1, 5_000]);
  });
});

/** A mistake is an error for a kind of `defineAgent`. Supervised agents and workflows warn once. */
import { afterEach, describe, expect, it } from 'vitest';
import { chatsOf, defineChat } from '../../../src/ai-sdk.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { says, scripted } from '../../integrations/ai-sdk/scripted.ts';

let sim: SimulatedMesh;
let logged: string[];
afterEach(() => sim.stop());

async function start(): Promise<Mesh> {
  logged = [];
  const note = (text: unknown): void => void logged.push(String(text));
  sim = await simulateMesh({ nodes: [{ logger: { debug() {}, info() {}, warn: note, error: note } }] });
  return sim.nodes[0] as Mesh;
}

type Loose = (...given: unknown[]) => Promise<unknown>;
const loosely = (method: unknown) => method as Loose & Record<'cast' | 'start' | 'stream', Loose>;
const initialState = { wallet: { credits: 0 } };
const counter = defineAgent({
  name: 'counter',
  state: initialState,
  actions: { add: ({ state }, by: number) => (state.wallet.credits += by) },
  queries: { read: ({ state }) => state.wallet.credits },
});

describe('an extra argument', () => {
  it('is refused on each reference to a definition, even before its host is known', async () => {
    const mesh = await start();
    expect(() => loosely(mesh.agents.get(counter, 'a').add)(1, 2)).toThrow('add({ first, second })');
    const ada = mesh.agents.host(counter).get('a');
    const add = loosely(ada.add);
    for (const send of [add, add.cast, add.start, add.stream, loosely(mesh.ref<typeof ada>(ada.id).add)]) {
      for (const extra of [[2], ['text'], [null], [[]], [new Date()], [{}, 3]])
        expect(() => send(1, ...extra)).toThrow(expect.objectContaining({ data: { reason: 'extra-argument' } }));
    }
    expect(await add(1, undefined, undefined)).toBe(1);
    expect(logged).toEqual([]);
  });

  it('is dropped for a supervised agent', async () => {
    let credits = 0;
    const kind = (await start()).agents.define('plain', () => ({ add: (by: number) => (credits += by) }));
    const add = loosely(kind.get('a').add);
    expect([await add(1, 5), await add(1, {}, 5)]).toEqual([1, 2]);
    expect(logged).toEqual([expect.stringContaining('add({ first, second })')]);
  });

  it('is not suspected in an optional message that has a field idempotencyKey', async () => {
    const till = defineAgent({
      name: 'till',
      actions: { pay: (_, order: { idempotencyKey?: string; amount?: number } = {}) => order.amount ?? 0 },
    });
    const ada = (await start()).agents.host(till).get('a');
    expect([await ada.pay({ idempotencyKey: 'k', amount: 5 }), await ada.pay()]).toEqual([5, 0]);
    await expect(ada.pay({ idempotencyKey: 'k' })).rejects.toThrow('pay(undefined, {');
  });
});

describe('a call to an agent outside of a step', () => {
  it('fails an action before anything is sent, unless it is a start with a key', async () => {
    const mesh = await start();
    const ada = mesh.agents.host(counter).get('a');
    const sends = {
      call: () => ada.add(1),
      cast: () => void ada.add.cast(1),
      start: () => ada.add.start(1),
      stream: () => void loosely(ada.read).stream(),
      byId: () => mesh.call(ada.id, 1, { method: 'add' }),
      all: () => void mesh.callAll({ kind: 'counter' }, 1, { method: 'add' }),
    };
    const giver = defineAgent({
      name: 'giver',
      actions: {
        wrongly: async (_, how: keyof typeof sends) => void (await sends[how]()),
        async rightly({ flow, agents }) {
          await flow.step('add', ({ key }) => agents.get(counter, 'a').add(1, { idempotencyKey: key }));
          await ada.add.start(10, { idempotencyKey: flow.id });
          await flow.sleep(100_000);
        },
      },
    });
    const bob = mesh.agents.host(giver).get('b');
    for (const how of Object.keys(sends))
      await expect(bob.wrongly(how as 'call'), how).rejects.toThrow(
        /outside of a step.*await flow\.call\(.*await flow\.step\(/,
      );
    await bob.rightly.start();
    await sim.advance(110_000);
    expect(await ada.read()).toBe(11);
  });

  it('is sent from a workflow', async () => {
    const mesh = await start();
    const ada = mesh.agents.host(counter).get('a');
    const gifts = mesh.workflows.define('gift', () => ada.add(1));
    const give = async () => (await gifts.start(undefined)).result();
    expect([await give(), await give()]).toEqual([1, 2]);
    expect(logged).toEqual([expect.stringContaining("'gift' calls 'add'")]);
  });

  it('is sent from the settings of a chat, without a warning', async () => {
    const mesh = await start();
    const ada = mesh.agents.host(counter).get('a');
    const model = scripted(() => says('Hello.'));
    const settings = async () => ({ model, instructions: `Credits: ${await ada.read()}` });
    const chat = defineChat({ name: 'chat', settings });
    mesh.agents.host(chat);
    const chats = chatsOf(mesh, chat);
    expect(await (await chats.send('a', 'Hi')).result()).toMatchObject({ type: 'finish' });
    expect(logged).toEqual([]);
  });
});

describe('a change that would be lost', () => {
  it('fails a query, also of a kind without actions', async () => {
    const reader = defineAgent({
      name: 'reader',
      state: { n: 0, items: [1] },
      queries: {
        top: ({ state }) => void Object.assign(state, { n: 1 }),
        deep: ({ state }) => (state.items as number[]).push(1),
        later: async ({ state }) => (state.items as number[]).pop(),
        list: ({ lists }) => (lists.get('a') as unknown as number[]).push(1),
        alarm: ({ alarms }) => loosely(Reflect.get(alarms, 'delete'))('a'),
        async *streamed({ state }) {
          yield (state.items as number[]).push(1);
        },
      },
    });
    const ada = (await start()).agents.host(reader).get('a');
    for (const query of [
      ada.top,
      ada.deep,
      ada.later,
      ada.list,
      ada.alarm,
      () => Array.fromAsync(ada.streamed.stream()),
    ])
      await expect(query()).rejects.toThrow(/query only reads.*to actions/);
  });

  it('fails a query that changes a date, which an action may', async () => {
    const timer = defineAgent({
      name: 'timer',
      state: { due: new Date(0) },
      actions: { postpone: ({ state }) => void state.due.setTime(+state.due + 5) },
      queries: { reset: ({ state }) => state.due.setUTCDate(2), due: ({ state }) => state.due },
    });
    const ada = (await start()).agents.host(timer).get('a');
    for (let round = 0; round < 2; round++) {
      await expect(ada.reset()).rejects.toThrow(/query only reads/);
      await ada.postpone();
    }
    expect(await ada.due()).toEqual(new Date(10));
    await expect(loosely(ada.postpone)({ idempotencyKey: 'k' })).rejects.toThrow('postpone(undefined, {');
  });

  it('fails a step, however it reaches the state', async () => {
    const stepper = defineAgent({
      name: 'stepper',
      state: initialState,
      actions: {
        direct: ({ flow, state }) => flow.step('add', () => state.wallet.credits++),
        byReference: ({ flow, state: { wallet } }) => flow.step('add', () => wallet.credits++, { retries: 3 }),
      },
      queries: { read: ({ state }) => state.wallet.credits },
    });
    const ada = (await start()).agents.host(stepper).get('a');
    for (const action of [ada.direct, ada.byReference]) await expect(action()).rejects.toThrow('after the step');
    expect(await ada.read()).toBe(0);
  });

  it('throws after its action has returned, and leaves the objects of the application alone', async () => {
    const gate = Promise.withResolvers<void>();
    const late: Promise<unknown>[] = [];
    const own = { n: 0 };
    const hasty = defineAgent({
      name: 'hasty',
      state: { ...initialState, own: { n: 0 } },
      actions: {
        begin({ state, lists }) {
          const { wallet } = state;
          state.own = own;
          const changes = [() => Object.assign(state, { own }), () => lists.get('a').push(1), () => wallet.credits++];
          late.push(...changes.map((change) => gate.promise.then<unknown>(change).catch(String)));
        },
      },
    });
    await (await start()).agents.host(hasty).get('a').begin();
    gate.resolve();
    const advice = expect.stringContaining('Write await before');
    expect(await Promise.all(late)).toEqual([advice, advice, expect.stringContaining('read only')]);
    expect(Object.isFrozen(own)).toBe(false);
  });
});

describe('a new field', () => {
  it('has its default in an existing agent and its view, and outlasts a rollback', async () => {
    const { agents } = await start();
    await agents.host(counter).get('a').add(1);
    const newer = defineAgent({
      name: 'counter',
      state: { wallet: { credits: 0, tokens: 7 } },
      actions: { use: ({ state }) => --state.wallet.tokens },
      publish: ({ wallet }) => wallet,
    });
    const kind = agents.host(newer, { replace: true });
    expect((await kind.watch('a')[Symbol.asyncIterator]().next()).value).toEqual({ credits: 1, tokens: 7 });
    expect(await kind.get('a').use()).toBe(6);
    expect(await agents.host(counter, { replace: true }).get('a').add(1)).toBe(2);
    expect(await agents.host(newer, { replace: true }).get('a').use()).toBe(5);
  });
});

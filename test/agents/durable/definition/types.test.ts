import { describe, expectTypeOf, it } from 'vitest';
import { z } from 'zod';
import type { ClientAgent, Published } from '../../../../src/client/client.ts';
import { defineAgent, type Mesh, type WorkflowRun } from '../../../../src/index.ts';

const account = defineAgent({
  name: 'account',
  state: { credits: 0, history: [] as { amount: number }[], tags: new Map<string, string[]>() },
  local: async ({ key }) => ({ greeting: `Hello, ${key}` }),
  actions: {
    async topUp({ state, flow }, amount: number) {
      state.credits += await flow.step('charge', () => amount);
      state.history.push({ amount });
      return state.credits;
    },
    reset({ state }) {
      state.credits = 0;
    },
    bump: ({ state }, by = 1) => state.credits + by,
    async give({ flow, agents }, to: string) {
      await flow.step('give', ({ key }) => agents.get(account, to).topUp(1, { idempotencyKey: key }));
    },
  },
  queries: {
    balance: ({ state }) => state.credits,
    greet: ({ local }, mark?: string) => local.greeting + mark,
    async *amounts({ state }, least: number) {
      for (const { amount } of state.history) if (amount >= least) yield amount;
    },
  },
  clients: ['topUp', 'balance'],
  methods: { topUp: { input: z.number() } },
  publish: ({ credits }) => ({ credits }),
});

describe('the types of defineAgent', () => {
  it('give each reference the methods', () => {
    const uses = async (mesh: Mesh) => {
      const ada = mesh.agents.host(account).get('ada');
      expectTypeOf(mesh.agents.get(account, 'ada')).toEqualTypeOf(ada);
      expectTypeOf(mesh.agents.get<typeof account>('account', 'ada')).toEqualTypeOf(ada);
      expectTypeOf(await ada.topUp(1)).toEqualTypeOf<number>();
      expectTypeOf(await ada.topUp.start(1)).toEqualTypeOf<WorkflowRun<number>>();
      expectTypeOf(await ada.reset()).toEqualTypeOf<void>();
      expectTypeOf(await ada.bump()).toEqualTypeOf<number>();
      expectTypeOf(await ada.greet()).toEqualTypeOf<string>();
      expectTypeOf(ada.amounts.stream(1)).toEqualTypeOf<AsyncIterable<number>>();
      expectTypeOf(mesh.agents.host(account).watch('ada')).toEqualTypeOf<AsyncIterable<{ credits: number }>>();
      // @ts-expect-error The message is a number.
      await ada.topUp('1');
      // @ts-expect-error The message is needed.
      await ada.topUp();
      // @ts-expect-error The action takes no message.
      await ada.reset(1);
      // @ts-expect-error A query is not stored.
      await ada.balance.start();
      // @ts-expect-error There is no such method.
      await ada.missing();
    };
    expectTypeOf(uses).toBeFunction();
  });

  it('give clients the methods, the runs and the view', () => {
    type Ada = ClientAgent<typeof account>;
    expectTypeOf<keyof Ada>().toEqualTypeOf<'topUp' | 'reset' | 'bump' | 'give' | 'balance' | 'greet' | 'amounts'>();
    expectTypeOf<ReturnType<Ada['balance']>>().toEqualTypeOf<Promise<number>>();
    expectTypeOf<ReturnType<Awaited<ReturnType<Ada['topUp']['start']>>['result']>>().toEqualTypeOf<Promise<number>>();
    expectTypeOf<Published<typeof account>>().toEqualTypeOf<{ credits: number }>();
  });

  it('let a query only read', () => {
    const mistakes = () =>
      defineAgent({
        name: 'reader',
        state: { n: 0, deep: { items: [{ n: 0 }] }, map: new Map<string, number>() },
        queries: {
          write({ state, lists, alarms }) {
            // @ts-expect-error
            state.n = 1;
            // @ts-expect-error
            state.deep.items.push({ n: 1 });
            // @ts-expect-error
            for (const item of state.deep.items) item.n = 1;
            // @ts-expect-error
            state.map.set('a', 1);
            // @ts-expect-error
            lists.get('a').push(1);
            // @ts-expect-error
            alarms.delete('a');
          },
        },
      });
    expectTypeOf<keyof ClientAgent<ReturnType<typeof mistakes>>>().toEqualTypeOf<'write'>();
  });

  it('check the names and the schemas', () => {
    const mistakes = () => [
      // @ts-expect-error There is no such method.
      defineAgent({ name: 'a', actions: { add: (_, n: number) => n }, clients: ['ad'] }),
      // @ts-expect-error The schema gives a string.
      defineAgent({ name: 'a', actions: { add: (_, n: number) => n }, methods: { add: { input: z.string() } } }),
      // @ts-expect-error A method takes one message.
      defineAgent({ name: 'a', actions: { add: (_: unknown, n: number, m: number) => n + m } }),
    ];
    expectTypeOf(mistakes).toBeFunction();
  });
});

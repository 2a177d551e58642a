/** A kind with durable methods on two hosts. Node 0 is the validator, and hosts nothing. */
import { type AgentKindOptions, durable, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

export interface Order {
  name: string;
  /** How long its step takes. */
  ms?: number;
  waits?: 'approval' | 'sleep' | 'timeout' | 'child';
  fails?: boolean;
}

export async function accounts(
  options: Omit<AgentKindOptions<{ paid: string[] }>, 'initialState'> = {},
  ofNodes: object = {},
) {
  const logged: string[] = [];
  const [quiet, log] = [() => {}, (text: string) => void logged.push(text)];
  const logger = { debug: quiet, info: quiet, warn: log, error: log };
  const sim = await simulateMesh({
    nodes: [
      { logger, ...ofNodes },
      { logger, ...ofNodes },
      { logger, ...ofNodes },
    ],
    validators: 1,
  });
  const effects: string[] = [];
  const define = (mesh: Mesh) =>
    mesh.agents.define(
      'account',
      ({ state, lists, alarms, save }) => ({
        paid: () => state.paid,
        whole: () => state,
        orders: () => lists.get<string>('orders').slice(),
        pay: durable(async (flow, { name, ms = 0, waits, fails }: Order) => {
          // Before the waits, so that each replay does it again.
          state.paid.push(name);
          lists.get('orders').push(name);
          const charge = () => sim.advance(ms).then(() => effects.push(name));
          await flow.step('charge', charge, { undo: () => effects.push(`undo ${state.paid}`) });
          if (waits === 'approval') await flow.approve('pay');
          if (waits === 'sleep') await flow.sleep(60_000);
          if (waits === 'timeout') await flow.event('never', { timeoutMs: 60_000 }).catch(({ code }) => code);
          if (waits === 'child') await flow.child('nap');
          if (fails && !effects.includes('mended')) throw new Error(`${name} is declined`);
          return state.paid.length;
        }),
        countDown: durable((flow, left: number) => {
          state.paid.push(`${left}`);
          return left > 0 ? flow.continueAsNew(left - 1) : 'zero';
        }),
        fill: durable((_, bytes: number) => {
          state.paid = ['s'.repeat(bytes)];
          for (const name of ['orders', 'a', 'b']) lists.get(name).push(name.padEnd(bytes, '.'));
          return 'r'.repeat(bytes);
        }),
        later: (order: Order) => alarms.set('pay', { delayMs: 10_000, input: order }),
        often: (order: Order) => alarms.set('pay', { everyMs: 5_000, input: order }),
        grow: durable((_, bytes: number) => state.paid.push('s'.repeat(bytes))),
        byReference: durable((flow) => {
          const { paid } = state;
          return flow.step('bad', () => paid.push('bad'));
        }),
        beside: durable((flow) => {
          const { paid } = state;
          return Promise.all(
            [10, 20].map(async (ms) => paid.push(`${await flow.step('wait', () => sim.advance(ms))}`)),
          );
        }),
        unsavable: durable(() => state.paid.push(quiet as never)),
        changeInStep: durable((flow) => flow.step('bad', () => state.paid.push('bad'))),
        pushInStep: durable((flow) => flow.step('bad', () => lists.get('orders').push('bad'))),
        change: () => state.paid.push('bad'),
        saveIt: () => save({ paid: ['bad'] }),
      }),
      { idleMs: 2_000, concurrency: 1, initialState: { paid: [] as string[] }, ...options },
    );
  const [caller, ...hosts] = sim.nodes;
  const kinds = hosts.map(define);
  caller.workflows.define('nap', (flow) => flow.sleep(60_000));
  await sim.advance(2_000);
  const get = (key: string, mesh: Mesh = caller) =>
    mesh.agents.get('account', key) as unknown as ReturnType<ReturnType<typeof define>['get']>;
  return {
    ...{ sim, caller, hosts, kinds, effects, logged, define, get },
    ada: get('ada'),
    host: () => sim.nodes.find(({ id }) => id === caller.registry.lookup('account/ada')?.node) as Mesh,
    [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose](),
  };
}

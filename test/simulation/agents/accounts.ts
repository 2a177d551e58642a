/** A kind of durable agents on two hosts. Node 0 is the validator, and hosts nothing. */
import { defineAgent, type HostOptions, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

export interface Order {
  name: string;
  /** How long its step takes. */
  ms?: number;
  waits?: 'approval' | 'sleep' | 'timeout' | 'child';
  fails?: boolean;
}

export async function accounts(
  { publish, ...options }: HostOptions & { publish?: (state: { paid: string[] }) => unknown } = {},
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
  const account = defineAgent({
    name: 'account',
    idleMs: 2_000,
    concurrency: 1,
    state: { paid: [] as string[] },
    actions: {
      async pay({ flow, state, lists }, { name, ms = 0, waits, fails }: Order) {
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
      },
      countDown({ flow, state }, left: number) {
        state.paid.push(`${left}`);
        return left > 0 ? flow.continueAsNew(left - 1) : 'zero';
      },
      fill({ state, lists }, bytes: number) {
        state.paid = ['s'.repeat(bytes)];
        for (const name of ['orders', 'a', 'b']) lists.get(name).push(name.padEnd(bytes, '.'));
        return 'r'.repeat(bytes);
      },
      later: ({ alarms }, order: Order) => alarms.set('pay', { delayMs: 10_000, input: order }),
      often: ({ alarms }, order: Order) => alarms.set('pay', { everyMs: 5_000, input: order }),
      grow: ({ state }, bytes: number) => state.paid.push('s'.repeat(bytes)),
      byReference: ({ flow, state: { paid } }) => flow.step('bad', () => paid.push('bad')),
      beside: ({ flow, state: { paid } }) =>
        Promise.all([10, 20].map(async (ms) => paid.push(`${await flow.step('wait', () => sim.advance(ms))}`))),
      unsavable: ({ state }) => state.paid.push(quiet as never),
      changeInStep: ({ flow, state }) => flow.step('bad', () => state.paid.push('bad')),
      pushInStep: ({ flow, lists }) => flow.step('bad', () => lists.get('orders').push('bad')),
    },
    queries: {
      paid: ({ state }) => state.paid,
      whole: ({ state }) => state,
      orders: ({ lists }) => lists.get<string>('orders').slice(),
      change: ({ state }) => (state.paid as string[]).push('bad'),
    },
    clients: ['pay'],
    ...(publish && { publish }),
  });
  const define = (mesh: Mesh) => mesh.agents.host(account, options);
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

/** Durable calls that are open while their mesh is upgraded or restored, for a node of ca58568b or later. */
import assert from 'node:assert/strict';
import type { AgentKind, DurableMethod, MeshFlow } from '../../src/index.ts';
import { longWait, type Node } from './contents.ts';
import { defineSleeping, durableOf, isToday, type SleepingContext } from './earlier-agents.ts';

async function refund(flow: MeshFlow, state: { paid: number }, amount: number) {
  const receipt = await flow.step('check', () => crypto.randomUUID());
  state.paid += amount;
  await flow.approve('pay', receipt);
  return { receipt, paid: state.paid };
}

type Refunds = { refund: DurableMethod<number, Awaited<ReturnType<typeof refund>>> };

function defineRefunds({ mesh, quorate }: Node): AgentKind<Refunds> {
  const [idleMs, initialState] = [300, { paid: 0 }];
  if (!isToday(quorate)) {
    const factory = ({ state }: SleepingContext<typeof initialState>) => ({
      refund: durableOf(quorate)((flow, amount: number) => refund(flow, state, amount)),
    });
    return defineSleeping(mesh, 'refunds', factory, { idleMs, initialState });
  }
  const definition = quorate.defineAgent({
    name: 'refunds',
    idleMs,
    state: initialState,
    actions: { refund: ({ flow, state }, amount: number) => refund(flow, state, amount) },
  });
  return mesh.agents.host(definition);
}

let refunds: AgentKind<Refunds> | undefined;

export function hostRefunds(node: Node): AgentKind<Refunds> {
  refunds ??= defineRefunds(node);
  return refunds;
}

export interface OpenCalls {
  readonly key: string;
  /** The result of a step, which would differ if that ran again. */
  readonly receipt: unknown;
}

/** Leaves one call waiting for a person, and another in the queue behind it. */
async function openCalls(node: Node, key: string): Promise<OpenCalls> {
  const { refund } = hostRefunds(node).get(key);
  const first = await refund.start(1, { idempotencyKey: 'first', ...longWait });
  await refund.start(10, { idempotencyKey: 'second', ...longWait });
  for await (const { waitsFor } of first.watch()) if (waitsFor[0]) return { key, receipt: waitsFor[0].question };
  assert.fail('The call ended without its question.');
}

async function finishCalls(node: Node, { key, receipt }: OpenCalls): Promise<void> {
  const finish = async (idempotencyKey: string) => {
    const run = hostRefunds(node).get(key).refund.attach(idempotencyKey);
    for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) break;
    await run.approve('pay', true, longWait);
    return run.result(longWait);
  };
  assert.deepEqual(await finish('first'), { receipt, paid: 1 });
  assert.equal((await finish('second')).paid, 11);
}

export const callSteps = { openCalls, finishCalls };

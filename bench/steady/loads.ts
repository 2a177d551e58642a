/** The calls of one round. They are the same for all systems. */
import { randomUUID } from 'node:crypto';
import { timed } from '../harness.ts';
import { inParallel, until } from '../peers/loops.ts';
import { ledgerKey } from './account.ts';
import type { Call } from './system.ts';

/** The agents with the keys `NAME-0`, `NAME-1` and so on. */
export interface Agents {
  readonly name: string;
  readonly count: number;
  /** The size of each state. Without it, a state is one number. */
  readonly bytes?: number;
}

export interface Load {
  /** The agents whose numbers grow. */
  readonly agents: Agents;
  readonly method: 'add' | 'addDeep' | 'report';
  readonly callers: number;
  /** The share of the calls that have a random `idempotencyKey`. */
  readonly keyedShare?: number;
  readonly isFromClient?: boolean;
}

/** A round ends at the first of these. */
export interface Limits {
  readonly seconds?: number;
  readonly calls?: number;
}

export interface Outcome {
  readonly calls: number;
  readonly ms: number;
  /** The longest wait for one call, or for one burst of messages. */
  readonly slowestMs: number;
}

const messagesPerReport = 8;
/** A prime, so that the calls reach all agents in turn, but not in the order of their keys. */
const stride = 1_000_003;

/** `before` is the number of additions that the agents have seen so far. */
export async function runLoad(call: Call, load: Load, limits: Limits, before: number): Promise<Outcome> {
  const { agents, method, callers, keyedShare = 0 } = load;
  const began = performance.now();
  const endsAt = began + (limits.seconds ?? Infinity) * 1_000;
  let calls = 0;
  let slowestMs = 0;

  function callOnce(): Promise<unknown> {
    const serial = before + calls++;
    const key = `${agents.name}-${(serial * stride) % agents.count}`;
    return call(key, method, serial, Math.random() < keyedShare ? randomUUID() : undefined);
  }
  async function sendBurst(): Promise<void> {
    calls += callers * messagesPerReport;
    await inParallel(callers, callers, (n) => call(`sender-${n}`, 'report', messagesPerReport));
    await until('The last message', async () => (await call(ledgerKey, 'total')) >= before + calls, 5);
  }
  async function repeat(work: () => Promise<unknown>): Promise<void> {
    while (calls < (limits.calls ?? Infinity) && performance.now() < endsAt) {
      const ms = await timed(work);
      slowestMs = Math.max(slowestMs, ms);
    }
  }

  await (method === 'report' ? repeat(sendBurst) : inParallel(callers, callers, () => repeat(callOnce)));
  return { calls, ms: performance.now() - began, slowestMs };
}

/** Conformance suite for circuit breakers. */
import assert from 'node:assert/strict';
import { isQuorateError } from '../base/errors.ts';
import type { BreakerOptions, CircuitBreaker } from '../protocols/infrastructure/breaker/breaker.ts';
import type { Infrastructure } from '../protocols/infrastructure/infrastructure.ts';
import type { AnsweredBy } from '../protocols/messaging/call-policy.ts';
import type { Messaging } from '../protocols/messaging/messaging.ts';
import { type AgentNode, eventually, failure, type MeshSubject, numbers, suite } from './suite.ts';

/** A node under test. Its mesh must tolerate one malicious node. */
export interface BreakerNode extends AgentNode, Pick<Messaging, 'call' | 'cast' | 'stream'> {
  readonly infrastructure: Pick<Infrastructure, 'circuitBreaker'>;
}

const agent = 'worker';
/** Times so long that no breaker changes state by itself, unless a case overrides them. */
const slowly = { failureThreshold: 3, windowMs: 3_600_000, recoveryTimeMs: 3_600_000 } as const;

/**
 * Registers an agent on the first node, and creates a breaker for it on every node. The method `work` fails while
 * `worker.fails` is true. The method `fine` always succeeds.
 */
async function setUp({ nodes }: MeshSubject<BreakerNode>, options: Partial<BreakerOptions> = {}) {
  const worker = { fails: true, runs: 0 };
  const run = (fails: boolean): string => {
    worker.runs += 1;
    if (fails) throw new Error('out of order');
    return 'done';
  };
  await nodes[0].register(agent, { work: () => run(worker.fails), fine: () => run(false) });
  const breakers = nodes.map((node) => node.infrastructure.circuitBreaker({ agent, ...slowly, ...options }));
  const fail = async (node: number, times: number): Promise<void> => {
    for (let time = 0; time < times; time++) await outcome(nodes[node] as BreakerNode);
  };
  return { worker, breakers, breaker: breakers[0] as CircuitBreaker, fail };
}

async function outcome(node: BreakerNode, method = 'work'): Promise<string> {
  try {
    return await node.call<string>(agent, '', { method });
  } catch (error) {
    assert.ok(isQuorateError(error));
    return `${error.code} ${error.data['reason'] ?? ''}`.trim();
  }
}

const is = (breaker: CircuitBreaker, state: ReturnType<CircuitBreaker['state']>): Promise<void> =>
  eventually(`it is ${state}`, () => breaker.state() === state);

export const breakerConformance = suite<MeshSubject<BreakerNode>>({
  'the breaker opens at the failure threshold, and then rejects all messages': async (subject) => {
    const { worker, breaker, fail } = await setUp(subject);
    const [node] = subject.nodes;
    await fail(0, 2);
    assert.equal(breaker.state(), 'closed');
    await fail(0, 1);
    assert.equal(breaker.state(), 'open');
    for (const sent of [node.call(agent, ''), node.cast(agent, ''), Array.fromAsync(node.stream(agent, ''))]) {
      const { data } = await failure('REJECTED', sent, { reason: 'circuit-open' });
      assert.ok((data['retryAfterMs'] as number) > 0);
    }
    assert.equal(worker.runs, 3);
    assert.equal(breaker.status().refused, 3);
  },

  'the breaker stays closed while most calls succeed': async (subject) => {
    const { breaker, fail } = await setUp(subject);
    for (const _ of numbers(10)) assert.equal(await outcome(subject.nodes[0], 'fine'), 'done');
    await fail(0, 9);
    assert.equal(breaker.state(), 'closed');
    await fail(0, 1);
    assert.equal(breaker.state(), 'open');
  },

  'caller errors and ignored failures do not count': async (subject) => {
    const { breaker } = await setUp(subject, { failureThreshold: 1, classify: () => 'ignore' });
    await outcome(subject.nodes[0]);
    assert.equal(breaker.state(), 'closed');
    const caller = subject.nodes.at(-1) as BreakerNode;
    const usual = caller.infrastructure.circuitBreaker({ agent, ...slowly, id: 'usual', failureThreshold: 1 });
    await failure('NOT_DELIVERED', caller.call(agent, '', { signal: AbortSignal.abort() }));
    await failure('REJECTED', caller.call(agent, '', { method: 'missing' }));
    await failure('UNSUPPORTED_VALUE', caller.call(agent, Symbol('x')));
    assert.equal(usual.state(), 'closed');
    const [counts = assert.fail(), ...more] = usual.status().agents;
    assert.deepEqual([counts.failures, counts.successes, more.length], [0, 0, 0]);
  },

  'after the recovery time, a successful probe closes the breaker': async (subject) => {
    const { worker, breaker, fail } = await setUp(subject, { recoveryTimeMs: 50 });
    const states: string[] = [];
    breaker.onChange(({ state, previous }) => states.push(`${previous} → ${state}`));
    await fail(0, 3);
    await is(breaker, 'halfOpen');
    worker.fails = false;
    await eventually('a probe passes', () => {
      void outcome(subject.nodes[0]);
      return breaker.state() === 'closed';
    });
    assert.deepEqual(states, ['closed → open', 'open → halfOpen', 'halfOpen → closed']);
    assert.equal(breaker.status().probes, 1);
    assert.equal(await outcome(subject.nodes[0]), 'done');
  },

  'a failed probe reopens the breaker for a longer time': async (subject) => {
    const { breaker, fail } = await setUp(subject, { recoveryTimeMs: 1_000 });
    await fail(0, 3);
    await is(breaker, 'halfOpen');
    assert.equal(await outcome(subject.nodes[0]), 'HANDLER_FAILED');
    assert.equal(breaker.state(), 'open');
    const retryAfterMs = breaker.status().agents[0]?.retryAfterMs ?? 0;
    assert.ok(retryAfterMs > 1_000 && retryAfterMs <= 2_000, String(retryAfterMs));
  },

  'an open breaker calls the fallbacks in order, and reports which one answered': async (subject) => {
    const { breaker, fail } = await setUp(subject, { fallbackAgents: ['missing', 'spare'] });
    await subject.nodes.at(-1)?.register('spare', () => 'spare');
    await fail(0, 3);
    const answers: AnsweredBy[] = [];
    const onAnswered = (by: AnsweredBy): void => void answers.push(by);
    assert.equal(await subject.nodes[0].call(agent, '', { onAnswered }), 'spare');
    assert.deepEqual(answers, [{ agent: 'spare', fallbackFor: agent, attempts: 2 }]);
    assert.equal(breaker.status().fallbacks, 1);
  },

  'a manually tripped breaker stays open until it is reset or its time ends': async (subject) => {
    const { worker, breaker } = await setUp(subject);
    const [node] = subject.nodes;
    worker.fails = false;
    breaker.trip();
    assert.equal(await outcome(node), 'REJECTED circuit-open');
    breaker.reset();
    assert.equal(await outcome(node), 'done');
    breaker.trip({ durationMs: 50 });
    assert.equal(breaker.state(), 'open');
    await is(breaker, 'closed');
  },

  'the failures of a single caller do not open the breaker for the others': async (subject) => {
    const classify = (error: unknown) => (error === undefined ? 'success' : 'failure');
    const { breaker, breakers, fail } = await setUp(subject, { classify });
    const [, ...others] = subject.nodes;
    if (others.length < 2) return;
    await Promise.all(others.map((node) => outcome(node, 'fine')));
    await fail(0, 6);
    assert.equal(breaker.state(), 'open');
    for (const [index, node] of others.entries()) {
      assert.equal(await outcome(node, 'fine'), 'done');
      assert.equal(breakers[index + 1]?.state(), 'closed');
    }
  },

  'failures on several nodes open the breaker everywhere, and one probe closes it': async (subject) => {
    const { worker, breakers, fail } = await setUp(subject, { failureThreshold: 4, recoveryTimeMs: 1_000 });
    if (subject.nodes.length < 3) return;
    await fail(1, 2);
    await fail(2, 2);
    await eventually('it is open at all nodes', () => breakers.every((breaker) => breaker.state() !== 'closed'));
    worker.fails = false;
    const before = worker.runs;
    let atClosing: number | undefined;
    for (const breaker of breakers) {
      breaker.onChange(({ state }) => {
        if (state === 'closed') atClosing ??= worker.runs - before;
      });
    }
    await eventually('a probe passes', () => {
      for (const node of subject.nodes) if (atClosing === undefined) void outcome(node);
      return atClosing !== undefined;
    });
    assert.equal(atClosing, 1);
    for (const breaker of breakers) await is(breaker, 'closed');
    const probes = breakers.reduce((sum, breaker) => sum + breaker.status().probes, 0);
    assert.equal(probes, 1);
  },
});

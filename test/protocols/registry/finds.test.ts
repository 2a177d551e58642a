/** What a question for agents may cost the node that answers it, and what a false answer does. */
import { expect, it, vi } from 'vitest';
import { decodeValue, encodeValue } from '../../../src/base/encoding/codec.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Value } from '../../../src/base/value.ts';
import { compileCriteria } from '../../../src/crdt/registry/criteria.ts';
import { type AgentRecord, makeRecord } from '../../../src/crdt/registry/record.ts';
import { completeFields } from '../../../src/crdt/registry/record-fields.ts';
import type { Channel, ChannelReceiver } from '../../../src/p2p/network.ts';
import { type AnsweringParts, answerFinds, Finds, type FindsParts } from '../../../src/protocols/registry/finds.ts';
import { ManualClock } from './harness.ts';

/** A node that knows 100 agents, and needs `lookMs` to look at one. `ask` gives undefined when it refuses. */
function answering(lookMs: number) {
  const clock = new ManualClock();
  const agents = Array.from({ length: 100 }, (_, n): AgentRecord => {
    const record = makeRecord(`agent-${n}`, `node-${n}` as NodeId, completeFields({}, 'z'), 1);
    return Object.defineProperty({ ...record }, 'custom', {
      get() {
        clock.advance(lookMs);
        return {};
      },
    });
  });
  const registry = {
    query: (criteria = {}) => agents.filter((agent) => compileCriteria(criteria).every((test) => test.holds(agent))),
  };
  let handler: ((channel: Channel) => void) | undefined;
  const network = {
    handle(_protocol: string, _limits: unknown, given: typeof handler) {
      handler = given;
    },
  };
  answerFinds({ network, clock, rng: seededRng(1), registry } as unknown as AnsweringParts);
  const ask = (peer: string, criteria: Value): Value => {
    let answer: Value;
    const channel: Partial<Channel> = {
      peer: peer as NodeId,
      listen: ({ onFrame }) => onFrame(encodeValue({ criteria })),
      send(frame) {
        const decoded = decodeValue(frame);
        answer = decoded.ok ? decoded.value : undefined;
        return true;
      },
      close: async () => undefined,
      abort: () => undefined,
    };
    handler?.(channel as Channel);
    return answer;
  };
  return { clock, ask };
}

it('criteria are short', () => {
  const { ask } = answering(0);
  expect(ask('asker', [['capabilities', Array(500).fill(1), 'notIn']])).toHaveLength(4);
  expect(ask('asker', [['capabilities', Array(1_000).fill(1), 'notIn']])).toBeUndefined();
});

it('who asks what takes long gets part of the answer, and then none for a while', () => {
  const { clock, ask } = answering(10);
  const began = clock.now();
  const slow = [['custom.model', 'none', 'eq']];
  expect(ask('asker', slow)).toEqual([]);
  expect(clock.now() - began).toBeLessThan(50);
  for (let more = 0; more < 10; more++) ask('asker', slow);
  expect(ask('asker', slow)).toBeUndefined();
  expect(clock.now() - began).toBeLessThan(500);
  expect(ask('other', { kind: 'none' })).toEqual([]);
  clock.advance(10_000);
  expect(ask('asker', slow)).toEqual([]);
});

it('a source that lies or is silent does not keep the asker from what another one says', async () => {
  const ids = Array.from({ length: 200 }, (_, n) => createIdentity(seededRng(n + 1).bytes(32)).id);
  const [self, owner, honest] = ids as [NodeId, NodeId, NodeId];
  const answers = new Map<string, readonly NodeId[] | undefined>([
    ['liar', ids],
    ['silent', undefined],
    [honest, [owner]],
  ]);
  const clock = new ManualClock();
  const held: unknown[] = [];
  const { promise: isHeld, resolve } = Promise.withResolvers<void>();
  const open = async (peer: NodeId): Promise<Partial<Channel>> => {
    let receiver: ChannelReceiver | undefined;
    return {
      listen(given) {
        receiver = given;
      },
      send() {
        const answer = answers.get(peer);
        if (answer !== undefined) receiver?.onFrame(encodeValue(answer));
        return true;
      },
      close: async () => undefined,
      abort: (reason) => receiver?.onClose(reason),
    };
  };
  const finds = new Finds({
    self,
    clock,
    network: { open },
    registry: { lookup: () => undefined },
    sources: () => [...answers.keys()],
    hold: async (node: NodeId, source: NodeId, signal: AbortSignal) => {
      held.push([node, source, signal.aborted]);
      resolve();
    },
  } as unknown as FindsParts);
  const sought = finds.seek('agent');
  await isHeld;
  clock.advance(5_000);
  await sought;
  expect(held).toEqual([[owner, honest, false]]);
  finds.stop();
});

it('a node that keeps registering agents still checks whether others claim its ids', () => {
  const clock = new ManualClock();
  const query = vi.fn(() => []);
  const finds = new Finds({ clock, registry: { query } } as unknown as FindsParts);
  for (let ms = 0; ms <= 60_000; ms += 500) {
    finds.onRegistered();
    clock.advance(500);
  }
  finds.stop();
  expect(query).toHaveBeenCalledTimes(1);
});

import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import type { Clock } from '../../../src/base/runtime/clock.ts';
import { notDelivered, rejected } from '../../../src/protocols/messaging/outcome.ts';
import { Outgoing } from '../../../src/protocols/messaging/outgoing.ts';
import { type QueuedMessage, SendQueues } from '../../../src/protocols/messaging/send-queues.ts';

it('a refusal by an earlier host does not make messages wait for the calls to a later one', async () => {
  const [self, first, ...later] = ['self', 'a', 'b', 'c'] as NodeId[];
  const sent = new Map<string, QueuedMessage>();
  const queues = new SendQueues({
    self: self!,
    clock: { now: () => 0, after: () => ({ cancel() {} }) } as unknown as Clock,
    timeoutFor: () => 1_000,
    checkOpen() {},
    deliver: (node, queued) => void sent.set(`${queued.outgoing.message} to ${node}`, queued),
  });
  queues.waker = {
    known: {
      mayWake: () => true,
      isRepeatable: () => false,
      timeoutOf: () => undefined,
      addressOf: () => ({ node: first!, claim: 1 }),
      forget() {},
      waitsForHome: () => expect.unreachable(),
    },
    find: async () => ({ node: later.shift()!, claim: 1 }),
    obstacle: () => expect.unreachable(),
  };
  const send = (text: string) => {
    const outgoing = new Outgoing(self!, 'chat/ada', text, 0, 1_000, undefined, undefined);
    queues.send({ outgoing, kind: 'call', resolve() {}, reject: () => expect.unreachable() });
  };
  send('one');
  sent.get('one to a')!.reject(rejected('chat/ada', 'agent-gone'));
  await setImmediate();
  send('slow');
  send('last');
  sent.get('last to b')!.reject(notDelivered('chat/ada', 'unreachable'));
  await setImmediate();
  expect([...sent.keys()]).toEqual(['one to a', 'one to b', 'slow to b', 'last to b', 'last to c']);
});

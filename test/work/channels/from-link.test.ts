/** What the validators do with the batches and the cursors of a peer. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Batch, ChannelState, Mark } from '../../../src/work/channels/commands.ts';
import { maxChannelsOfSite } from '../../../src/work/channels/from-link.ts';
import { beginning } from '../../../src/work/channels/history.ts';
import { runs } from '../../simulation/seeds.ts';
import { channel, Group } from './rig.ts';

function deliverFrom(group: Group, peer: string, origin: string, messages: readonly object[] = []): void {
  group.send({
    kind: 'channels.deliver',
    source: [peer, 'results', origin],
    to: '',
    after: beginning,
    end: beginning,
    envelopes: messages.map((message) => ({ receiver: 'x', message })),
    link: { peer, device: 'one', main: peer, unsettled: [] },
  });
}

it('takes a result only from the peer that was called, and only for the run that waits', () => {
  const hub = new Group();
  hub.post({ kind: 'call', id: 'call', sender: { run: 'caller', call: [7, 2] } }, { awaited: 'call' });
  const result = { kind: 'result', id: 'call', caller: 'other', call: [1, 0] };
  deliverFrom(hub, 'rival', 'origin', [result]);
  deliverFrom(hub, 'b', 'origin', [{ ...result, id: 'never sent' }]);
  expect(hub.received).toEqual([]);
  deliverFrom(hub, 'b', 'origin', [result]);
  expect(hub.received).toEqual([{ ...result, caller: 'caller', call: [7, 2] }]);
});

it('keeps a bounded number of cursors for a peer', () => {
  const hub = new Group();
  for (let origin = 0; origin < maxChannelsOfSite; origin++) deliverFrom(hub, 'b', String(origin));
  expect(() => deliverFrom(hub, 'b', 'further')).toThrow(expect.objectContaining({ code: 'LIMIT_EXCEEDED' }));
  expect(() => deliverFrom(hub, 'b', '0')).not.toThrow();
  expect(() => deliverFrom(hub, 'rival', 'further')).not.toThrow();
});

it('delivers each refused message once in the end, whatever is lost or repeated while the grant changes', () => {
  const step = fc.constantFrom('post', 'post', 'send', 'arrive', 'arrive', 'repeat', 'lose', 'grant', 'retry');
  const property = fc.property(fc.array(fc.tuple(step, fc.nat(99)), { minLength: 40, maxLength: 120 }), (steps) => {
    const [sender, receiver] = [new Group(), new Group()];
    const packets: (() => void)[] = [];
    let refusedRest = 0;
    let posted = 0;
    const deliver = (batch: Batch): Mark => {
      const { yes = [], no } = Object.groupBy(batch.envelopes, (one) =>
        Number(one.message) % 2 === refusedRest ? 'no' : 'yes',
      );
      const refused = no?.map(({ number = 0 }): [number, 'too-large'] => [number, 'too-large']);
      return receiver.deliver({ ...batch, envelopes: yes, end: { ...batch.end, refused } });
    };
    const send = (state: ChannelState, size: number): void => {
      for (const batch of state.backlog > 0 ? sender.batches(state, size) : []) {
        packets.push(() => {
          const cursor = deliver(batch);
          packets.push(() => sender.acknowledge(state.version, cursor));
        });
      }
    };
    sender.post(posted++);
    for (const [what, choice] of steps) {
      const at = choice % packets.length;
      if (what === 'post') sender.post(posted++);
      else if (what === 'send') send(sender.state as ChannelState, 1 + (choice % 5));
      else if (what === 'arrive') packets.splice(at, 1)[0]?.();
      else if (what === 'repeat') packets[at]?.();
      else if (what === 'lose') packets.splice(at, 1);
      else if (what === 'grant') refusedRest = choice % 3;
      else sender.send({ kind: 'channels.retry', channel });
    }
    sender.drainTo(receiver);
    expect(receiver.received.length + (sender.state?.refused?.count ?? 0)).toBe(posted);
    sender.send({ kind: 'channels.retry', channel });
    sender.drainTo(receiver);
    expect(receiver.received.toSorted((a, b) => a - b)).toEqual([...Array(posted).keys()]);
    expect(sender.losses).toEqual([]);
  });
  fc.assert(property, { numRuns: runs(60) });
});

it('withholds the messages for a closed action that were already in the channel, and sets later ones aside', () => {
  const sender = new Group();
  const sale = (item: number) => ({ method: 'count', item });
  for (const message of [sale(1), sale(2), { method: 'other' }]) sender.post(message);
  const refuseFirst = (): void => {
    const state = sender.state as ChannelState;
    const [{ end }] = sender.batches(state, 1) as [Batch];
    sender.acknowledge(state.version, { ...end, refused: [[end.number, 'not-granted']] });
  };
  refuseFirst();
  sender.post(sale(3));
  const waiting = () => sender.batches(sender.state as ChannelState).flatMap(({ envelopes }) => envelopes);
  expect(waiting().map(({ withheld }) => withheld)).toEqual(['not-granted', undefined]);
  refuseFirst();
  sender.send({ kind: 'channels.retry', channel });
  expect(waiting().map(({ message }) => message)).toEqual([{ method: 'other' }, ...[1, 2, 3].map(sale)]);
});

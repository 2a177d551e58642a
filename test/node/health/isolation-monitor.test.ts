import { expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { Emitter } from '../../../src/base/runtime/emitter.ts';
import { IsolationMonitor } from '../../../src/node/health/isolation-monitor.ts';
import { unreachable } from '../../../src/p2p/network-errors.ts';
import type {
  Accusation,
  Member,
  MemberState,
  Membership,
  MembershipEvents,
} from '../../../src/protocols/membership/membership.ts';
import { ManualClock } from '../../manual-clock.ts';

const self = createIdentity().id;
const other = createIdentity().id;

/** A node with so many bootstrap addresses at which nobody listens, or nobody answers. */
function set(addresses: number, isRefused = true) {
  const events = new Emitter<MembershipEvents>((error) => {
    throw error;
  });
  const clock = new ManualClock();
  const members = new Map([[self, { id: self, state: 'alive' } as Member]]);
  const membership = {
    self,
    on: (type, listener) => events.on(type, listener),
    members: () => [...members.values()],
    get: (id) => members.get(id),
    accusations: () => evidence.map((found) => ({ evidence: found }) as Accusation),
  } as Pick<Membership, 'self' | 'on' | 'members' | 'get' | 'accusations'> as Membership;
  const evidence: Accusation['evidence'][] = [];
  const lines: string[] = [];
  const bootstrap = Array.from({ length: addresses }, (_, n) => {
    const address = `/ip4/10.0.0.${n}/tcp/4700`;
    return {
      address,
      peer: undefined,
      isNeighbour: false,
      error: isRefused ? unreachable(address, 'nobody listens there') : undefined,
    };
  });
  const logger = { warn: (line: string) => void lines.push(line) };
  const isolation = new IsolationMonitor(membership, { meshName: 'lab', clock, logger, bootstrap: () => bootstrap });
  const become = (state: MemberState) => {
    const member = { id: other, state } as Member;
    members.set(other, member);
    events.emit('change', { member, previous: undefined });
  };
  return { clock, lines, become, isolation, evidence, bootstrap };
}

it('says once that nobody answers, and once that somebody does', () => {
  const { clock, lines, become } = set(5);
  clock.turn(60_000);
  clock.turn(60_000);
  expect(lines).toEqual([
    expect.stringMatching(/alone in mesh 'lab'.*10\.0\.0\.0\/tcp\/4700, .* and 2 more: nobody listens there\.$/),
  ]);
  become('alive');
  become('suspect');
  clock.turn(60_000);
  expect(lines.slice(1)).toEqual([expect.stringContaining('not alone any more')]);
});

it('says nothing when the processes of the others have ended', () => {
  const { clock, lines, become, evidence } = set(0);
  evidence.push('connection-reset');
  become('alive');
  become('unreachable');
  become('removed');
  clock.turn(60_000);
  expect(lines).toEqual([]);
});

it('gives an address that has not answered yet more time, then says so', () => {
  const { clock, lines } = set(1, false);
  for (let round = 0; round < 3; round++) clock.turn(2_000);
  expect(lines).toEqual([]);
  clock.turn(2_000);
  expect(lines).toEqual([expect.stringMatching(/alone in mesh 'lab'.*no answer yet/)]);
});

it('gives it that time also if nobody listens at another address', () => {
  const { clock, lines, become, bootstrap } = set(2);
  Object.assign(bootstrap[1] as object, { error: undefined });
  for (let round = 0; round < 3; round++) clock.turn(2_000);
  become('alive');
  clock.turn(60_000);
  expect(lines).toEqual([]);
});

it.each([
  ['says nothing of a neighbour that was stopping', true, 0],
  ['reports a neighbour that keeps failing', false, 1],
])('%s', (_, hasEnded, warnings) => {
  const { clock, lines, bootstrap } = set(1);
  Object.assign(bootstrap[0] as object, { isNeighbour: true });
  for (let round = 0; round < 3; round++) clock.turn(2_000);
  if (hasEnded) bootstrap.pop();
  clock.turn(2_000);
  expect(lines).toHaveLength(warnings);
});

it('says nothing when nodes that start together find each other', () => {
  const { clock, lines, become } = set(4);
  clock.turn(1_000);
  become('alive');
  clock.turn(60_000);
  expect(lines).toEqual([]);
});

it('says nothing of a first node, nor when all others said goodbye', () => {
  const { clock, lines, become } = set(0);
  clock.turn(60_000);
  become('alive');
  become('left');
  clock.turn(60_000);
  expect(lines).toEqual([]);
});

it('says that all others are lost', () => {
  const { clock, lines, become, isolation } = set(0);
  become('alive');
  become('unreachable');
  become('removed');
  clock.turn(60_000);
  expect(lines).toEqual([expect.stringMatching(/alone in mesh 'lab'/)]);
  become('left');
  isolation.stop();
  expect(clock.pending).toBe(0);
});

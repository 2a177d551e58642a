import { describe, expect, it } from 'vitest';
import { Handshake, type HandshakePort } from '../../../src/p2p/handshake/handshake.ts';
import type { Hello, HelloFrame, Sibling } from '../../../src/p2p/handshake/hello.ts';

const hello: Hello = { wireMin: 1, wireMax: 1, mesh: 'm', version: '1', instance: new Uint8Array(16), epoch: 1 };
const sibling: Sibling = { instance: new Uint8Array(16).fill(1), admitted: true, preferred: 'this' };

function side(mine: Hello, overrides: Partial<HandshakePort> = {}) {
  const log: string[] = [];
  const sent: HelloFrame[] = [];
  const handshake = new Handshake(mine, {
    send: (frame) => sent.push(frame),
    denial: () => undefined,
    sibling: () => undefined,
    probeSibling: async () => false,
    dropSibling: () => log.push('sibling dropped'),
    onAdmitted: () => log.push('admitted'),
    onRefused: (code, _detail, by) => log.push(`${code} by ${by}`),
    onBye: () => log.push('bye'),
    onPong: () => log.push('pong'),
    onViolation: (reason) => log.push(`violation: ${reason}`),
    ...overrides,
  });
  return { handshake, log, sent };
}

type Side = ReturnType<typeof side>;

/** Delivers frames both ways until there are none, letting promises settle in between. */
async function converse(a: Side, b: Side): Promise<void> {
  a.handshake.start();
  b.handshake.start();
  for (let round = 0; round < 10; round++) {
    for (const frame of a.sent.splice(0)) b.handshake.receive(frame);
    for (const frame of b.sent.splice(0)) a.handshake.receive(frame);
    await Promise.resolve();
  }
}

describe('Handshake', () => {
  it('admits both sides of a fitting pair, once', async () => {
    const [a, b] = [side(hello), side(hello)];
    await converse(a, b);
    expect([a.log, b.log]).toEqual([['admitted'], ['admitted']]);
  });

  it('tells both sides of a refusal', async () => {
    const [a, b] = [side(hello, { denial: () => 'banned' }), side(hello)];
    await converse(a, b);
    expect(a.log).toEqual(['NOT_ALLOWED by us']);
    expect(b.log).toEqual(['NOT_ALLOWED by them']);
    expect([a.handshake.admitted, b.handshake.admitted]).toEqual([false, false]);
  });

  it.each([false, true])('admits after a probe, unless the connection is lost (%s)', async (isLost) => {
    const due = Promise.withResolvers<boolean>();
    const [a, b] = [side(hello, { sibling: () => sibling, probeSibling: () => due.promise }), side(hello)];
    await converse(a, b);
    if (isLost) a.handshake.onLost();
    due.resolve(false);
    await converse(a, b);
    expect(a.log).toEqual(isLost ? [] : ['sibling dropped', 'admitted']);
  });

  it('says nothing to a denied peer that has dialled, until it has spoken', () => {
    const a = side(hello, { denial: () => 'banned', isInbound: true });
    a.handshake.start();
    expect(a.sent).toEqual([]);
    a.handshake.receive({ type: 'hello', hello });
    expect(a.sent).toEqual([{ type: 'refuse', code: 'NOT_ALLOWED', detail: 'banned' }]);
  });

  it('refuses a newcomer whose sibling answers, and lets it in when the sibling is silent', async () => {
    const taken = [side(hello, { sibling: () => sibling, probeSibling: async () => true }), side(hello)] as const;
    await converse(...taken);
    expect(taken[0].log).toEqual(['IDENTITY_IN_USE by us']);
    expect(taken[1].log).toEqual(['IDENTITY_IN_USE by them']);
    const free = [side(hello, { sibling: () => sibling }), side(hello)] as const;
    await converse(...free);
    expect(free[0].log).toEqual(['sibling dropped', 'admitted']);
    expect(free[1].log).toEqual(['admitted']);
  });

  it('answers a ping only when admitted, and passes on bye and pong', async () => {
    const [a, b] = [side(hello), side(hello)];
    a.handshake.receive({ type: 'ping' });
    expect(a.sent).toEqual([]);
    await converse(a, b);
    a.handshake.receive({ type: 'ping' });
    expect(a.sent).toEqual([{ type: 'pong' }]);
    a.handshake.receive({ type: 'pong' });
    a.handshake.receive({ type: 'bye' });
    expect(a.log).toEqual(['admitted', 'pong', 'bye']);
  });

  it('takes a refusal after both accepted for the end: the peer has chosen another connection', async () => {
    const [a, b] = [side(hello), side(hello)];
    await converse(a, b);
    a.handshake.receive({ type: 'refuse', code: 'DUPLICATE', detail: '' });
    expect(a.log).toEqual(['admitted', 'bye']);
  });

  it('is not admitted by an accept without a hello', () => {
    const a = side(hello);
    a.handshake.receive({ type: 'accept' });
    expect(a.log).toEqual([]);
    a.handshake.receive({ type: 'hello', hello });
    expect(a.log).toEqual(['admitted']);
  });

  it('reports garbage and a second hello', () => {
    const a = side(hello);
    a.handshake.receive({ type: 'hello', hello });
    a.handshake.receive({ type: 'hello', hello });
    a.handshake.receive(undefined);
    expect(a.log).toEqual(['violation: a second hello', 'violation: garbage instead of a hello']);
  });

  it('says nothing more after a refusal', async () => {
    const a = side(hello, { denial: () => 'no' });
    a.handshake.receive({ type: 'hello', hello });
    a.handshake.receive({ type: 'accept' });
    a.handshake.receive({ type: 'ping' });
    a.handshake.receive(undefined);
    expect(a.log).toEqual(['NOT_ALLOWED by us']);
  });
});

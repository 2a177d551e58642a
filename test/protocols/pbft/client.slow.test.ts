import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { stepClient } from '../../../src/protocols/pbft/client.ts';
import type { ClientEffect, ClientInput, CommandOutcome } from '../../../src/protocols/pbft/client-contract.ts';
import { type ClientNumbers, drawNumbers } from '../../../src/protocols/pbft/client-numbers.ts';
import { createClient } from '../../../src/protocols/pbft/client-state.ts';
import { encodeOutcome, type Outcome } from '../../../src/protocols/pbft/encoding.ts';
import type { Message, Request } from '../../../src/protocols/pbft/messages.ts';
import { keepSessionMs } from '../../../src/protocols/pbft/sessions.ts';
import { nodeNumber } from '../../simulation/pbft/keys.ts';
import { readLedgerResult } from '../../simulation/pbft/ledger.ts';
import { clientNode, Table } from './table.ts';

class Desk {
  readonly table = new Table({ n: 4, f: 1, spares: 1 });
  client = createClient({
    self: clientNode,
    sign: this.table.keys.signer(clientNode),
    context: {
      ...(this.table.states[0]?.context as never as ReturnType<typeof createClient>['context']),
    },
    group: this.table.states[0]?.group as never,
    numbers: { incarnation: 1, stride: 1, firstRequest: 1, firstRead: 1 },
    options: { retryMs: 100, deadlineMs: 1_000, readTimeoutMs: 50, maxOutstanding: 2 },
  });
  readonly settled = new Map<number, CommandOutcome>();
  now = 0;
  wallNow = 0;

  feed(input: ClientInput): string[] {
    const told: string[] = [];
    for (const effect of stepClient(this.client, input, { monotonicMs: this.now, wallMs: this.wallNow })) {
      if (effect.type === 'settled') this.settled.set(effect.id, effect.outcome);
      if (effect.type === 'send')
        told.push(`${effect.message.type} → ${effect.to.map((id) => this.table.name(id)).join(' ')}`);
      if (effect.type === 'send') this.sent.push(effect);
    }
    return told;
  }

  readonly sent: (ClientEffect & { type: 'send' })[] = [];

  submit(id: number, text: string): string[] {
    return this.feed({ type: 'submit', id, command: Buffer.from(text) });
  }

  restart(numbers: ClientNumbers): void {
    this.client = createClient({ ...this.client, numbers });
  }

  wait(ms: number): string[] {
    this.now += ms;
    return this.feed({ type: 'wake' });
  }

  hear(from: number, message: Message): string[] {
    const accepted = this.table.accept(0, nodeNumber(from), message);
    return typeof accepted === 'string' ? [`refused: ${accepted}`] : this.feed({ type: 'message', accepted });
  }

  reply(from: number, session: number, number: number, outcome: Outcome, view = 0): string[] {
    const rest = { epoch: 0, view, result: encodeOutcome(outcome) };
    return this.hear(from, { type: 'reply', client: clientNode, session, number, ...rest });
  }

  /** Exchanges everything with the replicas until nobody has anything to say. */
  exchange(deaf: readonly number[] = []): void {
    while (this.sent.length > 0 || this.table.letters.length > 0 || this.table.toClients.length > 0) {
      for (const { to, message } of this.sent.splice(0)) {
        for (const id of to)
          if (!deaf.includes(this.table.indexOf(id))) this.table.hand(this.table.indexOf(id), clientNode, message);
      }
      this.table.settle(({ from, to }) => deaf.includes(from) || deaf.includes(to));
      for (const { from, message } of this.table.toClients.splice(0))
        if (!deaf.includes(from)) this.hear(from, message);
    }
  }
}

const done = (value: number): Outcome => ({ kind: 'done', results: [{ ok: true, value: Uint8Array.of(value) }] });

/** A client whose commands have taken 300 ms each. */
function slowDesk() {
  const desk = new Desk();
  for (let id = 1; id <= 20; id++) {
    desk.submit(id, 'x');
    desk.now += 300;
    desk.exchange();
  }
  desk.now += 1;
  return desk;
}

describe('a client', () => {
  it('keeps a session that it uses, and loses no command to one that has expired while it was suspended', () => {
    const desk = new Desk();
    const sessions = [0.4, 0.4, 0.4, 1].map((share, id) => {
      desk.wallNow += share * keepSessionMs;
      if (share === 1) for (const state of desk.table.states) state.replicated.sessions.sessions.clear();
      desk.submit(id, 'x');
      desk.exchange();
      expect(desk.settled.get(id)?.kind).toBe('result');
      return desk.client.session;
    });
    expect(new Set(sessions).size).toBe(2);
  });

  it('opens a session with its first command and bundles what comes meanwhile', () => {
    const desk = new Desk();
    expect(desk.submit(1, 'a')).toEqual(['request → r0 r1 r2 r3']);
    expect(desk.submit(2, 'b')).toEqual([]);
    expect(desk.submit(3, 'c')).toEqual([]);
    desk.exchange();
    const results = [1, 2, 3].map((id) => desk.settled.get(id));
    const positions = results.map((outcome) => {
      return outcome?.kind === 'result' && outcome.result.ok ? readLedgerResult(outcome.result.value).position : 0;
    });
    expect(positions).toEqual([1, 2, 3]);
    // One request for the open, one for the bundle.
    expect(desk.table.executed().slice(0, 4)).toEqual([2, 2, 2, 2]);
  });

  it('keeps large commands back on a slow link, and sends an urgent one past them', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    const large = Array.from({ length: 20 }, (_, at): ClientInput => {
      return { type: 'submit', id: 10 + at, command: Buffer.alloc(30_000, 'x') };
    });
    desk.feed({ type: 'together', inputs: large });
    const sentBytes = (): number => desk.sent.reduce((sum, { message }) => sum + (message as Request).bytes.length, 0);
    expect(sentBytes()).toBeLessThan(100_000);
    // They need this long to leave, so a copy would only be in the way.
    expect([desk.submit(2, 'later'), desk.wait(700)]).toEqual([[], []]);
    const renewal = Buffer.from('renewal');
    expect(desk.feed({ type: 'submit', id: 3, command: renewal, isUrgent: true })).toHaveLength(1);
    expect(desk.sent.at(-1)?.message).toMatchObject({ operation: { commands: [renewal] } });
    desk.exchange();
    const order = [...desk.settled].flatMap(([id, { kind }]) => (kind === 'result' ? [id] : []));
    expect(order).toHaveLength(23);
    expect([order.indexOf(3) < 5, order.at(-1)]).toEqual([true, 2]);
  });

  it('repeats the request for a session only while a command waits for it', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.wait(1_000);
    expect(desk.settled.get(1)).toMatchObject({ kind: 'unsent' });
    expect(stepClient(desk.client, { type: 'wake' }, { monotonicMs: 5_000, wallMs: 0 })).toEqual([]);
    desk.now = 5_000;
    desk.sent.length = 0;
    desk.submit(2, 'b');
    desk.exchange();
    expect(desk.settled.get(2)).toMatchObject({ kind: 'result' });
  });

  it('believes f + 1 validators that agree, no fewer, and each once', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    for (const from of [0, 0, 3, 4]) desk.reply(from, 0, 1, { kind: 'opened', session: from === 3 ? 666 : 9 });
    expect(desk.client.session).toBeUndefined();
    desk.reply(1, 0, 1, { kind: 'opened', session: 9 });
    expect(desk.client.session).toBe(9);
    desk.reply(0, 9, 1, done(1));
    desk.reply(3, 9, 1, done(2));
    desk.reply(0, 9, 1, done(1));
    expect(desk.settled.size).toBe(0);
    desk.reply(2, 9, 1, done(1));
    expect(desk.settled.get(1)).toEqual({ kind: 'result', result: { ok: true, value: Uint8Array.of(1) } });
  });

  it('turns to everybody when the primary does not answer, ever more patiently', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    expect(desk.submit(2, 'b')).toEqual(['request → r0']);
    expect(desk.wait(99)).toEqual([]);
    // And asks whether others rule by now.
    expect(desk.wait(1)).toEqual(['request → r0 r1 r2 r3', 'status → r0 r1 r2 r3']);
    expect(desk.wait(199)).toEqual([]);
    expect(desk.wait(1)).toEqual(['request → r0 r1 r2 r3', 'status → r0 r1 r2 r3']);
  });

  it('says which validators were silent when a command’s deadline passes, and never reuses its number', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    desk.wait(10);
    desk.submit(2, 'b');
    desk.wait(500);
    desk.reply(2, 1, 2, done(1));
    desk.wait(500);
    expect(desk.settled.get(2)).toEqual({ kind: 'unknown', silent: [0, 1, 3].map(nodeNumber) });
    desk.sent.length = 0;
    desk.submit(3, 'c');
    const request = desk.sent[0]?.message as Request;
    expect([request.number, request.acknowledged]).toEqual([3, 2]);
  });

  it('ends each command at its own deadline, whatever travels with it', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    const command = Buffer.from('x');
    const inputs = [200, 5_000, 1_000].map((timeoutMs, index) => {
      return { type: 'submit', id: 2 + index, command, timeoutMs } as const;
    });
    desk.feed({ type: 'together', inputs });
    expect(desk.client.outstanding.size).toBe(1);
    desk.wait(200);
    expect([...desk.settled.keys()]).toEqual([1, 2]);
    desk.wait(800);
    expect([...desk.settled.keys()]).toEqual([1, 2, 4]);
    for (const from of [1, 2]) {
      const results = inputs.map((_, index) => ({ ok: true, value: Uint8Array.of(index) }) as const);
      desk.reply(from, 1, 2, { kind: 'done', results });
    }
    expect(desk.settled.get(2)?.kind).toBe('unknown');
    expect(desk.settled.get(3)).toEqual({ kind: 'result', result: { ok: true, value: Uint8Array.of(1) } });
    expect(desk.client.outstanding.size).toBe(0);
  });

  it('sends nothing while no quorum can be reached, so that what ends meanwhile certainly has not run', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    desk.wait(10);
    for (const lost of [2, 3]) desk.feed({ type: 'link', peer: nodeNumber(lost), isOpen: false });
    // The question opens channels where that is possible again.
    expect(desk.submit(2, 'b')).toEqual(['status → r0 r1 r2 r3']);
    expect(desk.wait(100)).toEqual(['status → r0 r1 r2 r3']);
    desk.wait(400);
    const status = { epoch: 0, view: 0, active: true, suspects: false, stable: 0, executed: 1 };
    desk.hear(1, { type: 'status', ...status, viewChanges: [], slots: [] });
    desk.wait(500);
    expect(desk.settled.get(2)).toEqual({ kind: 'unsent', silent: [0, 2, 3].map(nodeNumber) });
    expect(desk.submit(3, 'c')).toEqual(['status → r0 r1 r2 r3']);
    expect(desk.feed({ type: 'link', peer: nodeNumber(3), isOpen: true })).toEqual(['request → r0 r3']);
  });

  it('shows a backup now and then what it asks of the primary, and everybody when the last request had to be repeated', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    const sent = Array.from({ length: 6 }, (_, index) => {
      desk.wait(60);
      const told = desk.submit(2 + index, 'x');
      desk.exchange();
      return told[0];
    });
    expect(sent).toEqual(['r0', 'r0 r1', 'r0', 'r0 r3', 'r0', 'r0 r2'].map((to) => `request → ${to}`));
    desk.submit(9, 'slow');
    desk.sent.length = 0;
    desk.wait(100);
    desk.exchange();
    expect(desk.submit(10, 'x')).toEqual(['request → r0 r1 r2 r3']);
    desk.exchange();
    expect(desk.submit(11, 'x')[0]).toBe('request → r0 r2');
    // Nobody needs a long one twice.
    desk.exchange();
    desk.wait(100);
    expect(desk.submit(12, 'x'.repeat(5_000))).toEqual(['request → r0']);
  });

  it('is more patient where everything takes longer', () => {
    const desk = slowDesk();
    desk.feed({ type: 'submit', id: 99, command: Buffer.from('x'), timeoutMs: 5_000 });
    expect(desk.wait(500)).toEqual([]);
    expect(desk.wait(100)[0]).toBe('request → r0 r1 r2 r3');
  });

  it.each([
    ['command', { type: 'submit', command: Buffer.from('x') }],
    ['read', { type: 'read', query: Buffer.from('x'), ordered: Buffer.from('x') }],
  ] as const)(
    'asks all validators before a %s runs out of time, so that it blames only the silent ones',
    (_, input) => {
      const desk = slowDesk();
      desk.feed({ ...input, id: 99, timeoutMs: 500 });
      // Neither is answered at first, as when an earlier command waits for the same two validators.
      desk.sent.length = 0;
      for (let ms = 0; ms < 500; ms += 50) {
        desk.wait(50);
        desk.table.now += 50;
        desk.exchange([2, 3]);
      }
      expect(desk.settled.get(99)).toMatchObject({ silent: [nodeNumber(2), nodeNumber(3)] });
    },
  );

  it('sends again what was postponed, before what came later', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    for (const id of [2, 3, 4, 5]) desk.submit(id, `${id}`);
    const session = desk.client.session as number;
    const put = { ok: false, reason: 'postponed' } as const;
    const [two] = [...desk.client.outstanding.keys()] as [number];
    for (const from of [0, 1]) desk.reply(from, session, two, { kind: 'done', results: [put] });
    expect(desk.settled.has(2)).toBe(false);
    desk.exchange();
    for (const id of [2, 3, 4, 5]) expect(desk.settled.get(id)).toMatchObject({ kind: 'result', result: { ok: true } });
  });

  it('has at most so many requests outstanding; the rest wait and travel together', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    for (let id = 2; id <= 9; id++) desk.submit(id, `x${id}`);
    expect(desk.client.outstanding.size).toBe(2);
    expect(desk.client.queue).toHaveLength(6);
    desk.exchange();
    expect(desk.settled.size).toBe(9);
  });

  it('stays within its session’s window while an old request is unanswered', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    const oldest = desk.client.nextNumber;
    for (let id = 2; id <= 20; id++) {
      desk.submit(id, `x${id}`);
      const newest = desk.client.nextNumber - 1;
      if (newest > oldest) for (const from of [1, 2]) desk.reply(from, 1, newest, done(id));
    }
    // Eight numbers from the oldest on, and no further, however many of them are settled.
    expect(desk.client.nextNumber).toBe(oldest + 8);
    expect([...desk.client.outstanding.keys()]).toEqual([oldest]);
  });

  it('opens again when the validators forgot it, and calls what was under way unknown', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    desk.submit(2, 'b');
    for (const from of [0, 1]) desk.reply(from, 1, 2, { kind: 'no-session' });
    expect(desk.settled.get(2)).toEqual({ kind: 'forgotten' });
    desk.sent.length = 0;
    expect(desk.submit(3, 'c')).toEqual(['request → r0 r1 r2 r3']);
    expect(desk.sent[0]?.message).toMatchObject({ operation: { kind: 'open' } });
    desk.exchange();
    expect(desk.settled.get(3)?.kind).toBe('result');
  });

  it('reads by a quorum that agrees, and orders the read when none does', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.exchange();
    const read = (id: number): string[] =>
      desk.feed({ type: 'read', id, query: new Uint8Array(), ordered: Buffer.from('length') });
    expect(read(2)).toEqual(['read → r0 r1 r2 r3']);
    desk.exchange([3]);
    expect(desk.settled.get(2)).toEqual({ kind: 'result', result: { ok: true, value: Uint8Array.of(1) } });
    read(3);
    desk.sent.length = 0;
    for (const [from, value] of [
      [0, 7],
      [1, 7],
      [2, 8],
      [3, 9],
    ] as const) {
      desk.hear(from, { type: 'readReply', number: 2, epoch: 0, result: Uint8Array.of(value) });
    }
    expect(desk.settled.has(3)).toBe(false);
    expect(desk.wait(50)).toEqual(['request → r0']);
    desk.exchange();
    expect(desk.settled.get(3)).toEqual({ kind: 'result', result: { ok: true, value: Uint8Array.of(1) } });
  });

  it('follows the view of f + 1 validators, not of one', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.reply(3, 0, 1, { kind: 'opened', session: 1 }, 7);
    desk.reply(0, 0, 1, { kind: 'opened', session: 1 }, 1);
    desk.reply(1, 0, 1, { kind: 'opened', session: 1 }, 1);
    expect(desk.submit(2, 'b')).toEqual(['request → r1']);
  });
});

describe('a read', () => {
  const query = new Uint8Array(0);
  const answer = (epoch: number, number = 1): Message => ({
    type: 'readReply',
    number,
    epoch,
    result: Uint8Array.of(66),
  });

  function replaceFirst(desk: Desk): string[] {
    const group = { epoch: 1, since: 256, f: 1, validators: [1, 2, 3, 4].map((n) => nodeNumber(n)) };
    const message = { type: 'catchUp', epochs: [], checkpoint: { epoch: 0, head: { group } } };
    const checkedWith = desk.client.context.succession;
    return desk.feed({ type: 'message', accepted: { from: nodeNumber(1), message, checkedWith } as never });
  }

  it('starts over with new validators, and counts no answer of an earlier epoch', () => {
    const desk = new Desk();
    desk.feed({ type: 'read', id: 1, query, ordered: query });
    desk.hear(0, answer(0));
    desk.hear(1, answer(0));
    expect(replaceFirst(desk)).toEqual(['read → r1 r2 r3 r4']);
    desk.hear(4, answer(0));
    desk.hear(2, answer(1));
    desk.hear(3, answer(1));
    expect(desk.settled.get(1)).toBeUndefined();
    desk.hear(1, answer(1));
    expect(desk.settled.get(1)).toMatchObject({ kind: 'result' });
  });

  it('counts no answer of a later epoch, and asks for its validators', () => {
    const desk = new Desk();
    desk.feed({ type: 'read', id: 1, query, ordered: query });
    expect([0, 1, 2, 3].flatMap((from) => desk.hear(from, answer(1)))).toEqual(['status → r0']);
    expect(desk.settled.get(1)).toBeUndefined();
  });

  it('is repeated until its deadline if it cannot be ordered', () => {
    const desk = new Desk();
    desk.feed({ type: 'read', id: 1, query });
    const repeats = Array.from({ length: 10 }, () => desk.wait(100).length);
    expect(repeats).toEqual([1, 1, 0, 1, 0, 0, 0, 1, 0, 0]);
    expect(desk.settled.get(1)).toMatchObject({ kind: 'unsent' });
  });

  it('does not take the answer that was meant for an earlier process of its node', () => {
    const desk = new Desk();
    const later = createClient({ ...desk.client, numbers: drawNumbers(1, seededRng(1)) });
    const now = { monotonicMs: 0, wallMs: 0 };
    stepClient(later, { type: 'read', id: 1, query }, now);
    desk.feed({ type: 'read', id: 1, query });
    for (const from of [0, 1, 2, 3]) {
      const accepted = desk.table.accept(0, nodeNumber(from), answer(0));
      stepClient(later, { type: 'message', accepted: accepted as never }, now);
      desk.hear(from, answer(0));
    }
    expect([desk.client.reads.size, later.reads.size]).toEqual([0, 1]);
  });
});

describe('a later process of the same node', () => {
  const bootMs = 1_800_000_000_000;

  /** Returns the position of a new command in the ledger, or how the command has failed. */
  function write(desk: Desk): number | string | undefined {
    const id = desk.settled.size + 1;
    desk.submit(id, `sale ${id}`);
    desk.exchange();
    // A request that is refused without ordering needs its retry, to reach f + 1 validators.
    desk.wait(100);
    desk.exchange();
    const outcome = desk.settled.get(id);
    if (outcome?.kind !== 'result' || !outcome.result.ok) return outcome?.kind;
    return readLedgerResult(outcome.result.value).position;
  }

  /** Its reports of the incarnation that is taken are lost. */
  class LossyDesk extends Desk {
    override hear(from: number, message: Message): string[] {
      const isUnasked = message.type === 'reply' && message.session === 0 && message.number > this.client.incarnation;
      return isUnasked ? [] : super.hear(from, message);
    }
  }

  it.each([
    { reports: 'arrive', makeDesk: () => new Desk(), maxRefusals: 1 },
    { reports: 'are lost', makeDesk: () => new LossyDesk(), maxRefusals: 60 },
  ])('gets its own results in 60 boots at about one time, if reports $reports', ({ makeDesk, maxRefusals }) => {
    const desk = makeDesk();
    const rng = seededRng(1);
    for (let boot = 1; boot <= 60; boot++) {
      desk.restart(drawNumbers(bootMs - rng.below(4), rng));
      expect(write(desk)).toBe(boot);
      expect(desk.client.refusals).toBeLessThanOrEqual(maxRefusals);
    }
    expect(desk.client.incarnation).toBeLessThan(2 * bootMs);
  });

  it.each([
    { firstRequest: 900, results: [2, 3] },
    { firstRequest: 100, results: ['forgotten', 2] },
  ])('gets no old reply even with the same incarnation: request $firstRequest', ({ firstRequest, results }) => {
    const desk = new Desk();
    desk.restart({ ...desk.client.numbers, firstRequest: 500 });
    write(desk);
    desk.restart({ ...desk.client.numbers, firstRequest });
    expect([write(desk), write(desk)]).toEqual(results);
  });

  it('lets no single validator use up its incarnations', () => {
    const desk = new Desk();
    desk.submit(1, 'a');
    desk.reply(0, 0, Number.MAX_SAFE_INTEGER, { kind: 'no-session' });
    desk.reply(1, 0, 40, { kind: 'no-session' });
    for (const from of [0, 1]) desk.reply(from, 0, 1, { kind: 'no-session' });
    expect(desk.sent.at(-1)?.message).toMatchObject({ operation: { kind: 'open' }, number: 41 });
  });
});

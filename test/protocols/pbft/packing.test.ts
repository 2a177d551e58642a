import { describe, expect, it } from 'vitest';
import { nodeNumber } from '../../simulation/pbft/keys.ts';
import { clientNode, Table } from './table.ts';

type Lost = Parameters<Table['settle']>[0];

/** A group that has just decided enough batches in a row to hold messages back. */
class Stream extends Table {
  number = 0;
  /** `sender→recipient` once for each step that sends to that recipient, which is one write to a socket. */
  packets: string[] = [];
  writes = 0;

  constructor(n: number, f: number) {
    super({ n, f, parameters: { checkpointInterval: 256, window: 512 }, options: { promptBatches: 4 } });
    this.open();
    for (let count = 0; count < 5; count++) this.next();
  }

  override feed(at: number, input: Parameters<Table['feed']>[1]): string[] {
    const lines = super.feed(at, input);
    const recipients = new Set(lines.flatMap((line) => line.split(' → ')[1]?.split(' ') ?? []));
    this.packets?.push(...[...recipients].map((to) => `r${at}→${to}`));
    if (lines.some((line) => line.startsWith('persist'))) this.writes++;
    return lines;
  }

  next(lost?: Lost): this {
    this.packets = [];
    this.writes = 0;
    this.order(++this.number, `c${this.number}`, lost);
    return this;
  }

  wait(ms: number, lost?: Lost): void {
    this.now += ms;
    for (const at of this.states.keys()) this.feed(at, { type: 'wake' });
    this.settle(lost);
  }

  repliers(number = this.number): number[] {
    const replies = this.toClients.filter(
      ({ message: m }) => m.type === 'reply' && m.session > 0 && m.number === number,
    );
    return replies.map(({ from }) => from).sort();
  }
}

describe('a stream of batches', () => {
  it('takes three packets after the request, and two writes, with three validators', () => {
    const stream = new Stream(3, 0).next();
    expect(stream.packets).toEqual(['r0→r1', 'r1→r0', 'r0→client']);
    expect(stream.writes).toBe(2);
  });

  it('takes twelve packets after the request, and six writes, with four validators', () => {
    const stream = new Stream(4, 1).next();
    expect(stream.packets).toHaveLength(12);
    expect(stream.packets.join()).not.toContain('r3');
    expect(stream.repliers()).toEqual([0, 1]);
    expect(stream.writes).toBe(6);
  });

  it('tells a backup of a decision with the next proposal', () => {
    const stream = new Stream(3, 0).next();
    const lines = stream.hand(0, clientNode, stream.request(++stream.number, 'next'));
    expect(lines).toEqual(['commit 0/7 → r1', 'prePrepare 0/8 → r1', 'persist proposal 0/8']);
  });

  it('holds nothing back in a group of one', () => {
    const stream = new Stream(1, 0).next();
    expect(stream.packets).toEqual(['r0→client']);
    expect(stream.states[0]!.packing.held.size).toBe(0);
  });

  describe.each([
    [3, 0],
    [5, 0],
    [4, 1],
    [7, 2],
  ])('with n = %i and f = %i', (n, f) => {
    const all = Array.from({ length: n }, (_, at) => at);
    const everywhere = (seq: number) => all.map(() => seq);

    it('reaches every validator, and every reply its client, when the alarm rings', () => {
      const stream = new Stream(n, f).next();
      expect(stream.repliers()).toHaveLength(f + 1);
      expect(stream.executed().at(-1)).toBeLessThan(7);
      expect(stream.states[0]!.wakeAt).toBe(stream.now + 20);
      stream.wait(20);
      expect(stream.executed()).toEqual(everywhere(7));
      stream.wait(20);
      expect(stream.repliers()).toEqual(all);
    });

    it('does not keep the spares waiting while it goes on', () => {
      const stream = new Stream(n, f);
      for (let count = 0; count < 15; count++) {
        stream.now += 5;
        const executed = stream.next().executed();
        expect(executed[0]! - executed.at(-1)!).toBeLessThanOrEqual(10);
      }
    });

    it('answers a read without waiting for the alarm, and holds nothing back after it', () => {
      const stream = new Stream(n, f).next();
      for (const at of all) stream.hand(at, clientNode, { type: 'read', number: 1, query: new Uint8Array() });
      stream.settle();
      const answers = stream.toClients.filter(({ message: m }) => m.type === 'readReply' && m.result[0] === 6);
      expect(answers.length).toBeGreaterThanOrEqual(Math.floor((n + f) / 2) + 1);
      expect(stream.next().repliers()).toEqual(all);
    });

    it('waits once for a validator that fails, and then uses the spares', () => {
      const stream = new Stream(n, f);
      const lost: Lost = ({ from, to }) => from === 1 || to === 1;
      expect(stream.next(lost).repliers()).toEqual([]);
      stream.wait(20, lost);
      expect(stream.repliers().length).toBeGreaterThan(f);
      for (let count = 0; count < 8; count++) expect(stream.next(lost).repliers().length).toBeGreaterThan(f);
    });

    it('holds nothing back after a pause', () => {
      const stream = new Stream(n, f);
      stream.wait(20);
      stream.wait(40);
      expect(stream.next().repliers()).toEqual(all);
    });

    it("holds nothing back for a backup's own client", () => {
      const stream = new Stream(n, f);
      const client = nodeNumber(n - 1);
      stream.hand(0, client, stream.request(1, { kind: 'open' }, { client }));
      stream.settle();
      expect(stream.executed()).toEqual(everywhere(7));
    });
  });

  it('leaves out the replies that the client has acknowledged meanwhile', () => {
    const stream = new Stream(3, 0);
    while (stream.number < 12) stream.next();
    stream.wait(20);
    stream.wait(20);
    // Request 12 acknowledges number 7. The first backup has executed only request 11 when its alarm rings.
    expect([6, 7, 8].map((number) => stream.repliers(number))).toEqual([[0], [0, 1], [0, 1, 2]]);
  });

  it('answers a client that does not hear the primary, and at once if it asks again', () => {
    const stream = new Stream(3, 0).next().next();
    expect(stream.hand(1, clientNode, stream.request(6, 'c6'))).toContain('reply → client');
    stream.wait(20);
    expect(stream.repliers()).toContain(1);
  });

  it('shows a forwarded request to the spare at once', () => {
    const stream = new Stream(3, 0);
    stream.hand(2, clientNode, stream.request(++stream.number, 'through a backup'));
    stream.settle();
    expect(stream.executed()[2]).toBe(7);
  });

  it('gives the primary no more time because votes were held back', () => {
    const stream = new Stream(4, 1);
    for (let count = 0; count < 30; count++) {
      stream.now += 15;
      stream.next();
    }
    expect(stream.states.slice(1, 3).map(({ pace }) => pace.ofAll.roundMs <= 1)).toEqual([true, true]);
  });

  it('tries the spares now and then', () => {
    const stream = new Stream(3, 0);
    const tried = [];
    while (stream.number < 130) if (stream.next().packets.includes('r0→r2')) tried.push(stream.executed()[0]);
    expect(tried).toEqual([128]);
  });

  it('holds back a bounded number of bytes', () => {
    const stream = new Stream(3, 0);
    for (let count = 0; count < 3; count++) stream.order(++stream.number, 'x'.repeat(100_000));
    expect(stream.executed()[2]).toBeGreaterThanOrEqual(8);
  });
});

import { describe, expect, it } from 'vitest';
import { defaultParameters } from '../../../src/protocols/pbft/group.ts';
import type { Request } from '../../../src/protocols/pbft/messages.ts';
import {
  admit,
  createPending,
  longestWait,
  passOn,
  passOnNow,
  removeExecuted,
  resetForNewView,
  takeRequests,
  waitingSince,
} from '../../../src/protocols/pbft/pending.ts';
import {
  type ClientTable,
  createClientTable,
  executeOnce,
  requestStatus,
} from '../../../src/protocols/pbft/sessions.ts';
import { nodeNumber } from '../../simulation/pbft/keys.ts';

const limits = { ...defaultParameters, maxBatchRequests: 6, sessionWindow: 4 };
const room = { maxPending: 20, maxPendingBytes: 10_000 };

function tableWithSessions(...clients: number[]): ClientTable {
  const table = createClientTable();
  clients.forEach((client, index) => {
    const session = { id: index + 1, incarnation: 5, acknowledged: 0, replies: new Map(), replyBytes: 0, used: 0 };
    table.sessions.set(nodeNumber(client), session);
  });
  return table;
}

function request(client: number, session: number, number: number, length = 10): Request {
  const operation = session === 0 ? ({ kind: 'open' } as const) : ({ kind: 'commands', commands: [] } as const);
  const rest = { acknowledged: 0, operation, signature: new Uint8Array(), bytes: new Uint8Array(length) };
  return { type: 'request', client: nodeNumber(client), session, number, ...rest };
}

describe('pending requests', () => {
  const sessions = tableWithSessions(1, 2, 3);
  const put = (pending: ReturnType<typeof createPending>, one: Request, now = 0): boolean =>
    admit(pending, one, requestStatus(sessions, one, limits), room, now);

  it('are taken from the clients in turn: a flooder waits behind itself', () => {
    const pending = createPending();
    for (const number of [1, 2, 3, 4]) put(pending, request(1, 1, number));
    put(pending, request(2, 2, 1));
    put(pending, request(3, 3, 1));
    const order = takeRequests(pending, limits).map(
      ({ client, number }) => `${[1, 2, 3].find((one) => nodeNumber(one) === client)}.${number}`,
    );
    expect(order).toEqual(['1.1', '2.1', '3.1', '1.2', '1.3', '1.4']);
    expect(takeRequests(pending, limits)).toEqual([]);
    resetForNewView(pending, 0);
    expect(takeRequests(pending, limits)).toHaveLength(6);
  });

  it('give whoever missed the last batch the first place in the next', () => {
    const pending = createPending();
    for (const client of [1, 2, 3]) for (const number of [1, 2]) put(pending, request(client, client, number));
    const small = { ...limits, maxBatchRequests: 2 };
    const clients = (): string[] => takeRequests(pending, small).map(({ client }) => client);
    expect(clients()).toEqual([nodeNumber(1), nodeNumber(2)]);
    expect(clients()).toEqual([nodeNumber(3), nodeNumber(1)]);
  });

  it('hold no more of a client than its window, one open and one for an unknown session', () => {
    const pending = createPending();
    for (let number = 1; number <= 30; number++) {
      put(pending, request(1, 1, number));
      put(pending, request(1, 99, number));
      put(pending, request(1, 0, number));
    }
    expect(pending.count).toBe(4 + 1 + 1);
    expect(pending.bytes).toBe(60);
  });

  it('are bounded over all clients', () => {
    const pending = createPending();
    for (let client = 10; client < 60; client++) put(pending, request(client, 0, 1));
    expect(pending.count).toBe(room.maxPending);
  });

  it('age by their client’s head only, and never for a session that does not exist', () => {
    const pending = createPending();
    const never = Number.POSITIVE_INFINITY;
    put(pending, request(1, 99, 1), 5);
    expect(waitingSince(pending)).toEqual({ proposal: never, votes: never });
    put(pending, request(2, 2, 1), 10);
    put(pending, request(2, 2, 2), 11);
    expect(waitingSince(pending)).toEqual({ proposal: 10, votes: never });
    // What was proposed waits for votes; one that came later waits for the primary, from then on.
    takeRequests(pending, limits);
    put(pending, request(2, 2, 3), 30);
    expect(waitingSince(pending)).toEqual({ proposal: 30, votes: 10 });
    removeExecuted(pending, [request(2, 2, 1)], sessions, limits, 50);
    expect(waitingSince(pending)).toEqual({ proposal: 50, votes: 50 });
    removeExecuted(pending, [request(2, 2, 2), request(2, 2, 3)], sessions, limits, 60);
    expect(waitingSince(pending)).toEqual({ proposal: never, votes: never });
  });

  it('pass on what no batch holds, and everything once the primary is suspected', () => {
    const pending = createPending();
    put(pending, request(1, 1, 1));
    put(pending, request(2, 2, 1));
    takeRequests(pending, { ...limits, maxBatchRequests: 1 });
    expect(passOn(pending, 9, 0).map(({ client }) => client)).toEqual([nodeNumber(2)]);
    expect(passOn(pending, 9, 0, true)).toHaveLength(2);
    expect(passOn(pending, 1, 0, true)).toHaveLength(1);
  });

  it('leave room for others: a client has a quarter of a batch, or one request', () => {
    const pending = createPending();
    const wide = { ...limits, maxBatchRequests: 100, maxBatchBytes: 4_000 };
    for (const number of [1, 2, 3, 4]) put(pending, request(1, 1, number, 400));
    for (const number of [1, 2]) put(pending, request(2, 2, number, 2_000));
    put(pending, request(3, 3, 1));
    const sizes = takeRequests(pending, wide).map(({ bytes }) => bytes.length);
    expect(sizes).toEqual([400, 2_000, 10, 400]);
    expect(takeRequests(pending, wide).map(({ bytes }) => bytes.length)).toEqual([2_000, 400, 400]);
  });

  it('are passed on a few kilobytes at a time, a large one alone, and each has its turn', () => {
    const pending = createPending();
    const wide = { maxPending: 20, maxPendingBytes: 1 << 20 };
    const sizes = [100_000, 100_000, 200_000];
    sizes.forEach((length, index) => {
      const one = request(index + 1, index + 1, 1, length);
      expect(admit(pending, one, requestStatus(sessions, one, limits), wide, 0)).toBe(true);
      expect(passOnNow(pending, one, 0)).toBe(false);
    });
    const passed = [1, 2, 3].flatMap((now) => passOn(pending, 9, now).map(({ bytes }) => bytes.length));
    expect(passed).toEqual(sizes);
  });

  it('tell how long the primary has known of what it proposes', () => {
    const pending = createPending();
    const [told, untold] = [request(1, 1, 1), request(2, 2, 1)];
    put(pending, told, 10);
    put(pending, untold, 10);
    expect(passOnNow(pending, told, 10)).toBe(true);
    expect(longestWait(pending, [untold], 70)).toBeUndefined();
    expect(longestWait(pending, [told, untold], 70)).toBe(60);
    // The primary need not have heard of what was passed on to the one before.
    resetForNewView(pending, 80);
    expect(longestWait(pending, [told], 90)).toBeUndefined();
  });
});

describe('the room for pending requests', () => {
  it('is all free again when a request for a new session replaces one of the old session', () => {
    const sessions = tableWithSessions(1);
    const pending = createPending();
    for (const one of [request(1, 2, 1), request(1, 1, 1)])
      admit(pending, one, requestStatus(sessions, one, limits), room, 0);
    const open = request(1, 0, 6);
    sessions.counter = 1;
    executeOnce(sessions, open, limits, () => ({ kind: 'refused' }));
    removeExecuted(pending, [open], sessions, limits, 0);
    const taken = takeRequests(pending, limits);
    expect(taken).toMatchObject([{ session: 2, number: 1 }]);
    removeExecuted(pending, taken, sessions, limits, 0);
    expect(pending).toEqual(createPending());
  });
});

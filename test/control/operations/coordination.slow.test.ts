/** Locks, barriers, votes and auctions through the socket: above all, what is held belongs to a client and goes with it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { isQuorateError } from '../../../src/base/errors.ts';
import { type ControlClient, connectControl } from '../../../src/control/client.ts';
import { createMesh, type Mesh, type Value } from '../../../src/index.ts';

let directory: string;
let mesh: Mesh;
let server: ControlServer;
let client: ControlClient;

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-socket-'));
  mesh = await createMesh({ mesh: 'lab' });
  for (const agent of ['ada', 'bo']) await mesh.registry.register(agent, () => null, { capabilities: ['vote'] });
  server = await serveControl(mesh, { directory });
  client = await connectControl(server.path);
});
afterEach(async () => {
  client.close();
  await server.stop();
  await mesh.stop();
  rmSync(directory, { recursive: true, force: true });
});

const coded = (code: string): unknown => expect.toSatisfy((error) => isQuorateError(error, code as 'STOPPED'));

/** Holds the lock with this client; the stream is what holds it. */
async function hold(by: ControlClient, name: string): Promise<{ token: number; stream: AsyncIterator<Value> }> {
  const stream = by.stream('lock', { name })[Symbol.asyncIterator]();
  const first = await stream.next();
  return { token: (first.value as { token: number }).token, stream };
}

describe.each(['zone', 'home'] as const)('what is of the %s', (scope) => {
  it('is agreed on apart from what is of the mesh', async () => {
    expect(await client.request('counter', { name: 'x', add: 1 })).toBe(1);
    expect(await client.request('counter', { name: 'x', add: 5, scope })).toBe(5);
    expect(await mesh.coordination.counter('x', { scope }).get()).toBe(5);
    await client.request('map set', { map: 'm', key: 'k', value: 1, scope });
    await expect(client.request('map get', { map: 'm', key: 'k' })).rejects.toThrow(coded('NOT_FOUND'));
    await client.request('tasks add', { queue: 'q', input: 1, scope });
    expect(await client.request('tasks list', { queue: 'q', scope })).toHaveLength(1);
    expect(await client.request('tasks list', { queue: 'q' })).toEqual([]);
  });

  it('is held and released as other locks', async () => {
    const stream = client.stream('lock', { name: 'x', scope })[Symbol.asyncIterator]();
    const { name, token } = (await stream.next()).value as { name: string; token: number };
    expect(await client.request('lock show', { name: 'x' })).toBeUndefined();
    expect(await client.request('lock show', { name: 'x', scope })).toMatchObject({ holders: [{ token }] });
    await client.request('lock release', { name, token });
    expect(await stream.next()).toMatchObject({ done: true });
  });
});

describe('a lock held through the control socket', () => {
  it('is held until it is released, and ends its request then', async () => {
    const { token, stream } = await hold(client, 'x');
    expect(await client.request('lock show', { name: 'x' })).toMatchObject({ holders: [{ node: mesh.id, token }] });
    const ended = stream.next();
    await client.request('lock release', { name: 'x', token });
    expect(await ended).toMatchObject({ done: true });
    expect(await client.request('lock show', { name: 'x' })).toBeUndefined();
    await expect(client.request('lock release', { name: 'x', token })).rejects.toThrow(coded('NOT_FOUND'));
  });

  it('is given back when its client goes away', async () => {
    const other = await connectControl(server.path);
    const { token } = await hold(other, 'x');
    const next = hold(client, 'x');
    other.close();
    expect((await next).token).toBeGreaterThan(token);
  });

  it('is given back when its client cancels', async () => {
    const { token, stream } = await hold(client, 'x');
    await stream.return?.();
    expect((await hold(client, 'x')).token).toBeGreaterThan(token);
  });

  it('is never granted to a client that went away while it waited', async () => {
    const { token } = await hold(client, 'x');
    const impatient = await connectControl(server.path);
    const waiting = hold(impatient, 'x');
    await expect.poll(() => client.request('lock show', { name: 'x' })).toMatchObject({ waiting: 1 });
    impatient.close();
    await expect(waiting).rejects.toThrow(coded('CONTROL_UNAVAILABLE'));
    await expect.poll(() => client.request('lock show', { name: 'x' })).toMatchObject({ waiting: 0 });
    await client.request('lock release', { name: 'x', token });
    expect(await client.request('lock show', { name: 'x' })).toBeUndefined();
  });

  it('passes on why it was not granted', async () => {
    await hold(client, 'x');
    const refused = client.stream('lock', { name: 'x', wait: false })[Symbol.asyncIterator]().next();
    await expect(refused).rejects.toThrow(coded('TIMED_OUT'));
    const wrong = client.stream('lock', { name: '', leaseMs: -1 })[Symbol.asyncIterator]().next();
    await expect(wrong).rejects.toThrow(coded('INVALID_ARGUMENT'));
  });

  it('ends its request with the reason when it is lost', async () => {
    const { stream } = await hold(client, 'x');
    const ended = stream.next();
    await mesh.stop();
    await expect(ended).rejects.toThrow(coded('GRANT_LOST'));
  });

  it('is given back when the socket is closed by the node', async () => {
    const { stream } = await hold(client, 'x');
    const ended = stream.next();
    await server.stop();
    await expect(ended).rejects.toThrow(coded('CONTROL_UNAVAILABLE'));
    await using lock = await mesh.coordination.lock('x');
    expect(lock.held).toBe(true);
  });
});

describe('a task held through the control socket', () => {
  type Taken = { key: string; token: number; input: Value; note: Value; failures: number };
  async function take(by: ControlClient): Promise<{ task: Taken; stream: AsyncIterator<Value> }> {
    const stream = by.stream('tasks take', { queue: 'todo', as: 'ada' })[Symbol.asyncIterator]();
    return { task: (await stream.next()).value as Taken, stream };
  }
  const stateOf = async (key: string): Promise<unknown> => (await mesh.coordination.tasks('todo').get(key))?.state;

  it('tells its progress, asks a human, and ends its request as it is finished', async () => {
    expect(await client.request('tasks take', { queue: 'todo', wait: false })).toBeUndefined();
    await client.request('tasks add', { queue: 'todo', key: 'a', input: 'paint' });
    const { task, stream } = await take(client);
    expect(task).toMatchObject({ key: 'a', input: 'paint', failures: 0 });
    const update = (action: string, said: Value): Promise<Value> =>
      client.request('tasks update', { key: 'a', token: task.token, action, said });
    await update('progress', 'half');
    const asked = update('askHuman', 'Red?');
    await expect
      .poll(() => client.request('tasks questions'))
      .toMatchObject([{ queue: 'todo', key: 'a', question: 'Red?', holder: { agent: 'ada' } }]);
    await client.request('tasks answer', { queue: 'todo', key: 'a', answer: 'blue' });
    expect(await asked).toBe('blue');
    const ended = stream.next();
    await update('finish', 'painted');
    expect(await ended).toMatchObject({ done: true });
    expect(await mesh.coordination.tasks('todo').get('a')).toMatchObject({
      state: 'done',
      note: 'half',
      result: 'painted',
    });
    await expect(update('progress', 'more')).rejects.toThrow(coded('NOT_FOUND'));
  });

  it('is given back when its client goes away', async () => {
    await client.request('tasks add', { queue: 'todo', key: 'a', input: 'paint' });
    const other = await connectControl(server.path);
    const { task } = await take(other);
    const next = take(client);
    other.close();
    expect((await next).task.token).toBeGreaterThan(task.token);
  });

  it('ends its request with the reason when it is lost', async () => {
    await client.request('tasks add', { queue: 'todo', key: 'a', input: 'paint' });
    const { stream } = await take(client);
    await client.request('tasks cancel', { queue: 'todo', keys: ['a'] });
    await expect(stream.next()).rejects.toThrow(coded('GRANT_LOST'));
    expect(await stateOf('a')).toBe('cancelled');
  });
});

describe('a barrier through the control socket', () => {
  const terms = { id: 'b', participants: 2 };

  it('opens for all who came, and takes back who went away', async () => {
    const gone = await connectControl(server.path);
    const left = gone.request('barrier', { ...terms, as: 'gone' });
    const status = (): Promise<Value> => client.request('barrier', { ...terms, status: true });
    await expect.poll(status).toMatchObject({ arrived: ['gone'] });
    gone.close();
    await expect(left).rejects.toThrow(coded('CONTROL_UNAVAILABLE'));
    await expect.poll(status).toMatchObject({ arrivedCount: 0 });
    const both = ['one', 'two'].map((as) => client.request('barrier', { ...terms, as }));
    expect(await Promise.all(both)).toMatchObject([
      { generation: 1, arrived: 2 },
      { generation: 1, arrived: 2 },
    ]);
    await expect(client.request('barrier', { id: 'b', participants: 3 })).rejects.toThrow(coded('ALREADY_EXISTS'));
  });
});

describe('decisions through the control socket', () => {
  const terms = {
    id: 'p',
    participants: [
      ['ada', 1],
      ['bo', 1],
    ],
    proposal: { task: 1 },
    rule: 'unanimous',
  };

  it('are voted on, certified, and asked for again', async () => {
    const proposed = client.request('propose', { ...terms, certificate: true });
    await expect.poll(() => client.request('proposals', { agent: 'ada' })).toMatchObject([{ id: 'p', votes: [] }]);
    await client.request('vote', { id: 'p', as: 'ada', vote: 'accept' });
    await expect(client.request('proposals', { id: 'p' })).rejects.toThrow(coded('NOT_SETTLED'));
    await client.request('vote', { id: 'p', as: 'bo', vote: 'accept' });
    const decided = await proposed;
    expect(decided).toMatchObject({ accepted: true, value: { task: 1 }, certificate: { epoch: 0 } });
    const again = await client.request('proposals', { id: 'p' });
    expect(again).toMatchObject({ accepted: true });
    expect(again).not.toHaveProperty('certificate');
  });

  it('are withdrawn when their proposer goes away', async () => {
    const gone = await connectControl(server.path);
    const proposed = gone.request('propose', terms);
    await expect.poll(() => client.request('proposals')).toHaveLength(1);
    gone.close();
    await expect(proposed).rejects.toThrow(coded('CONTROL_UNAVAILABLE'));
    expect(await client.request('proposals', { id: 'p', timeoutMs: 20_000 })).toMatchObject({ outcome: 'withdrawn' });
  });

  it('are refused with every wrong field', async () => {
    await expect(client.request('propose', { proposal: 1 })).rejects.toThrow(coded('INVALID_ARGUMENT'));
    await expect(client.request('vote', { id: 'none', as: 'ada', vote: 'accept' })).rejects.toThrow(coded('NOT_FOUND'));
    await expect(client.request('vote', { id: 'p', as: 'ada' })).rejects.toThrow(coded('INVALID_ARGUMENT'));
  });
});

describe('auctions and validators through the control socket', () => {
  it('sell', async () => {
    const terms = { id: 'a', resource: 'gpu', mechanism: 'dutch', startPrice: 100, stepBy: 1, stepMs: 60_000 };
    expect(await client.request('auction open', terms)).toMatchObject({ id: 'a', terms: { mechanism: 'dutch' } });
    expect(await client.request('auction list')).toMatchObject([{ id: 'a' }]);
    const result = client.request('auction result', { id: 'a', certificate: true });
    expect(await client.request('auction bid', { id: 'a', amount: 120, as: 'ada' })).toMatchObject({ amount: 100 });
    expect(await result).toMatchObject({ sold: true, winner: { agent: 'ada' }, price: 100, certificate: { epoch: 0 } });
    expect(await client.request('auction show', { id: 'a' })).toMatchObject({ phase: 'closed' });
  });

  it('tell who decides, and that one process cannot change it', async () => {
    expect(await client.request('validators list')).toMatchObject({
      self: mesh.id,
      set: { validators: [mesh.id], f: 0, quorum: 1 },
      health: [{ id: mesh.id, primary: true, health: { lag: 0 } }],
    });
    const change = (action: string, args: Record<string, Value>): Promise<Value> =>
      client.request(`validators ${action}`, args);
    await expect(change('remove', { node: mesh.id.slice(-8) })).rejects.toThrow(coded('NOT_PERMITTED'));
    await expect(change('remove', { node: 'nobody' })).rejects.toThrow(coded('NOT_FOUND'));
    await expect(change('replace', { node: mesh.id })).rejects.toThrow(coded('INVALID_ARGUMENT'));
    await expect(change('praise', { node: mesh.id })).rejects.toThrow(coded('INVALID_ARGUMENT'));
  });
});

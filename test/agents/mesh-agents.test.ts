import { expect, it, vi } from 'vitest';
import { createMesh, defineAgent } from '../../src/index.ts';
import { quiet } from '../mesh/mesh-nodes.ts';

it('disposes of an agent whose call takes longer than stopTimeoutMs', async () => {
  await using mesh = await createMesh();
  const [begun, answer] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const dispose = vi.fn(async () => undefined);
  const think = (): Promise<void> => {
    begun.resolve();
    return answer.promise;
  };
  mesh.agents.define('thinker', () => ({ think, [Symbol.asyncDispose]: dispose }), { stopTimeoutMs: 1 });
  await mesh.agents.start('thinker', { id: 'ada' });
  await mesh.cast('ada', null, { method: 'think' });
  await begun.promise;
  await mesh.agents.stop('ada');
  answer.resolve();
  expect(dispose).toHaveBeenCalledOnce();
});

it.each([{}, { consistency: 'strong' }, 'local'] as const)(
  'with %j, a slow factory fails the start, and its late agent is disposed of',
  async (options) => {
    await using mesh = await createMesh({ logger: quiet });
    const [late, disposed] = [Promise.withResolvers<void>(), Promise.withResolvers<boolean>()];
    const slow = async ({ signal }: { signal: AbortSignal }) => {
      await late.promise;
      return { ask: () => 1, [Symbol.asyncDispose]: async () => disposed.resolve(signal.aborted) };
    };
    const limits = { startTimeoutMs: 1, maxFailures: 0 };
    if (options === 'local')
      mesh.agents.host(defineAgent({ name: 'slow', local: slow, queries: { ask: () => 1 } }), limits);
    else mesh.agents.define('slow', slow, { ...options, ...limits });
    await expect(mesh.agents.start('slow', { id: 'slow/ada' })).rejects.toMatchObject({
      code: 'AGENT_FAILED',
      message: expect.stringContaining('took longer than startTimeoutMs'),
    });
    late.resolve();
    expect(await disposed.promise).toBe(true);
    expect(mesh.registry.lookup('slow/ada')).toBeUndefined();
  },
);

it('refuses a missing key, a kind that is not a name, and an unknown option', async () => {
  await using mesh = await createMesh();
  const { agents } = mesh;
  expect(() => agents.get('account', undefined as never)).toThrow('needs a key');
  expect(() => agents.get('account', { id: 7 } as never)).toThrow('needs a key');
  await expect(agents.start({ kind: 'account' } as never)).rejects.toThrow('kind must be a string');
  await expect(agents.stop('ada', { sgnal: 1 } as never)).rejects.toThrow("Did you mean 'signal'");
});

it('a team refuses an unknown role, and starts no members after it has ended', async () => {
  await using mesh = await createMesh();
  mesh.agents.define('judge', () => ({ ask: () => 'yes' }));
  const team = await mesh.agents.team('panel', { roles: { judge: { kind: 'judge' } } });
  await expect(team.askAll(null, { role: 'jugde' })).rejects.toThrow('role must be one of judge');
  await team[Symbol.asyncDispose]();
  await expect(team.ask(null)).rejects.toMatchObject({ code: 'STOPPED' });
  expect(mesh.agents.list().map(({ id }) => id)).toEqual(['panel/judge-1', 'team/panel']);
});

it('errors have the same data as those of other parts', async () => {
  await using mesh = await createMesh();
  const large = mesh.agents.start('store', { input: new Uint8Array(9_000) });
  await expect(large).rejects.toMatchObject({ data: { bytes: 9_003, limit: 8_192 } });
  const wrong = mesh.call('ada', null, { retries: -1 });
  await expect(wrong).rejects.toMatchObject({ data: { fields: { retries: 'must be a whole number from 0 to 100' } } });
});

it('calls no factory with a signal that has aborted, whenever the agent is stopped', async () => {
  const aborted: boolean[] = [];
  for (let delay = 0; delay < 50; delay++) {
    // A supervisor that has been busy for a while goes on by a timer, which no delay here would reach.
    await using mesh = await createMesh();
    mesh.agents.define('brief', ({ id, signal }) => {
      if (id === 'stopped') aborted.push(signal.aborted);
      return () => null;
    });
    await mesh.agents.start('brief');
    const started = Promise.allSettled([mesh.agents.start('brief', { id: 'stopped' })]);
    for (let turn = 0; turn < delay; turn++) await Promise.resolve();
    await mesh.agents.stop('stopped');
    await started;
  }
  // The stops fell on both sides of the factory.
  expect(aborted.length).toBeGreaterThan(0);
  expect(aborted.length).toBeLessThan(50);
  expect(aborted).not.toContain(true);
});

it('lists an agent that was started, although it has stored nothing', async () => {
  await using mesh = await createMesh();
  const users = mesh.agents.host(defineAgent({ name: 'user', queries: { input: ({ input }) => input } }));
  const keys = async () => {
    for (const key of ['awake', 'new', 'read']) await mesh.agents.stop(`user/${key}`);
    return Array.fromAsync(mesh.agents.all('user'), ({ key }) => key);
  };
  for (const key of ['awake', 'read']) await users.get(key).input();
  for (const key of ['awake', 'new']) await users.start({ id: `user/${key}` });
  expect(await keys()).toEqual(['awake', 'new']);
  await mesh.agents.delete('user/awake');
  for (const key of ['awake', 'new']) expect(await users.get(key).input()).toBeUndefined();
  expect(await keys()).toEqual(['new']);
});

it('refuses the options of durable agents for a supervised kind', async () => {
  await using mesh = await createMesh();
  const options = { idleMs: 1_000, deleteAfterIdleMs: 1_000, hosts: [mesh.id], publish: () => 1 };
  for (const [name, value] of Object.entries(options))
    expect(() => mesh.agents.define('plain', () => ({}), { [name]: value })).toThrow(`${name} is not an option`);
});

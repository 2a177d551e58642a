/** The answers that are kept for repeats go with their agent. */
import { expect, it, onTestFinished } from 'vitest';
import { httpHandler } from '../../src/http.ts';
import { createMesh, defineAgent } from '../../src/index.ts';

async function scene(options: { idleMs?: number; deleteAfterIdleMs?: number } = {}) {
  const mesh = await createMesh();
  onTestFinished(() => mesh.stop());
  const notes = mesh.agents.host(
    defineAgent({
      name: 'note',
      ...options,
      state: { text: '' },
      actions: { write: ({ state }, text: string) => Object.assign(state, { text }).text },
      queries: { read: ({ state }) => state.text },
      clients: ['write', 'read'],
    }),
  );
  const handle = httpHandler(mesh);
  const withMethods = async (...methods: string[]) => {
    const token = await mesh.access.grant({ subject: 'ada', agents: [{ prefix: 'note/', methods }] });
    return async (key: string, method: string, message?: string, agent = 'note/ada') => {
      const headers = { authorization: `Bearer ${token}`, 'idempotency-key': key };
      const body = JSON.stringify({ agent, method, message });
      const response = await handle(new Request('http://localhost/v1/agents/call', { method: 'POST', headers, body }));
      return response.ok ? ((await response.json()) as { result: string }).result : response.status;
    };
  };
  return { mesh, notes, withMethods };
}

it.each(['delete', 'deleteAll'])(
  '%s removes the answers of an agent, and a repeat does not bring it back',
  async (how) => {
    const { mesh, withMethods } = await scene();
    const call = await withMethods('read', 'write');
    const secret = 'secret'.repeat(20_000);
    await call('first', 'write', secret);
    await call('other', 'write', 'kept', 'note/bob');
    for (let n = 0; n < 40; n++) await call(`${n}`, 'read');
    await (how === 'delete' ? mesh.agents.delete('note/ada') : mesh.agents.deleteAll('note', { prefix: 'ada' }));
    expect([await call('39', 'read'), await call('first', 'write', secret)]).toEqual([404, 404]);
    expect(await mesh.agents.inspect('note/ada')).toBeUndefined();
    await expect.poll(async () => (await mesh.coordination.storage()).usedBytes).toBeLessThan(secret.length);
    expect(await call('other', 'write', 'kept', 'note/bob')).toBe('kept');
    expect([await call('new', 'write', 'anew'), await call('new', 'write', 'anew')]).toEqual(['anew', 'anew']);
    await mesh.access.erase('ada');
    expect(await Array.fromAsync(mesh.coordination.map('quorate/http/keys').entries())).toEqual([]);
  },
);

it('an expiry frees the keys of an agent', async () => {
  const { mesh, withMethods } = await scene({ idleMs: 50, deleteAfterIdleMs: 1_000 });
  const call = await withMethods('write');
  expect(await call('key', 'write', 'old')).toBe('old');
  await expect.poll(() => mesh.agents.inspect('note/ada'), { timeout: 60_000 }).toBeUndefined();
  expect(await Array.fromAsync(mesh.coordination.map('quorate/http/expiries').entries())).toEqual([]);
  expect(await call('key', 'write', 'new')).toBe('new');
});

it('a token that may only read stores nothing', async () => {
  const { mesh, notes, withMethods } = await scene();
  await notes.get('ada').write('secret');
  const call = await withMethods('read');
  expect(await call('key', 'read')).toBe('secret');
  expect(await mesh.access.usage()).toEqual([]);
});

it('a host does not repeat from memory what a deleted agent has answered', async () => {
  const { mesh, notes } = await scene();
  const read = (idempotencyKey: string) => mesh.call('note/ada', null, { method: 'read', idempotencyKey });
  await notes.get('ada').write('secret');
  await read('old');
  await mesh.agents.stop('note/ada');
  expect(await read('old')).toBe('secret');
  await mesh.agents.stop('note/ada');
  await mesh.agents.delete('note/ada');
  await expect(read('old')).rejects.toMatchObject({ cause: { code: 'NOT_FOUND' } });
  expect([await read('new'), await read('new')]).toEqual(['', '']);
});

/** What a client gets through: its limits, a changed grant, a failing token route, and long replies. */
import { expect, it } from 'vitest';
import { connect } from '../../src/client.ts';
import { defineAccount, grant, plain, served } from './served.ts';

it('waits out its limits, and leaves no gap in a stream', async () => {
  const { mesh, url } = await served();
  using client = connect(url, { token: await grant(mesh, { limits: { openRequests: 1, maxBytes: 1_024 } }) });
  await mesh.registry.register('slow', (at: number) => new Promise((resolve) => setTimeout(resolve, 20, at)));
  expect(await Promise.all([1, 2, 3].map((at) => client.call('slow', at)))).toEqual([1, 2, 3]);
  const log = client.streams.get('log');
  const ends = await Promise.allSettled(['a', 'x'.repeat(2_000), 'c'].map((item) => log.append(item)));
  expect(ends.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected']);
  await log.append('b');
  expect(await Array.fromAsync(log.items({ live: false }), ({ value }) => value)).toEqual(['a', 'b']);
});

it('takes a changed grant at once, and still gets the answer of a call that had begun', async () => {
  const { mesh, url } = await served();
  const [begun, end] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()];
  await mesh.registry.register('shop', () => {
    begun.resolve();
    return end.promise;
  });
  let agents = ['shop'];
  using client = connect(url, { token: () => grant(mesh, { agents }) });
  const buying = client.call('shop');
  await begun.promise;
  agents = ['echo'];
  await Promise.all([client.renew(), client.renew()]);
  end.resolve('bought');
  expect([await buying, await client.call('echo', 1)]).toEqual(['bought', 1]);
  await expect(client.call('shop')).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
});

it("outlasts a token route that answers with an error's text", async () => {
  const { url, token } = await served();
  const answers = ['Busy', '{"error":"busy"}', 'Busy', token];
  using client = connect(url, { token: () => answers.shift() ?? 'Busy' });
  expect(await client.call('echo', 1)).toBe(1);
  await expect(client.renew()).rejects.toThrow('not a token');
  expect(await client.call('echo', 2)).toBe(2);
});

it('gets a long reply in parts that split no character', async () => {
  const { url, token } = await served();
  using client = connect(url, { token });
  for (const text of ['😀'.repeat(1e5), `a${'😀'.repeat(1e5)}`, '+='.repeat(1e5)])
    expect((await client.call('echo', text)) === text).toBe(true);
  const { ws, ask } = await plain(url, token);
  ask(1, 'agents/call', { agent: 'echo', message: 'x'.repeat(1e6) });
  expect((await new Promise<Buffer>((resolve) => ws.once('message', resolve))).length).toBeLessThan(140_000);
});

it('completes a durable call that is sent again before its kind is back', async () => {
  const { mesh, url, token } = await served();
  using client = connect(url, { token });
  const paying = client.request('agents/call', { agent: 'account/ada', method: 'pay', message: 5, again: true });
  await client.call('echo');
  defineAccount(mesh);
  expect(await paying).toEqual({ result: 5 });
});

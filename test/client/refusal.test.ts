/** A client whose token is refused, whose user leaves, or whose link is full when it must renew. */
import { once } from 'node:events';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Uplink } from '../../src/client/uplink.ts';
import { connect } from '../../src/client.ts';
import { openDocument } from '../../src/client-documents.ts';
import { pollUntil } from '../mesh/poll.ts';
import { grant, plain, reader, served } from './served.ts';

const because = (reason: string) => ({ data: { reason } });

it('rests when it is refused, says so once, and recovers with its next request', async () => {
  const { url, token: good } = await served();
  let token = `${good}x`;
  using client = connect(url, { token: () => token });
  const statuses: string[] = [];
  client.onStatus((status) => statuses.push(status));
  for (const _ of [1, 2]) await expect(client.call('echo')).rejects.toMatchObject(because('token'));
  expect(client.phase).toBe('refused');
  token = good;
  expect(await client.call('echo', 1)).toBe(1);
  expect(statuses).toEqual(['connecting', 'connecting', 'closed', 'connected']);
});

it("tells from a route's response whether its user is refused or signed out, or the route has failed", async () => {
  const { url, token } = await served();
  let answer = { status: 502, text: 'down' };
  using client = connect(url, { token: () => new Response(answer.text, answer), keepTrying: true });
  await pollUntil(() => client.error !== undefined);
  expect([client.phase, client.error?.message]).toEqual(['connecting', expect.stringContaining('status 502')]);
  answer = { status: 403, text: 'Banned.' };
  await expect(client.call('echo')).rejects.toMatchObject({ code: 'NOT_PERMITTED', message: 'Banned.' });
  answer = { status: 200, text: token };
  await pollUntil(() => client.phase === 'connected');
  answer = { status: 403, text: '<html>Forbidden</html>' };
  await client.renew();
  expect([client.phase, client.error?.message]).toEqual(['refused', 'The server refuses this user a token.']);
  answer = { status: 401, text: '' };
  await client.renew();
  expect(client.phase).toBe('signed-out');
});

it('takes a new fixed token, unless the application has closed it', async () => {
  const { url, token } = await served();
  using client = connect(url, { token: `${token}x` });
  using closed = connect(url, { token: `${token}x` });
  for (const one of [client, closed]) await expect(one.call('echo')).rejects.toMatchObject(because('token'));
  closed.close();
  for (const one of [client, closed]) await one.renew(token);
  expect([client.phase, client.subject, closed.phase]).toEqual(['connected', 'ada', 'closed']);
});

it('keeps loops and unsaved edits through a refusal with keepTrying, but not through a sign-out', async () => {
  const { mesh, url } = await served();
  let token: string | null = await grant(mesh, { documents: ['plan'] });
  using client = connect(url, { token: () => token, keepTrying: true });
  const next = reader(client.map('m').watch());
  const change = next();
  const plan = await openDocument(client, 'plan');
  await mesh.access.revoke({ subject: 'ada' });
  await pollUntil(() => client.phase === 'refused');
  plan.getText().insert(0, 'kept');
  await expect(client.call('echo')).rejects.toMatchObject(because('revoked'));
  await mesh.coordination.map('m').set('k', 1);
  token = await grant(mesh, { documents: ['plan'] });
  await plan.saved();
  expect([(await change).value, `${(await mesh.documents.open('plan')).getText()}`]).toEqual([1, 'kept']);
  token = null;
  await client.renew();
  await expect(next()).rejects.toMatchObject(because('signed-out'));
  expect([client.phase, plan.isDestroyed]).toEqual(['signed-out', true]);
});

it('sends the edits of a reader once its grant allows them', async () => {
  const { mesh, url } = await served();
  using client = connect(url, { token: await grant(mesh, { documents: [{ name: 'plan', can: ['read'] }] }) });
  const plan = await mesh.documents.open('plan');
  const own = await openDocument(client, 'plan');
  own.getText().insert(0, 'late');
  await expect(own.saved()).rejects.toMatchObject(because('not-granted'));
  await client.renew(await grant(mesh, { documents: ['plan'] }));
  await pollUntil(() => own.isSaved);
  expect([`${plan.getText()}`, own.error]).toEqual(['late', undefined]);
});

it.each([true, false])("sends nothing with the next user's token (it was connected: %s)", async (wasConnected) => {
  const { mesh, url, token } = await served();
  const [tokens, bobs] = [[wasConnected ? token : `${token}x`], await grant(mesh, { subject: 'bob' })];
  using client = connect(url, { token: () => tokens.shift() ?? bobs, keepTrying: true });
  if (wasConnected) {
    await client.call('echo');
    await Promise.all([new Promise(client.onStatus), mesh.access.revoke({ token })]);
  }
  for (const _ of [1, 2]) await expect(client.map('m').set('k', 1)).rejects.toMatchObject(because('subject'));
  expect(await mesh.coordination.map('m').get('k')).toBeUndefined();
});

it('stays signed out when an earlier token arrives late', async () => {
  const { url, token } = await served();
  const late = Promise.withResolvers<string>();
  const answers = [token, late.promise];
  using client = connect(url, { token: () => answers.shift() ?? null });
  await client.call('echo');
  const renewing = client.renew();
  await client.renew();
  late.resolve(token);
  await renewing;
  expect(client.phase).toBe('signed-out');
});

it('renews ahead of an upload', async () => {
  const { mesh, url, token, sockets } = await served();
  const [fresh, text] = [await grant(mesh), 'a😀'.repeat(1e6)];
  using client = connect(url, { token });
  await client.call('echo');
  const upload = client.call('echo', text);
  await client.renew(fresh);
  expect(sockets[0]?.bytesRead).toBeLessThan(2e6);
  expect((await upload) === text).toBe(true);
});

it('renews again and again while no reply gets through', async () => {
  const { mesh, url, token, sockets } = await served();
  await mesh.registry.register('long', () => 'x'.repeat(3e6));
  using client = connect(url, { token });
  await client.call('echo');
  const socket = sockets[0]!;
  socket.cork();
  const calls = [client.call<string>('long')];
  await pollUntil(() => socket.writableLength > 3e6);
  calls.push(client.call('echo', 'y'.repeat(2e6)));
  const verify = vi.spyOn(mesh.access, 'verify');
  const renewals = [client.renew(await grant(mesh)), client.renew(await grant(mesh))];
  await pollUntil(() => verify.mock.calls.length === 2);
  await mesh.access.revoke({ token });
  socket.uncork();
  await Promise.all(renewals);
  expect([...(await Promise.all(calls)).map(({ length }) => length), sockets.length]).toEqual([3e6, 2e6, 1]);
});

it.each([
  [10, 1_000_000, 1_100_000],
  [2_000, 60_000, 100_000],
])('a link that echoes after %i ms has %i to %i bytes in flight', (echoMs, least, most) => {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  const sent: string[] = [];
  const uplink = new Uplink((message) => sent.push(message));
  uplink.add('x'.repeat(8e6));
  for (let round = 0; round < 7; round++) {
    vi.setSystemTime(Date.now() + echoMs);
    for (const message of sent.splice(0)) if (message[0] === '{') uplink.onMark();
  }
  expect(sent.join('').length).toSatisfy((bytes: number) => bytes > least && bytes < most);
});

it.each([
  [10, 'at least'],
  [30_000, 'over 50000'],
])('the node refuses parts of %i bytes that are too small or too many', async (length, why) => {
  const { mesh, url } = await served();
  const { ws, frames } = await plain(url, await grant(mesh, { limits: { maxBytes: 50_000 } }));
  for (const _ of [1, 2]) ws.send('+'.repeat(length));
  expect([(await once(ws, 'close'))[0], frames[1].error.detail]).toEqual([4_400, expect.stringContaining(why)]);
});

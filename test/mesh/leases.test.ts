/** Behind a load balancer, the requests of a lease's holder reach any node. */
import { expect, it } from 'vitest';
import { httpHandler } from '../../src/http.ts';
import type { Mesh } from '../../src/index.ts';
import { beside, meet, node } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

const token = 'a-token-for-this-test';

function clientOf(mesh: Mesh) {
  const answer = httpHandler(mesh, { token });
  return async (route: string, fields: object) => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const response = await answer(
      new Request(`http://localhost/v1/${route}`, { method: 'POST', headers, body: JSON.stringify(fields) }),
    );
    return { status: response.status, body: JSON.parse((await response.text()) || 'null') };
  };
}

async function twoNodes() {
  const validator = await node({ discover: false, coordination: { validators: ['self'], durable: false } });
  const holder = await beside([validator], { discover: false });
  await meet(validator, holder);
  const jobs = validator.coordination.tasks('jobs');
  return { validator, holder, jobs, atOther: clientOf(validator), atHolder: clientOf(holder) };
}

const taking = { queue: 'jobs', leaseMs: 60_000, timeoutMs: 60_000 };
const lost = (reason: string) => ({ status: 409, body: { code: 'GRANT_LOST', data: { reason } } });

it('passes requests, replies and refusals between the nodes', async () => {
  const { validator, jobs, atOther, atHolder } = await twoNodes();
  const lock = (await atHolder('lock/acquire', { name: 'door', leaseMs: 60_000, timeoutMs: 60_000 })).body;
  expect(await atOther('leases/renew', { lease: lock.lease })).toEqual({ status: 200, body: { expiresInMs: 60_000 } });
  expect(await atOther('tasks/finish', { lease: lock.lease })).toMatchObject({ status: 400 });
  expect(await atOther('leases/release', { lease: lock.lease })).toMatchObject({ status: 204 });
  expect(await validator.coordination.inspect('door')).toBeUndefined();

  await jobs.add({ key: 'a', input: 1 });
  const { lease } = (await atHolder('tasks/take', taking)).body;
  expect(await atOther('tasks/progress', { lease, note: 'half' })).toMatchObject({ status: 200 });
  const result = 'x'.repeat(5_000_000);
  for (const ask of [atOther, atHolder, atOther])
    expect(await ask('tasks/finish', { lease, result })).toMatchObject({ status: 204 });
  expect((await jobs.result('a')) === result).toBe(true);
  expect(await atOther('leases/renew', { lease })).toMatchObject(lost('released'));
});

it('says that the leases of a stopped node are lost, except to a finish that had counted', async () => {
  const { validator, holder, jobs, atOther, atHolder } = await twoNodes();
  await jobs.add(['a', 'b'].map((key) => ({ key, input: 1 })));
  const finished = (await atHolder('tasks/take', taking)).body.lease;
  const open = (await atHolder('tasks/take', taking)).body.lease;
  await atHolder('tasks/finish', { lease: finished, result: { pages: [1] } });
  await holder.stop();
  await pollUntil(() => validator.membership.get(holder.id)?.state === 'left');

  expect(await atOther('tasks/finish', { lease: finished, result: { pages: [1] } })).toMatchObject({ status: 204 });
  expect(await atOther('leases/renew', { lease: open })).toMatchObject(lost('node-lost'));
  expect(await atOther('tasks/finish', { lease: open })).toMatchObject(lost('node-lost'));
  const next = (await atOther('tasks/take', taking)).body;
  await atOther('tasks/finish', { lease: next.lease, result: 'new' });
  expect(await atOther('tasks/finish', { lease: open, result: 'late' })).toMatchObject(lost('node-lost'));
  expect(await jobs.result('b')).toBe('new');
});

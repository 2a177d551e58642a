/** `quorate recover` on the real disk of a till that has handed its seat over. */
import { expect, it } from 'vitest';
import { recoverDataDir } from '../../src/admin.ts';
import type { Mesh } from '../../src/index.ts';
import { agent, grant, ledger, till } from '../simulation/links/mail.ts';
import { addressOf, directory, node } from './mesh-nodes.ts';

const eventually = <T>(read: () => T | Promise<T>) => expect.poll(read, { timeout: 120_000 });

it('revives a site whose last device has connected since, and sends what was left', async () => {
  const coordination = { validators: ['self' as const] };
  const hub = await node({ acceptLinks: ['127.0.0.1:0'], coordination, dataDir: await directory() });
  hub.agents.host(ledger);
  const link = await hub.links.invite('shop', { grant });
  const start = async (dataDir: string, others: readonly Mesh[] = []): Promise<Mesh> => {
    const network = { listen: ['127.0.0.1:0'], bootstrap: others.map(addressOf), discover: false };
    const device = await node({ mode: 'hybrid', link, dataDir, ...network, coordination: { timeoutMs: 120_000 } });
    device.agents.host(till);
    return device;
  };
  const sell = (device: Mesh, item: string) => agent(device, 'till/shop').tell({ to: 'ledger/shop', items: [item] });
  const booked = () => agent(hub, 'ledger/shop').notes();

  const dataDir = await directory();
  const first = await start(dataDir);
  await first.links.key();
  const last = await start(await directory(), [first]);
  await eventually(() => last.coordination.status().zone?.present).toEqual([first.id]);
  await hub.access.ban('link:shop');
  await sell(last, 'unsent');
  await first.stop();
  expect(last.coordination.status().zone?.validators).toEqual([last.id]);

  // The hub takes no sale yet, but it notes a connection that the first disk knows nothing of.
  await hub.links.setGrant('shop', {});
  await hub.access.unban('link:shop');
  await eventually(async () => (await hub.links.list())[0]?.state).toBe('online');
  await last.stop();
  await hub.links.setGrant('shop', grant);
  expect(await booked()).toEqual([]);

  expect(await recoverDataDir(dataDir)).toMatchObject({
    isSurvivor: true,
    losses: [expect.stringContaining('had handed over its seat')],
  });
  await sell(await start(dataDir), 'morning');
  await eventually(booked).toEqual(['unsent', 'morning']);
}, 300_000);

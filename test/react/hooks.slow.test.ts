import { createElement, useEffect } from 'react';
import { renderToString } from 'react-dom/server';
import { beforeAll, expect, expectTypeOf, it } from 'vitest';
import { QuorateProvider, useAgent, useChatTransport, useClient, useRun, useStream } from '../../src/react.ts';
import { type Account, defineAccount, grant, served } from '../client/served.ts';
import { mounted, withWindow } from './mounted.ts';

beforeAll(withWindow);

it('follows the agent that it is given, over one connection that ends with the provider', async () => {
  const t = await served();
  defineAccount(t.mesh);
  const early: Promise<number>[] = [];
  function useAccount(key: string) {
    const agent = useAgent<Account>('account', key);
    useEffect(() => void early.push(agent.call.total()), []);
    return { ...useClient(), ...agent };
  }
  const page = await mounted({ ...t, token: await grant(t.mesh, { agents: ['account/ada'] }) }, useAccount, 'ada');
  await page.until(({ state }) => state?.total === 0);
  expect(await Promise.all(early)).toEqual([0, 0]);
  const { pay } = page.now.call;
  expectTypeOf(await pay(5)).toEqualTypeOf<number>();
  await pay.start(2);
  await page.until(({ state }) => state?.total === 7);
  expect(page.now.call.pay).toBe(pay);
  await page.render('bob');
  await page.until(({ error }) => error?.code === 'NOT_PERMITTED');
  expect(page.renders.filter(({ given, view }) => given === 'bob' && view.state)).toEqual([]);
  page.unmount();
  expect([t.sockets.length, page.now.client?.status]).toEqual([1, 'closed']);
});

it('has each item of a stream once, and begins again with its writer', async () => {
  const t = await served();
  const page = await mounted(t, useStream<string>, undefined);
  await page.render('s');
  const first = await t.mesh.streams.get('s').open({ token: 1 });
  await first.write('a');
  await page.until(({ items }) => items.length > 0);
  t.cut();
  await first.write('b');
  await page.until(({ items }) => items.join() === 'a,b');
  await t.mesh.streams.get('s').pipeFrom(['c'], { token: 2 });
  await page.until(({ status }) => status === 'ended');
  expect(page.now.items).toEqual(['c']);
});

it('answers the question of a run, and shows its result or its failure', async () => {
  const t = await served();
  const asking = t.mesh.workflows.define('asking', async (flow) => (await flow.approve('pay')).by);
  const token = await grant(t.mesh, { runs: [{ prefix: '', can: ['read', 'approve', 'cancel'] }] });
  const page = await mounted({ ...t, token }, useRun<string>, undefined);
  await expect(page.now.cancel()).rejects.toThrow('no id');
  await page.render((await asking.start(null)).id);
  await page.until(({ approvals }) => approvals.length > 0);
  await page.now.approve(page.now.approvals[0]!, true);
  await page.until(({ status }) => status?.state === 'done');
  expect(page.now).toMatchObject({ result: 'ada', approvals: [] });
  await page.render((await asking.start(null)).id);
  await page.now.cancel();
  await page.until(({ error }) => error);
  expect(page.now).toMatchObject({ result: undefined, status: { state: 'cancelled' } });
});

it('renders on a server without connecting, and says when the provider is missing', () => {
  const All = () =>
    [
      typeof useAgent<Account>('account', 'ada').call.pay,
      useStream('s').status,
      useRun('r').approvals.length,
      useClient().status,
      useChatTransport('chat', 'ada').id,
    ].join();
  // Without a page, `connect` would refuse this address.
  const app = createElement(QuorateProvider, { url: '/', token: () => '' }, createElement(All));
  expect(renderToString(app)).toBe('function,open,0,connecting,chat/ada');
  expect(() => renderToString(createElement(All))).toThrow('QuorateProvider');
});

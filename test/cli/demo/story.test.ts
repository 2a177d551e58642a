/** Each check of the demo fails when its claim is false. A mesh of one process plays the hosts, with a planted fault. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { hostOffice, hostTill } from '../../../src/cli/demo/story/chain.ts';
import type { Hosts, TillProcess } from '../../../src/cli/demo/story/hosts.ts';
import { Narrator } from '../../../src/cli/demo/story/narrator.ts';
import { type Services, serveServices, servicesAt } from '../../../src/cli/demo/story/services.ts';
import { tellStory } from '../../../src/cli/demo/story/story.ts';
import { hostTeam, operate } from '../../../src/cli/demo/story/team.ts';
import { serveClients } from '../../../src/http.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { half } from '../../simulation/seeds.ts';

interface Fault {
  readonly services?: (real: Services) => Partial<Services>;
  readonly successor?: string;
  readonly isStopLost?: boolean;
  readonly isCableWhole?: boolean;
  readonly hasOwnRoute?: boolean;
  readonly atStart?: (mesh: Mesh) => Promise<unknown>;
  readonly whileDown?: (mesh: Mesh) => Promise<unknown> | undefined;
}

async function play(fault: Fault, printed: string[]): Promise<void> {
  using services = await serveServices();
  await using mesh = await createMesh({ logLevel: 'error' });
  await using server = createServer();
  await using _gateway = serveClients(mesh, { server });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const killed = Promise.withResolvers<void>();
  const first = servicesAt(services.url, 'host-1');
  const second = servicesAt(services.url, fault.successor ?? 'host-2');
  const cable = { isCut: false, mended: Promise.withResolvers<void>() };
  const real: Services = {
    ...first,
    book: async (item) => (cable.isCut ? cable.mended.promise.then(() => first.book(item)) : first.book(item)),
    // After the kill, each agent asks again from the successor.
    judge: (agent, signal) =>
      Promise.race([first.judge(agent, signal).then(() => killed.promise), killed.promise]).then(() =>
        second.judge(agent, signal),
      ),
  };
  const faulty = { ...real, ...fault.services?.(real) };
  hostTeam(mesh, faulty);
  hostOffice(mesh, faulty);
  hostTill(mesh);
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await fault.atStart?.(mesh);
  const tillAt = (site: string): TillProcess => ({
    site,
    start: async () => ({ url, addresses: [] }),
    route: async () => ({ isUp: true, via: fault.hasOwnRoute ? undefined : 'shop.2' }),
    grant: (grant) => mesh.access.grant(grant),
    async setCable({ isCut }) {
      cable.isCut = isCut && fault.isCableWhole !== true;
      if (!isCut) cable.mended.resolve();
    },
    async kill() {
      while (fault.isCableWhole && services.requests.at(-1)?.agent !== 'coffee') await sleep(10);
      return 0;
    },
  });
  const hosts: Hosts = {
    start: async () => [url],
    grant: (grant) => mesh.access.grant(grant),
    chain: (asked) => operate(mesh, fault.isStopLost ? { origin: asked.origin } : asked),
    kill() {
      killed.resolve();
      return 0;
    },
    killAll: async () => void (await fault.whileDown?.(mesh)),
    tills: [tillAt('shop.1'), tillAt('shop.2')],
  };
  await tellStory({ hosts, services, narrator: new Narrator((text) => printed.push(text)) }, 5);
}

const faults: readonly [claim: string, fault: Fault][] = [
  ['all who know it', { atStart: async ({ agents }) => agents.get('translator', 'di')['learn']?.('Portuguese') }],
  ['no plan takes less', { services: ({ estimate }) => ({ estimate: () => estimate('translator/cy') }) }],
  ['has answered from', { successor: 'host-1' }],
  ['wins with', { services: ({ judge }) => ({ judge: (id, signal) => judge(id, signal).then(() => 'no') }) }],
  ['near the best value', { services: ({ score }) => ({ score: (id, value) => score(id, value - 1) }) }],
  [
    'none published before',
    { services: ({ translate, publish }) => ({ translate: (id) => translate(id).then(() => publish(id)) }) },
  ],
  ['still tuned', { whileDown: ({ variables }) => variables.get('temperature')?.coordinate({ value: 1.8 }) }],
  ['has stopped the chain', { isStopLost: true }],
  ['each once', { services: ({ book }) => ({ book: (item) => book(item).then(() => book(item)) }) }],
  ['have reached the office', { isCableWhole: true }],
  ['through its neighbour', { hasOwnRoute: true }],
];

describe("the demo's story", () => {
  it('passes without a fault, and has no check that lacks one below', async () => {
    const printed: string[] = [];
    await play({}, printed);
    const checks = printed.filter((line) => line.includes('✓'));
    expect(checks).toHaveLength(8);
    expect(checks.filter((line) => !faults.some(([claim]) => line.includes(claim)))).toEqual([]);
  });

  it('is told as its checks alone with --json', () => {
    const printed: string[] = [];
    const narrator = new Narrator((text) => printed.push(text), true);
    narrator.chapter('Sums');
    narrator.say('Adding.');
    narrator.check('It is 2.', 2, 2);
    expect(() => narrator.check('It is 3.', 2, 3)).toThrow('expected 3, but saw 2');
    expect(printed).toEqual(['{"claim":"It is 2.","holds":true}\n', '{"claim":"It is 3.","holds":false}\n']);
  });

  it.each(half(faults))('fails at "%s" when that is false', async (claim, fault) => {
    const printed: string[] = [];
    await expect(play(fault, printed)).rejects.toThrow(/The demo expected .*, but saw /);
    expect(printed.at(-1)).toMatch(new RegExp(`✗.*${claim}`));
  });
});

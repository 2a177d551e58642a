/** Each check of the demo fails when its claim is false. A mesh of one process plays the hosts, with a planted fault. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, it } from 'vitest';
import type { Hosts } from '../../../src/cli/demo/story/hosts.ts';
import { Narrator } from '../../../src/cli/demo/story/narrator.ts';
import { type Services, serveServices, servicesAt } from '../../../src/cli/demo/story/services.ts';
import { tellStory } from '../../../src/cli/demo/story/story.ts';
import { hostTeam } from '../../../src/cli/demo/story/team.ts';
import { serveClients } from '../../../src/http.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';

interface Fault {
  readonly services?: (real: Services) => Partial<Services>;
  readonly successor?: string;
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
  const real: Services = {
    ...first,
    // After the kill, each voter asks again from the successor.
    judge: (agent, signal) =>
      Promise.race([first.judge(agent, signal).then(() => killed.promise), killed.promise]).then(() =>
        second.judge(agent, signal),
      ),
  };
  hostTeam(mesh, { ...real, ...fault.services?.(real) });
  await fault.atStart?.(mesh);
  const hosts: Hosts = {
    start: async () => [`ws://127.0.0.1:${(server.address() as AddressInfo).port}`],
    grant: (grant) => mesh.access.grant(grant),
    kill() {
      killed.resolve();
      return 0;
    },
    killAll: async () => void (await fault.whileDown?.(mesh)),
  };
  await tellStory({ hosts, services, narrator: new Narrator((text) => printed.push(text)) }, 5);
}

const faults: readonly [claim: string, fault: Fault][] = [
  ['all who know it', { atStart: async ({ agents }) => agents.get('translator', 'di')['learn']?.('Portuguese') }],
  ['pays the second price', { services: ({ estimate }) => ({ estimate: async (id) => (await estimate(id)) + 1 }) }],
  ['has voted from', { successor: 'host-1' }],
  ['the plan is accepted', { services: ({ judge }) => ({ judge: async (id, signal) => !(await judge(id, signal)) }) }],
  ['near the best value', { services: ({ score }) => ({ score: (id, value) => score(id, value - 1) }) }],
  [
    'none published before',
    { services: ({ translate, publish }) => ({ translate: (id) => translate(id).then(() => publish(id)) }) },
  ],
  ['still tuned', { whileDown: ({ variables }) => variables.get('temperature')?.coordinate({ value: 1.8 }) }],
];

describe("the demo's story", () => {
  it('passes without a fault, and has no check that lacks one below', async () => {
    const printed: string[] = [];
    await play({}, printed);
    const checks = printed.filter((line) => line.includes('✓'));
    expect(checks).toHaveLength(6);
    expect(checks.filter((line) => !faults.some(([claim]) => line.includes(claim)))).toEqual([]);
  });

  it.each(faults)('fails at "%s" when that is false', async (claim, fault) => {
    const printed: string[] = [];
    await expect(play(fault, printed)).rejects.toThrow(/The demo expected .*, but saw /);
    expect(printed.at(-1)).toMatch(new RegExp(`✗.*${claim}`));
  });
});

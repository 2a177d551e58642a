/** Each check of the demo fails when its claim is false. A mesh of one process plays the hosts, with a planted fault. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, it } from 'vitest';
import { assistantWith } from '../../../src/cli/demo/story/assistant.ts';
import type { Hosts } from '../../../src/cli/demo/story/hosts.ts';
import { Narrator } from '../../../src/cli/demo/story/narrator.ts';
import { type Services, serveServices, servicesAt } from '../../../src/cli/demo/story/services.ts';
import { tellStory } from '../../../src/cli/demo/story/story.ts';
import { serveClients } from '../../../src/http.ts';
import { type AccessGrant, createMesh, type Mesh } from '../../../src/index.ts';

interface Fault {
  readonly services?: (real: Services) => Partial<Services>;
  readonly successor?: string;
  readonly grant?: Partial<AccessGrant>;
  readonly whileDown?: (mesh: Mesh, services: Services) => Promise<unknown>;
}

async function play(fault: Fault, printed: string[]): Promise<void> {
  using services = await serveServices(0);
  await using mesh = await createMesh({ logLevel: 'error' });
  await using server = createServer();
  await using _gateway = serveClients(mesh, { server });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const killed = new AbortController();
  const first = servicesAt(services.url, 'host-1');
  const second = servicesAt(services.url, fault.successor ?? 'host-2');
  const real: Services = {
    ...first,
    model: (agent, signal) => (killed.signal.aborted ? second.model(agent, signal) : first.model(agent, killed.signal)),
  };
  mesh.agents.host(assistantWith({ ...real, ...fault.services?.(real) }));
  const hosts: Hosts = {
    start: async () => [`ws://127.0.0.1:${(server.address() as AddressInfo).port}`],
    grant: (grant) => mesh.access.grant({ ...grant, ...fault.grant }),
    kill() {
      killed.abort();
      return 0;
    },
    killAll: async () => void (await fault.whileDown?.(mesh, real)),
  };
  await tellStory({ hosts, services, narrator: new Narrator((text) => printed.push(text)) }, 4);
}

async function approveForBob(mesh: Mesh): Promise<void> {
  for (const { id } of await mesh.workflows.list({ agent: 'assistant/bob', open: true })) {
    await mesh.workflows.get(id).approve('pay', { approved: true });
    await mesh.workflows.get(id).result();
  }
}

const faults: readonly [claim: string, fault: Fault][] = [
  [
    'the charge waits',
    { services: ({ reserve, charge }) => ({ reserve: (id) => charge(id).then(() => reserve(id)) }) },
  ],
  ['The call ended on', { successor: 'host-1' }],
  [
    'the whole answer',
    {
      services: ({ model }) => ({
        async *model(id, signal) {
          for await (const words of model(id, signal)) yield words.replace('train', '');
        },
      }),
    },
  ],
  ['No finished step ran again', { services: ({ charge }) => ({ charge: (id) => charge(id).then(() => charge(id)) }) }],
  ['token is refused', { grant: { agents: [{ prefix: '', can: ['manage'] }] } }],
  ['agents remember', { whileDown: (mesh) => mesh.agents.delete('assistant/user-4') }],
  ['her answer are still there', { whileDown: (mesh) => mesh.streams.get('assistant/ada/Lisbon').pipeFrom(['Your']) }],
  ['still waits', { whileDown: approveForBob }],
  ['He approves', { whileDown: (_, { reserve }) => reserve('assistant/bob') }],
];

describe("the demo's story", () => {
  it('passes without a fault, and has no check that lacks one below', async () => {
    const printed: string[] = [];
    await play({}, printed);
    const checks = printed.filter((line) => line.includes('✓'));
    expect(checks).toHaveLength(8);
    expect(checks.filter((line) => !faults.some(([claim]) => line.includes(claim)))).toEqual([]);
  });

  it.each(faults)('fails at "%s" when that is false', async (claim, fault) => {
    const printed: string[] = [];
    await expect(play(fault, printed)).rejects.toThrow(/The demo expected .*, but saw /);
    expect(printed.at(-1)).toMatch(new RegExp(`✗.*${claim}`));
  });
});

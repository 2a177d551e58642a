/** The placements in which a real Python process hosts the kind. `npm test -- python` sets up its environment, and runs them. */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { serveClients } from '../../../src/http.ts';
import type { AccessGrant } from '../../../src/index.ts';
import { type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';
import type { KindOptions } from './differences.ts';
import { defineVariable, defineWorkflow, member } from './member.ts';
import { idleMs, type Placement } from './placements.ts';

const folder = join(import.meta.dirname, '../../../python');
const interpreter = process.env['QUORATE_TEST_PYTHON'] ?? join(folder, '.venv/bin/python');

const everything = [{ prefix: '', can: ['manage'] }] as const;
const grant: AccessGrant = {
  subject: 'python',
  agents: [
    { prefix: 'member/', can: ['serve', 'invite', 'call', 'read'] },
    { prefix: 'member-visitor/', can: ['serve'] },
  ],
  workflows: [
    { name: 'chore', can: ['serve'] },
    { name: 'errand', can: ['start'] },
  ],
  runs: [{ prefix: '', can: ['start', 'read'] }],
  locks: everything,
  barriers: everything,
  votes: everything,
  auctions: everything,
  variables: [{ name: 'model', can: ['try', 'rate'] }],
};

async function startHost(url: string, token: string, options: KindOptions): Promise<ChildProcess> {
  const host = spawn(interpreter, [join(folder, 'tests/contract_host.py'), JSON.stringify({ ...options, idleMs })], {
    env: { ...process.env, PYTHONPATH: join(folder, 'src'), QUORATE_URL: url, QUORATE_TOKEN: token },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const [said] = await Promise.race([once(host.stdout, 'data'), once(host, 'exit')]);
  assert.match(String(said), /serving/, 'Python has ended before it served.');
  return host;
}

async function endHost(host: ChildProcess, how: 'stop' | 'kill'): Promise<void> {
  if ((host.exitCode ?? host.signalCode) !== null) return;
  if (how === 'kill') host.kill('SIGKILL');
  else host.stdin?.end();
  await once(host, 'exit');
}

/** The first node calls, validates the root and defines `errand`. Python connects to the second. */
const hostedByPython =
  (node: SimulatedNodeOptions, options: KindOptions): Placement =>
  async (logger, seed) => {
    const sim = await simulateMesh({ nodes: [{ logger }, { ...node, logger }], validators: 1, realTime: true, seed });
    const [caller, serving] = sim.nodes;
    defineWorkflow(caller, 'errand');
    defineVariable(serving);
    const server = createServer();
    serveClients(serving, { server });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const token = await caller.access.grant(grant);
    let host = await startHost(url, token, options);
    const replace = async (how: 'stop' | 'kill'): Promise<void> => {
      await endHost(host, how);
      host = await startHost(url, token, options);
    };
    return {
      kind: member('member', options),
      setting: options,
      keyOf: (name) => (options.home === 'byKey' ? `east/${name}` : name),
      ask: (operation) => operation(caller),
      pause: (ms) => sim.advance(ms),
      patienceMs: 60_000,
      faults: { restart: () => replace('stop'), crash: () => replace('kill') },
      async [Symbol.asyncDispose]() {
        await endHost(host, 'stop');
        await sim.stop();
        server.close();
      },
    };
  };

export const pythonPlacements = {
  python: hostedByPython({}, {}),
  'python-zone': hostedByPython({ mode: 'hybrid', zone: 'east' }, { home: 'byKey' }),
  'python-spread': hostedByPython({ home: 'east' }, { home: 'spread' }),
} satisfies Record<string, Placement>;

/** Agents and their states pass between nodes of the last release and of this one, and come from older disks. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import type { AgentContext, AgentKindOptions, createMesh, Mesh, MeshOptions } from '../../src/index.ts';
import { add, hostCounters } from '../mesh/counters.ts';
import { addressOf, directory, meet, node, quiet } from '../mesh/mesh-nodes.ts';
import { releasedPackage } from './releases.ts';

const releases = new Map<string, typeof createMesh>();

beforeAll(async () => {
  for (const commit of ['bfe389bf', '40d65591'] as const) {
    const entry = pathToFileURL(join(await releasedPackage(commit), 'dist/index.js'));
    releases.set(commit, (await import(/* @vite-ignore */ entry.href)).createMesh);
  }
}, 900_000);

async function released(options: MeshOptions, commit = '40d65591'): Promise<Mesh> {
  const mesh = await (releases.get(commit) as typeof createMesh)({ mode: 'cluster', logger: quiet, ...options });
  onTestFinished(() => mesh.stop());
  return mesh;
}

it('disks without a report of the supervisor show which node stopped last', async () => {
  const [early, late] = [{ dataDir: await directory() }, { dataDir: await directory() }];
  let first = hostCounters(await released(early, 'bfe389bf'));
  expect(await add(first)).toBe(1);
  const last = hostCounters(await released({ ...late, bootstrap: [addressOf(first)] }, 'bfe389bf'));
  await meet(first, last);
  await last.agents.move('counter/x', { to: last.id });
  await first.stop();
  expect(await add(last)).toBe(2);
  await last.stop();

  first = hostCounters(await node(early));
  await expect(add(first, 500)).rejects.toThrow('until it has heard from');
  hostCounters(await node({ ...late, bootstrap: [addressOf(first)] }));
  expect(await add(first)).toBe(3);
});

type Notes = { append(length: number): number };

function hostNotes(mesh: Mesh, options: AgentKindOptions<string>): Mesh {
  const notes = ({ state = '', save }: AgentContext<string>) => ({
    async append(length: number) {
      state += 'x'.repeat(length);
      await save(state);
      return state.length;
    },
  });
  mesh.agents.define('notes', notes, options);
  return mesh;
}

const kinds: readonly AgentKindOptions<string>[] = [{}, { consistency: 'strong' }, { idleMs: 60_000 }];

it.each(kinds)('an agent with %j moves between the versions with small and large states', async (options) => {
  const old = hostNotes(await released({ coordination: { validators: ['self'], durable: false } }), options);
  const notesAt = ({ agents }: Mesh) => agents.get<Notes>('notes', 'ada');
  let length = await notesAt(old).append(1);
  const present = hostNotes(await node({ bootstrap: [addressOf(old)] }), options);
  for (const mesh of [old, present]) await expect.poll(() => mesh.agents.plan('notes')[0]?.fitting).toBe(2);
  for (const more of [10, 100_000]) {
    for (const host of [present, old]) {
      await host.agents.move('notes/ada', { to: host.id });
      length += more;
      expect(await notesAt(host).append(more)).toBe(length);
    }
  }
  await present.agents.move('notes/ada', { to: present.id });
  await present.stop();
  expect(await notesAt(old).append(0)).toBe(length);
});

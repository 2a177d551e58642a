/**
 * A process that hosts indexing agents. It joins through the coordinator's address, and the mesh decides which agents
 * run here. It exits when its parent exits.
 */

import { ignoring } from '../../../base/catching.ts';
import { type AgentContext, createMesh } from '../../../index.ts';
import type { Started } from '../processes.ts';
import { capability, type IndexerSettings, kind, library } from './contract.ts';
import { Shards } from './shards.ts';
import type { TextFile } from './term-index.ts';

const settings = JSON.parse(process.argv[2] ?? '') as IndexerSettings;
// Ctrl-C reaches the whole process group. Ignore it: the parent stops this process by disconnecting.
process.on('SIGINT', () => undefined);
let leave = async (): Promise<void> => undefined;
process.once('disconnect', () => void leave().finally(() => process.exit(0)));

const mesh = await createMesh({
  mode: 'cluster',
  discover: false,
  archive: false,
  mesh: settings.mesh,
  name: settings.name,
  zone: settings.zone,
  bootstrap: settings.bootstrap,
});
leave = async () => {
  // The demo is over. Stop the agents, or they would move from one stopping process to the next.
  const here = mesh.agents.list().filter(({ node }) => node === mesh.id);
  await Promise.all(here.map(({ id }) => mesh.agents.stop(id)));
  await mesh.stop();
};

/** Starts an indexing agent. It saves only its batch numbers, and indexes those batches again after a restart. */
async function startIndexer({ state = [], save }: AgentContext<readonly number[]>) {
  const { add, index, search } = new Shards(settings.paceMs, async (batches) => {
    // The agent has moved to another process without this batch. The coordinator detects that.
    await save(batches).catch(ignoring('NOT_REGISTERED'));
  });
  for (const batch of state) add(batch, await mesh.call<readonly TextFile[]>(library, batch));
  return { index, search };
}

mesh.agents.define(kind, startIndexer, {
  // The demo has no validators.
  consistency: 'eventual',
  capabilities: [capability],
  custom: { pid: process.pid },
  placement: { strategy: 'spread' },
});
process.send?.({ node: mesh.id } satisfies Started);

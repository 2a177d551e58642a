import { expect, it } from 'vitest';
import { type AgentContext, defineAgent } from '../../../src/index.ts';
import type { Mesh } from '../../../src/node/mesh.ts';
import { watchSaves } from '../../agents/shared/states/watch-saves.ts';
import { NodesOnDisk } from './nodes-on-disk.ts';

/** As docs/operations/storage.md promises. */
const boundMs = 15 * 60_000;
/** SQLite's thread works in real time. Virtual time stands still meanwhile. */
const forThread = { timeout: 20_000, interval: 250 };
const secrets = /secret:[\w/-]+;/g;
const supervised = ['eventual', 'strong'] as const;
const kinds = ['sleeping', ...supervised];
const sizes = { small: 100, medium: 20_000, large: 200_000 };
const ids = kinds.flatMap((kind) => Object.keys(sizes).map((size) => `${kind}/${size}`));

async function more({ alarms, streams }: Pick<AgentContext, 'alarms' | 'streams'>, id: string): Promise<void> {
  await alarms.set('ring', { delayMs: 86_400_000, input: `secret:alarm/${id};` });
  await alarms.set('soon', { method: 'ring', delayMs: 10, input: `secret:rung/${id};` });
  await streams.get<string>('answer').pipeFrom([`secret:item/${id};`]);
}

function define(mesh: Mesh): void {
  async function write([name, text]: readonly [string, string]): Promise<void> {
    await using doc = await mesh.documents.open(name);
    doc.getMap().set('text', text);
  }
  const sleeping = defineAgent({
    name: 'sleeping',
    state: { text: '' },
    actions: {
      keep({ state }, text: string) {
        state.text = text;
      },
      /** The run of a call keeps its message, so a secret that only the state may hold comes in base64. */
      decode({ state }, base64: string) {
        state.text = atob(base64);
      },
      ring: () => undefined,
      more: (context, id: string) => context.flow.step('more', () => more(context, id)),
      write: ({ flow }, edit: readonly [string, string]) => flow.step('write', () => write(edit)),
    },
    queries: { loaded: ({ state }) => state.text },
  });
  mesh.agents.host(sleeping, { idleMs: 1_000 });
  for (const consistency of supervised) {
    mesh.agents.define(
      consistency,
      (context) => ({
        keep: (text: string) => context.save(text),
        loaded: () => context.state,
        ring: () => undefined,
        more: (id: string) => more(context, id),
        write,
      }),
      { consistency },
    );
  }
}

interface Keeper {
  keep(text: string): void;
  decode(base64: string): void;
  loaded(): unknown;
  more(id: string): void;
  write(edit: readonly [name: string, text: string]): void;
}

/** Stores secrets in all ways, and returns a function that deletes them. */
async function store(mesh: Mesh): Promise<() => Promise<void>> {
  for (const kind of kinds) {
    await mesh.agents.get<Keeper>(kind, 'other').keep(`kept:${kind};`);
    await mesh.agents.get<Keeper>(kind, 'other').write([`${kind}/other`, 'kept']);
    for (const [size, bytes] of Object.entries(sizes)) {
      const agent = mesh.agents.get<Keeper>(kind, size);
      for (const version of [1, 2]) await agent.keep(''.padEnd(bytes, `secret:${kind}/${size}/${version};`));
      await agent.more(`${kind}/${size}`);
      const name = `${kind}/${size}/draft`;
      for (const version of [1, 2]) await agent.write([name, ''.padEnd(bytes, `secret:${name}/${version};`)]);
      // A reader holds a copy too, and leaves one open.
      const copy = await mesh.documents.open(name);
      if (size !== 'small') await copy.close();
    }
  }
  const workflow = mesh.workflows.define('echo', (flow, _: string) => flow.step('step', () => 'secret:step;'));
  const run = await workflow.start('secret:input;');
  await run.result();
  // Rows reach their file with a checkpoint.
  for (let count = 0; count < 128; count++) await mesh.coordination.map('filler').set('key', count);
  return async () => {
    for (const id of ids) expect(await mesh.agents.delete(id)).toBe(true);
    await run.delete();
  };
}

async function expectStored(nodes: NodesOnDisk): Promise<void> {
  const files = (): string[] =>
    [...new Set(nodes.find(secrets).map((found) => found.replace(/.*\/|-wal/g, '')))].sort();
  await expect
    .poll(files, forThread)
    .toEqual(['documents.db', 'feeds.log', 'pbft.log', 'rows.db', 'states.db', 'values.db']);
}

it('an idle node erases what was deleted, keeps the rest, and then writes nothing', async () => {
  await using nodes = new NodesOnDisk(1, 1);
  const mesh = await nodes.start(0);
  define(mesh);
  const erase = await nodes.run(store(mesh));
  await expectStored(nodes);
  await nodes.run(erase());
  await nodes.world.run(boundMs);
  await expect.poll(() => nodes.find(secrets), forThread).toEqual([]);
  // Without workflows and agents, it has no session to renew.
  await nodes.run(mesh.stop());
  const again = await nodes.start(0);
  await nodes.world.run(boundMs);
  const { writes } = nodes;
  await nodes.world.run(boundMs);
  expect(nodes.writes).toBe(writes);
  define(again);
  for (const kind of kinds) {
    expect(await nodes.run(again.agents.get<Keeper>(kind, 'other').loaded())).toBe(`kept:${kind};`);
    expect((await nodes.run(again.documents.open(`${kind}/other`))).getMap().get('text')).toBe('kept');
  }
});

it('what a patch has overwritten is erased, although no host of the agent runs any more', async () => {
  await using nodes = new NodesOnDisk(1, 1);
  const mesh = await nodes.start(0);
  define(mesh);
  const lengths = [sizes.medium, sizes.large];
  const keeper = ({ agents }: Mesh, length: number) => agents.get<Keeper>('sleeping', String(length));
  for (const length of lengths) {
    for (const text of [`secret:base/${length};`, `[secret:patch/${length};]`, ''])
      await nodes.run(keeper(mesh, length).decode(btoa(text + '.'.repeat(length))));
  }
  await nodes.run(mesh.stop());
  using saves = watchSaves();
  const again = await nodes.start(0);
  expect(nodes.find(/secret:patch/g)).not.toEqual([]);
  await nodes.world.run(boundMs);
  await expect.poll(() => nodes.find(secrets), forThread).toEqual([]);
  expect(saves.count('fold')).toBe(2);
  define(again);
  for (const length of lengths) expect(await nodes.run(keeper(again, length).loaded())).toBe('.'.repeat(length));
});

it('a cluster erases without the lost host of the agents, which erases when it is back', {
  tags: ['large'],
}, async () => {
  await using nodes = new NodesOnDisk(5, 4);
  for (const index of [0, 1, 2, 3, 4]) await nodes.start(index);
  const [first, , host, removed, client] = nodes.meshes as [Mesh, Mesh, Mesh, Mesh, Mesh];
  define(host);
  await nodes.world.run(3_000);
  const erase = await nodes.run(store(client));
  await expectStored(nodes);
  await nodes.run(first.coordination.validators.remove(removed.id));
  await nodes.world.run(3_000);
  // The last reply of the validators to the host has a state.
  await nodes.run(client.agents.get<Keeper>('sleeping', 'small').loaded());
  nodes.world.partition(nodes.networks.slice(2, 3));
  await nodes.run(host.stop());
  await nodes.world.run(20_000);
  await nodes.run(erase());
  await nodes.world.run(boundMs);
  await expect.poll(() => nodes.find(secrets, [0, 1, 3, 4]), forThread).toEqual([]);
  expect(nodes.find(secrets, [2])).not.toEqual([]);
  nodes.world.heal();
  await nodes.start(2);
  await nodes.world.run(boundMs);
  await expect.poll(() => nodes.find(secrets), forThread).toEqual([]);
});

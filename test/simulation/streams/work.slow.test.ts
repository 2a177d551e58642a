/** Agents, steps and tasks that die while they write, in whole simulated meshes. */
import { expect, test } from 'vitest';
import { type AgentContext, defineAgent, type Mesh, type StreamEntry } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

const patient = { timeoutMs: 120_000 };
const slow = { timeout: 300_000 };

async function start() {
  const mesh = await simulateMesh({ nodes: Array(3).fill({ logger: quiet }), validators: 1, seed: 1 });
  const [page, ...workers] = mesh.nodes as [Mesh, Mesh, Mesh];
  return { mesh, page, workers };
}

/** The first attempt stalls after one word. */
function scripted(mesh: SimulatedMesh) {
  const writers: Mesh[] = [];
  async function* model(node: Mesh): AsyncGenerator<string> {
    const attempt = writers.push(node);
    yield `first ${attempt}`;
    await mesh.advance(attempt === 1 ? 100_000 : 50);
    yield `second ${attempt}`;
  }
  return { writers, model };
}

const shown = (entry: StreamEntry): unknown => (entry.type === 'item' ? entry.value : `<${entry.type}>`);

/** Reads a stream to its end, and calls `onFirst` at its first item. */
async function watch({ streams }: Mesh, name: string, onFirst: () => void): Promise<unknown[]> {
  const seen: unknown[] = [];
  for await (const entry of streams.get(name).read(patient)) if (seen.push(shown(entry)) === 1) onFirst();
  // Whether the notice comes depends on which lease ends first.
  return seen.filter((one) => one !== '<interrupted>');
}
const retried = ['first 1', '<restart>', 'first 2', 'second 2'];

test('a step that is killed begins its stream again on another node', slow, async () => {
  const { mesh, page, workers } = await start();
  await using _ = mesh;
  const { writers, model } = scripted(mesh);
  for (const node of workers) {
    node.workflows.define('reply', (flow) =>
      flow.step('write', ({ token, signal }) => node.streams.get('reply').pipeFrom(model(node), { token, signal })),
    );
  }
  await page.workflows.start('reply', undefined, patient);
  expect(await watch(page, 'reply', () => mesh.crash(writers[0] as Mesh))).toEqual(retried);
});

test.each(['crash', 'pause'] as const)(
  'so does a task after a %s, and its old token is refused',
  slow,
  async (fault) => {
    const { mesh, page, workers } = await start();
    await using _ = mesh;
    const { writers, model } = scripted(mesh);
    const tokens: number[] = [];
    const attempts = workers.map(async (node) => {
      const task = await node.coordination.tasks('replies').take(patient);
      const { token, signal } = task as NonNullable<typeof task>;
      tokens.push(token);
      await node.streams.get('reply').pipeFrom(model(node), { token, signal });
      await task?.finish();
    });
    const settled = Promise.allSettled(attempts);
    await page.coordination.tasks('replies').add({ input: 'question' });
    expect(await watch(page, 'reply', () => mesh[fault](writers[0] as Mesh))).toEqual(retried);
    mesh.resume(writers[0] as Mesh);
    expect((await settled).map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    await expect(page.streams.get('reply').open({ token: tokens[0] })).rejects.toMatchObject({ code: 'STALE_TOKEN' });
    expect(await page.streams.get('reply').info()).toMatchObject({ state: 'ended', items: 3 });
  },
);

test('so does an agent, and its streams are deleted with it, but not those of an agent below it', slow, async () => {
  const { mesh, page, workers } = await start();
  await using _ = mesh;
  const { writers, model } = scripted(mesh);
  const contexts: AgentContext[] = [];
  for (const node of workers) {
    const factory = (context: AgentContext) => {
      contexts.push(context);
      void Promise.allSettled([context.streams.get('7').pipeFrom(model(node))]);
      return () => undefined;
    };
    node.agents.define('chat', factory, { consistency: 'strong' });
  }
  await page.streams.get('chat/ada/bob/1').append('of another agent');
  await mesh.advance(2_000);
  await page.agents.start('chat', { id: 'chat/ada', ...patient });
  expect(await watch(page, 'chat/ada/7', () => mesh.crash(writers[0] as Mesh))).toEqual(retried);
  const [first, second] = contexts as [AgentContext, AgentContext];
  const stale = page.streams.get('chat/ada/7').open({ token: first.token });
  await expect(stale).rejects.toMatchObject({ code: 'STALE_TOKEN' });
  expect(() => second.streams.get('bob/1')).toThrow(/no slash/);
  const names = async (streams: Pick<Mesh['streams'], 'list'>) => {
    const all: string[] = [];
    for await (const { name } of streams.list()) all.push(name);
    return all;
  };
  expect(await names(second.streams)).toEqual(['chat/ada/7']);
  await page.agents.delete('chat/ada', patient);
  expect(await names(page.streams)).toEqual(['chat/ada/bob/1']);
});

test.each([
  ['crash', 5_000],
  ['stop', 1_000],
  ['partition', 31_000],
] as const)(
  'after a %s of a writer that nobody replaces, readers are told, and then throw',
  slow,
  async (fault, withinMs) => {
    const { mesh, page, workers } = await start();
    await using _ = mesh;
    const [node] = workers as [Mesh, Mesh];
    const writer = await node.streams.get('reply').open();
    await mesh.advance(100_000); // A writer may be silent for longer than its lease.
    await writer.write('half');
    const since = mesh.now;
    if (fault === 'crash') mesh.crash(node);
    else if (fault === 'stop') await node.stop();
    else mesh.partition([node]);
    const loop = page.streams.get('reply').read()[Symbol.asyncIterator]();
    expect([(await loop.next()).value, (await loop.next()).value].map(shown)).toEqual(['half', '<interrupted>']);
    expect(mesh.now - since).toBeLessThan(withinMs);
    await expect(loop.next()).rejects.toMatchObject({ code: 'TIMED_OUT', data: { reason: 'abandoned' } });
    await expect(writer.end()).rejects.toMatchObject({
      code: expect.stringMatching(/STOPPED|NO_QUORUM|UNKNOWN_OUTCOME/),
    });
  },
);

test('an agent that sleeps stays awake while it writes, and its streams outlast its sleep', slow, async () => {
  const { mesh, page, workers } = await start();
  await using _ = mesh;
  const { model } = scripted(mesh);
  const signals: AbortSignal[] = [];
  for (const node of workers) {
    const chat = defineAgent({
      name: 'chat',
      idleMs: 1_000,
      local: ({ signal }) => void signals.push(signal),
      actions: {
        ask: ({ streams, flow }, name: string) => flow.step('ask', () => void streams.get(name).pipeFrom(model(node))),
      },
    });
    node.agents.host(chat);
  }
  await mesh.advance(2_000);
  await page.streams.get('chat/other').append('of no agent');
  await page.call('chat/ada', '1', { method: 'ask', ...patient });
  expect(await watch(page, 'chat/ada/1', () => undefined)).toEqual(['first 1', 'second 1']);
  await mesh.advance(10_000);
  expect(signals.map(({ aborted }) => aborted)).toEqual([true]);
  expect(await page.streams.get('chat/ada/1').info()).toMatchObject({ state: 'ended' });
  await page.agents.deleteAll('chat');
  expect(await page.streams.get('chat/ada/1').info()).toBeUndefined();
  expect(await page.streams.get('chat/other').info()).toBeDefined();
});

test('a hybrid node writes and reads, and its reader catches up after a cut', slow, async () => {
  const nodes = [{ logger: quiet }, { logger: quiet, mode: 'hybrid', zone: 'shop' }] as const;
  await using mesh = await simulateMesh({ nodes, validators: 1, seed: 1 });
  const [office, shop] = mesh.nodes;
  await shop.streams.get('prices').append(1);
  const loop = shop.streams.get('prices').items({ as: 'till' })[Symbol.asyncIterator]();
  expect((await loop.next()).value.value).toBe(1);
  const second = loop.next();
  await mesh.advance(1_000);
  mesh.partition([shop]);
  await office.streams.get('prices').append(2);
  await mesh.advance(60_000);
  mesh.heal();
  expect((await second).value.value).toBe(2);
  await loop.return?.();
});

/** Hosts with long steps of every sort, a rolling deploy of them, and a record of where each step starts. */
import { tool } from 'ai';
import { z } from 'zod';
import { chatsOf, defineChat, stepOf } from '../../../src/ai-sdk.ts';
import { ServingSession } from '../../../src/control/serving/session.ts';
import { declaredCallsOf } from '../../../src/control/serving/verb-calls.ts';
import { Worker } from '../../../src/control/serving/worker.ts';
import { defineAgent, type Flow, type HostOptions, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { partsOf, says } from '../../integrations/ai-sdk/scripted.ts';

export const sorts = ['action', 'tool', 'workflow', 'served-action', 'served-workflow'] as const;
export type Sort = (typeof sorts)[number];

export interface Setting {
  readonly hosts: number;
  readonly seed?: number;
  readonly stepMs?: number;
  /** How many long steps each run takes, one after the other. */
  readonly steps?: number;
  readonly options?: HostOptions;
}

export interface Start {
  readonly host: Mesh;
  readonly at: number;
}

/** Speaks the protocol of a Python process whose code takes `steps` steps. */
function serveAsPython(node: Mesh, steps: number, perform: (key: string) => Promise<void>): Promise<void> {
  const worker = new Worker(undefined, declaredCallsOf(node));
  const session = new ServingSession(node, worker);
  worker.send = (message) => {
    const { type, id, call = -1, key } = message as { type: string; id: number; call?: number; key: string };
    const next = call + 1 < steps ? { type: 'step', call: call + 1, name: 'long', options: {} } : { type: 'end' };
    if (type === 'step') void perform(key).then(() => session.receive([{ type: 'end', id }]));
    else if (type === 'run' || type === 'outcome')
      queueMicrotask(() => session.receive([{ type: 'turn', id, calls: [next] }]));
  };
  return session.serve([
    { type: 'kind', name: 'served-action', idleMs: 30_000, methods: { work: { durable: true } } },
    { type: 'workflow', name: 'served-workflow' },
  ]);
}

/** A model that calls the tool `long` in each of its first `steps` answers. */
function modelOf(steps: number) {
  const doStream = async ({ prompt }: { prompt: { role: string }[] }) => {
    const done = prompt.filter(({ role }) => role === 'tool').length;
    const call = { type: 'tool-call', toolName: 'long', toolCallId: `c${done}`, input: '{}' } as const;
    return { stream: ReadableStream.from(partsOf(done < steps ? [call] : says('Done.'))) };
  };
  return { specificationVersion: 'v4', provider: 'test', modelId: 'long', supportedUrls: {}, doStream } as never;
}

/** The first node validates and calls. The others are hosts, which have run for five minutes. */
export async function fleet({ hosts: count, seed = 1, stepMs = 70_000, steps = 1, options = {} }: Setting) {
  const errors: string[] = [];
  const quiet = () => {};
  const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void errors.push(text) };
  const ofHost = { logger, ...(options.home && { home: 'east' }) };
  const sim = await simulateMesh({ nodes: [{ logger }, ...Array(count).fill(ofHost)], validators: 1, seed });
  const [caller, ...old] = sim.nodes as [Mesh, ...Mesh[]];
  /** By the key of each step. */
  const starts = new Map<string, Start[]>();
  const perform = (host: Mesh, key: string): Promise<void> => {
    starts.set(key, [...(starts.get(key) ?? []), { host, at: sim.now }]);
    return sim.advance(stepMs);
  };
  const work = async (host: Mesh, flow: Flow, name = 'long'): Promise<void> => {
    for (let step = 0; step < steps; step++) await flow.step(name, ({ key }) => perform(host, key));
  };
  const actionOn = (host: Mesh, version = 1, name?: string) =>
    defineAgent({
      name: 'action',
      state: {},
      ...options,
      ...(version > 1 && { stateVersion: version, migrate: (state: object) => state }),
      actions: { work: ({ flow }) => work(host, flow, name) },
      queries: { where: () => host.id },
    });
  const chatOn = (host: Mesh) => {
    const long = tool({ inputSchema: z.object({}), execute: (_, call) => perform(host, `${stepOf(call)?.key}`) });
    return defineChat({ name: 'tool', settings: () => ({ model: modelOf(steps), tools: { long } }) });
  };
  const workflows = new Map<Mesh, { dispose(): Promise<void> }>();
  async function serve(host: Mesh, version = 1, stepName?: string): Promise<Mesh> {
    host.agents.host(actionOn(host, version, stepName));
    host.agents.host(chatOn(host), options);
    workflows.set(
      host,
      host.workflows.define('workflow', (flow) => work(host, flow), { version, since: 1 }),
    );
    await serveAsPython(host, steps, (key) => perform(host, key));
    return host;
  }
  for (const host of old) await serve(host);
  await sim.advance(300_000);
  const action = (key: string) => caller.agents.get(actionOn(caller), `east/${key}`);
  const begin: Record<Sort, (key: string) => Promise<unknown>> = {
    action: (key) => action(key).work.start(),
    tool: (key) => chatsOf(caller, chatOn(caller)).send(`east/${key}`, 'Go'),
    workflow: (key) => caller.workflows.start('workflow', undefined, { id: `workflow-${key}` }),
    'served-action': (key) => caller.call(`served-action/${key}`, undefined, { method: 'work.start' }),
    'served-workflow': (key) => caller.workflows.start('served-workflow', undefined, { id: `served-${key}` }),
  };
  return {
    sim,
    caller,
    old,
    starts,
    errors,
    action,
    workflows,
    serve,
    add: async (version?: number, stepName?: string) => serve(await sim.add(ofHost), version, stepName),
    async begin(some: readonly Sort[], each: number): Promise<void> {
      await Promise.all(some.flatMap((sort) => Array.from({ length: each }, (_, key) => begin[sort](`${key}`))));
      await sim.advance(2_000);
    },
    /** Resolves with the states that the runs have when none is open any more, or after half an hour. */
    async endings(): Promise<Set<string>> {
      const lastAt = sim.now + 1_800_000;
      while (sim.now < lastAt && (await caller.workflows.list({ open: true, limit: 1 })).length > 0)
        await sim.advance(5_000);
      return new Set((await caller.workflows.list({ limit: 1_000 })).map(({ state }) => state));
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}

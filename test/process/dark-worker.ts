/** A node that keeps agents running, and calls those of all nodes without a pause. Says what was acknowledged. */
import { setTimeout as pause } from 'node:timers/promises';
import { type AgentContext, createMesh, isQuorateError, type MeshOptions } from 'quorate';

interface Setup {
  readonly options: MeshOptions;
  /** Agents that are called. */
  readonly agents: readonly string[];
}

export type DarkSaid =
  | { readonly type: 'ready'; readonly address: string }
  /** The agent has saved this number. */
  | { readonly type: 'saved'; readonly id: string; readonly count: number }
  /** It begins a run. */
  | { readonly type: 'begins'; readonly id: string }
  | { readonly type: 'ended'; readonly id: string }
  | { readonly type: 'error'; readonly message: string };

const say = (said: DarkSaid): void => void process.send?.(said);
const silent = (): void => undefined;
const error = (message: string): void => say({ type: 'error', message });
const { options, agents } = JSON.parse(process.argv[2] ?? '') as Setup;
process.on('disconnect', () => process.exit());

const mesh = await createMesh({ ...options, logger: { debug: silent, info: silent, warn: silent, error } });
mesh.agents.define(
  'counter',
  ({ id, state = 0, save }: AgentContext<number>) => {
    say({ type: 'begins', id });
    let count = state;
    return async () => {
      count += 1;
      const counted = count;
      await save(counted);
      return counted;
    };
  },
  { consistency: 'eventual' },
);
say({ type: 'ready', address: mesh.status().addresses[0] as string });

async function use(id: string): Promise<void> {
  const started = await mesh.agents.start('counter', { id });
  for (;;) {
    const count = await mesh.call<number>(started.id, null);
    say({ type: 'saved', id, count });
    await pause(1);
  }
}

/** Agents that are started, and stopped again. */
async function startAndStop(prefix: string): Promise<void> {
  for (let number = 0; ; number++) {
    const id = `${prefix}-${number}`;
    await mesh.agents.start('counter', { id });
    if (await mesh.agents.stop(id)) say({ type: 'ended', id });
    await pause(10);
  }
}

async function goOn(work: () => Promise<void>): Promise<void> {
  for (;;) {
    try {
      await work();
    } catch (thrown) {
      if (!isQuorateError(thrown)) throw thrown; // Others are what killed processes lead to.
      await pause(10);
    }
  }
}

for (const id of agents) void goOn(() => use(id));
void goOn(() => startAndStop(`${mesh.id.slice(-6)}-${Date.now()}`));

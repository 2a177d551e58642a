/** Validators with disks, each a process. The client is an ordinary member. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { Flow } from '../../src/index.ts';
import { ReplicaGroup } from '../pbft/group.ts';
import type { Client, Counters, Input, System } from './system.ts';

export function quorateWith(validators: number): System {
  return {
    missing: () => undefined,
    async serve(place) {
      const group = await ReplicaGroup.start(place.folder, validators, 0);
      place.onEnd(() => group.stop());
      return JSON.stringify({ mesh: group.meshName, bootstrap: group.addresses });
    },
    connect,
  };
}

/** The validator, the agents' host and the caller are three processes. */
export const quorateRemote: System<Counters> = {
  missing: () => undefined,
  async serve(place) {
    const address = await quorateWith(1).serve(place);
    const host = place.own(fork(join(import.meta.dirname, 'quorate-counter.ts'), [address], { cwd: place.folder }));
    const [word] = await Promise.race([once(host, 'message'), once(host, 'close')]);
    if (word !== 'ready') throw new Error('The host of the counters ended before it was ready.');
    return address;
  },
  async connect(address) {
    const { createMesh } = await import('../../src/index.ts');
    const { counter } = await import('./quorate-counter.ts');
    const mesh = await createMesh({ mode: 'cluster', ...JSON.parse(address) });
    return { counters: (method) => (key) => mesh.agents.get(counter, key)[method]() };
  },
};

async function connect(address: string): Promise<Client> {
  const { playersOn } = await import('./quorate-players.ts');
  const { createMesh } = await import('../../src/index.ts');
  const { counter } = await import('./quorate-counter.ts');
  const mesh = await createMesh({ mode: 'cluster', ...JSON.parse(address) });
  const code = async (flow: Flow, steps: number) => {
    let sum = 0;
    for (let n = 0; n < steps; n++) sum += await flow.step(`step ${n}`, () => 1);
    return sum;
  };
  const workflow = mesh.workflows.define('steps', code);
  const optimistic = mesh.workflows.define('optimistic', code, { optimistic: true });
  return {
    async queue(name, concurrency) {
      const tasks = mesh.coordination.tasks<Input, void>(name);
      return {
        add: (inputs) => tasks.add(inputs.map((input) => ({ input }))),
        work: async (handler) => void tasks.work(({ input }) => handler(input), { concurrency }),
        done: async () => (await mesh.coordination.queues()).find(({ queue }) => queue === name)?.tasks.done ?? 0,
      };
    },
    counters(method) {
      const counters = mesh.agents.host(counter);
      return (key) => counters.get(key)[method]();
    },
    players: (onLastHit) => playersOn(mesh, onLastHit),
    runOptimistic: async (steps) => (await optimistic.start(steps)).result(),
    run: async (steps) => (await workflow.start(steps)).result(),
  };
}

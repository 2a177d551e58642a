/** A run of a workflow whose owner is killed three times, always after an effect of which the validators have not heard yet. */
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { createMesh } from '../../src/control/create-mesh.ts';
import { TokenGuard } from '../../src/protocols/coordination/primitives/locks/token-guard.ts';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';
import type { Effect } from './workflow-worker.ts';

const steps = 12;
const killsAt = [3, 6, 9];
const workers = new Map<ChildProcess, string>();

afterEach(() => {
  for (const worker of workers.keys()) worker.kill('SIGKILL');
});

it('has the effect of each step once, and a history that names who was lost', async () => {
  const name = `workflows-${process.pid}`;
  const coordination = { validators: ['self'], durable: false } as const;
  await using mesh = await createMesh({ mode: 'cluster', mesh: name, discover: false, coordination });
  const effects = new Map<string, TokenGuard>();
  const killed: (string | undefined)[] = [];
  const write = ({ key, token, pid }: Effect): void => {
    const guard = effects.get(key) ?? new TokenGuard();
    guard.check(token);
    effects.set(key, guard);
    if (effects.size !== killsAt[killed.length]) return;
    const [worker, node] = [...workers].find(([child]) => child.pid === pid) ?? [];
    killed.push(node);
    worker?.kill('SIGKILL');
  };
  await mesh.registry.register('sink', write, { capabilities: ['sink'] });
  const start = async (): Promise<void> => {
    const worker = fork(join(import.meta.dirname, 'workflow-worker.ts'), [name, ...mesh.status().addresses], {
      execArgv,
    });
    const node = await nextMessage<string>(worker);
    workers.set(worker, node);
  };
  await Promise.all([...killsAt.map(start), start()]);

  const run = await mesh.workflows.start('long', steps);
  await run.result();
  expect([...effects.keys()]).toEqual(Array.from({ length: steps }, (_, step) => `${run.id}/write.${step}`));
  const history = await run.history();
  const nodesOf = (wanted: string) => history.filter(({ what }) => what === wanted).map(({ node }) => node);
  expect(killed).toHaveLength(killsAt.length);
  expect(nodesOf('lost')).toEqual(killed);
  expect(nodesOf('taken')).toHaveLength(killsAt.length + 1);
  expect(nodesOf('done')).toHaveLength(steps);
});

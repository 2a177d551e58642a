/** Real hosts, each with a state directory of its own, whose list names hosts that do not run. */
import { expect, it, onTestFinished, vi } from 'vitest';
import type { MeshOptions } from '../../src/node/options.ts';
import { directory, failure, node, quiet, socketOf } from './mesh-nodes.ts';

it("a host founds without the others only with found: 'now', and is told to remove that afterwards", async () => {
  const gone = await node();
  const bootstrap = [socketOf(gone)];
  await gone.stop();
  vi.stubEnv('QUORATE_STATE_DIR', await directory());
  onTestFinished(() => void vi.unstubAllEnvs());
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (message: string) => void warnings.push(message) };
  const start = (coordination: NonNullable<MeshOptions['coordination']>) =>
    node({ bootstrap, logger, membership: { joinTimeoutMs: 100 }, coordination });
  const reminders = () => warnings.filter((message) => message.includes('founds nothing'));

  const waiting = await start({});
  const { data } = await failure(waiting.coordination.counter('n').add(1, { timeoutMs: 100 }), 'NO_VALIDATORS');
  expect([data['waitingFor'], waiting.health().ready]).toEqual([bootstrap, false]);
  await waiting.stop();

  for (const count of [1, 2]) {
    await using founded = await start({ found: 'now' });
    expect([founded.id, await founded.coordination.counter('n').add(1)]).toEqual([waiting.id, count]);
    expect(reminders()).toHaveLength(count - 1);
  }
});

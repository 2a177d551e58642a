/** A node of any version, which runs the functions that its parent names (`remote-node.ts`). */

import { flushCompileCache } from 'node:module';
import { brakeSteps } from './brake-work.ts';
import { contentSteps, defineLedger } from './contents.ts';
import { holdingSteps } from './holdings.ts';
import { linkSteps } from './link-work.ts';
import { mailSteps } from './mail-work.ts';
import { callSteps } from './open-calls.ts';
import { operatedSteps } from './operated-work.ts';
import { outboxSteps } from './outbox-work.ts';
import { parkedSteps } from './parked-work.ts';
import { shopSteps } from './shop-work.ts';
import { slowDown } from './slow-clock.ts';
import { teamSteps } from './team-work.ts';
import { workloadSteps } from './workload.ts';

/** What a test can ask a node to do. */
const steps = {
  ...contentSteps,
  ...holdingSteps,
  ...workloadSteps,
  ...callSteps,
  ...teamSteps,
  ...shopSteps,
  ...mailSteps,
  ...linkSteps,
  ...brakeSteps,
  ...operatedSteps,
  ...parkedSteps,
  ...outboxSteps,
};
export type Steps = typeof steps;

const { entry, options, now, slowClock } = JSON.parse(process.argv[2] ?? '');
if (slowClock !== undefined) slowDown(slowClock);
if (now !== undefined) {
  const realNow = Date.now;
  const shift = now - realNow();
  Date.now = () => realNow() + shift;
}
const quorate: typeof import('../../src/index.ts') = await import(entry);
const ledger = defineLedger(quorate.defineStateMachine);
const starting = quorate.createMesh({
  mode: 'cluster',
  ...options,
  coordination: { ...options.coordination, machines: [ledger] },
});

async function run(name: string, argument: never): Promise<unknown> {
  const mesh = await starting;
  if (name === 'stop') return mesh.stop();
  return steps[name as 'count']({ mesh, ledger, quorate }, argument);
}

process.on('message', ({ id, name, argument }: { id: number; name: string; argument: never }) => {
  run(name, argument).then(
    (value) => process.send?.({ id, value }),
    (error) => process.send?.({ id, error: { message: error.stack, code: error.code } }),
  );
});
// Node.js would write the cache at exit, but these processes are killed. A failed start is reported to the caller.
starting.then(
  () => flushCompileCache(),
  () => undefined,
);
process.on('disconnect', () => process.exit());
process.send?.({ id: 0 });

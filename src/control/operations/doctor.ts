/** The checks that run inside a node. `quorate doctor` adds those that must run outside it. */
import { type Finding, warn } from '../../finding.ts';
import type { Mesh } from '../../mesh.ts';
import { diagnose } from '../diagnosis/diagnosis.ts';
import { operation } from '../operation.ts';
import { readHeld } from '../overview/agreed.ts';
import { concernsOfWork } from '../overview/concerns.ts';
import { agentsOf } from '../overview/known.ts';

export const doctor = operation({
  name: 'doctor',
  isReading: true,
  summary: 'check a running node, or this machine',
  input: {},
  async run(mesh, _, { facts, signal }) {
    await mesh.infrastructure.limits(); // Refreshes the totals of the limits.
    return [...(await diagnose(mesh, facts, signal)), ...(await checkWork(mesh, signal))];
  },
});

/** Reports failed and stuck work, like the dashboard. These are warnings, because the node itself is healthy. */
async function checkWork(mesh: Mesh, signal: AbortSignal): Promise<Finding[]> {
  const { present, quorum } = mesh.coordination.status();
  // The check of the agreement reports validators that do not answer.
  const held = present.length >= Math.max(1, quorum) ? await readHeld(mesh, signal).catch(() => undefined) : undefined;
  const concerns = concernsOfWork({ queues: [], runs: [], ...held, agents: agentsOf(mesh) });
  return concerns.map(({ what, why, advice = '' }) =>
    warn('work', why === undefined ? what : `${what}: ${why}`, advice),
  );
}

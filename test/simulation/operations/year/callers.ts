/** Callers outside the mesh. They outlive the process that they ask, and repeat a request as the guide allows. */
import { isQuorateError, type Mesh } from '../../../../src/index.ts';
import type { Deployment } from '../deployment.ts';
import { pick } from '../draws.ts';
import type { Program } from '../program.ts';

const transientCodes = [
  'NO_QUORUM',
  'NO_VALIDATORS',
  'NOT_DELIVERED',
  'PEER_UNREACHABLE',
  'STOPPED',
  'TIMED_OUT',
  'UNKNOWN_OUTCOME',
];
const againMs = 2_000;

export type Operation<T> = (mesh: Mesh) => Promise<T>;

class Disconnected extends Error {}

/** Whether a load balancer would send a new connection to this process. */
export const isServing = ({ health, process, signal }: Program): boolean =>
  health?.ready === true && process.isAlive && !process.isPaused && !signal.aborted;

export function askOnce<T>(program: Program | undefined, operation: Operation<T>): Promise<T> {
  if (program?.mesh === undefined) return Promise.reject(new Disconnected('No node is ready.'));
  const { name, mesh, process, ended } = program;
  const lost = ended.then(() => Promise.reject(new Disconnected(`${name} has ended.`)));
  return Promise.race([process.run(async () => operation(mesh)), lost]);
}

/** Asks any node that is ready, and again after each transient error while `goesOn`. */
export async function ask<T>(d: Deployment, operation: Operation<T>, goesOn: () => boolean): Promise<T> {
  for (;;) {
    const program: Program | undefined = pick(d.world.rng, d.programs.filter(isServing));
    try {
      return await askOnce(program, operation);
    } catch (error) {
      d.record.detail(`a caller of ${program?.name} gets ${error}`);
      const isTransient = isQuorateError(error) && transientCodes.includes(error.code);
      if (!((isTransient || error instanceof Disconnected) && goesOn())) throw error;
      await d.sleep(againMs);
    }
  }
}

/** Returns a `goesOn` for the next `ms`. */
export function during({ world }: Deployment, ms: number): () => boolean {
  const deadline = world.now + ms;
  return () => world.now < deadline;
}

/** What must hold for each node, whatever the load: its identity, its health, and how it starts and stops. */
import { isQuorateError, messageOf } from '../../../src/errors.ts';
import type { Mesh } from '../../../src/index.ts';
import type { Deployment } from './deployment.ts';
import type { Program } from './program.ts';
import { type Record, seconds } from './record.ts';

/** What docs/deploy.md tells operators to allow. */
export const longestStopMs = 60_000;
/** A stop among hosts that all answer has nothing to wait for so long. */
const promptStopMs = 10_000;

export function checkStart(record: Record, { name, host }: Program, error: unknown): void {
  const isFair = isQuorateError(error, 'DATA_DIR_UNUSABLE') && record.now <= host.diskFullUntil + 1_000;
  if (isFair) record.say(`  ${name} refuses to start: ${messageOf(error)}`);
  else record.violated('start', `${name} does not start: ${messageOf(error)}`);
}

export function checkStop(record: Record, { name }: Program, askedAt: number): void {
  const tookMs = record.now - askedAt;
  record.say(`  ${name} has stopped`);
  if (tookMs >= (record.wasAtRisk(askedAt, 'split', 'rollback') ? longestStopMs : promptStopMs)) {
    record.violated('stop', `${name} took ${seconds(tookMs)} to stop`);
  }
}

export function watchNode(deployment: Deployment, program: Program, mesh: Mesh): void {
  const { record, load } = deployment;
  const { name, host, process } = program;
  const { dataDir = 'no directory' } = mesh.status();
  record.say(`  ${name} runs as …${mesh.id.slice(-6)} in ${dataDir}`);
  host.identities.add(mesh.id);
  deployment.names.set(mesh.id, host.name);
  if (host.identities.size > host.size) {
    record.violated('identity', `${name} has its old disk, but starts as another node, in ${dataDir}`);
  }
  mesh.on('validators', ({ epoch, validators }) => {
    deployment.sawValidators(`epoch ${epoch}`, validators);
    load.stir();
  });
  mesh.on('stopped', ({ error }) => {
    if (error !== undefined) record.violated('start', `${name} stops by itself: ${error.message}`);
  });
  mesh.on('equivocation', ({ node }) =>
    record.violated('accusation', `${name} calls ${deployment.nameOf(node)} malicious`),
  );
  mesh.on('quarantined', ({ node, reason }) => {
    record.violated('accusation', `${name} quarantines ${deployment.nameOf(node)}: ${reason}`);
  });
  const look = (): void => {
    program.health = mesh.health();
    if (program.health.ready && mesh.coordination.status().validators.length === 0) {
      record.violated('health', `${name} knows no validators, and says that it is ready`);
    }
    process.after(1_000, look);
  };
  look();
}

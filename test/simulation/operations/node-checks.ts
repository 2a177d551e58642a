/** What must hold for each node, whatever the load: its identity, its health, and how it starts and stops. */
import type { NodeHealth } from '../../../src/admin.ts';
import { isQuorateError, type Mesh } from '../../../src/index.ts';
import { type Record, seconds } from './record.ts';

/** The node of a process, and what is known of the disk under it. */
interface Subject {
  readonly name: string;
  readonly host: {
    readonly name: string;
    /** How many processes it runs. */
    readonly size: number;
    /** The nodes that have run from its present disk. */
    readonly identities: Set<string>;
    readonly diskFullUntil: number;
    readonly invitation?: string;
    /** Its disk has lost data, so its node may refuse to start. */
    isDamaged?: boolean;
    /** How often it has refused since its disk was new. */
    refusals: number;
  };
}
export type CheckedHost = Subject['host'];

/** What docs/operations/deploy.md tells operators to allow. */
export const longestStopMs = 60_000;
/** A stop among hosts that all answer has nothing to wait for so long. */
const promptStopMs = 8_000;
/** A hand-over that follows another change of validators may lose a contest of votes, which lasts this long. */
const contestMs = 5_000;

export function checkRefusal(record: Record, { name, host }: Subject, error: unknown): void {
  const isUnusable = isQuorateError(error, 'DATA_DIR_UNUSABLE');
  const isFull = isUnusable && record.now <= host.diskFullUntil + 1_000;
  host.refusals++;
  if (isFull || (host.isDamaged === true && (isUnusable || isQuorateError(error, 'KEY_INVALID'))))
    record.say(`  ${name} refuses to start: ${error}`);
  else record.violated('start', `${name} does not start: ${error}`);
}

export function checkStart(record: Record, { name, host }: Subject, mesh: Mesh): void {
  const { dataDir = 'no directory' } = mesh.status();
  record.say(`  ${name} runs as …${mesh.id.slice(-6)} in ${dataDir}`);
  record.hosts.set(mesh.id, host.name);
  host.identities.add(mesh.id);
  if (host.identities.size > host.size) {
    record.violated('identity', `${name} has its old disk, but starts as another node, in ${dataDir}`);
  }
  mesh.on('stopped', ({ error }) => {
    if (error !== undefined) record.violated('start', `${name} stops by itself: ${error.message}`);
  });
  mesh.on('equivocation', ({ node }) =>
    record.violated('accusation', `${name} calls ${record.hostOf(node)} malicious`),
  );
  mesh.on('quarantined', ({ node, reason }) => {
    record.violated('accusation', `${name} quarantines ${record.hostOf(node)}: ${reason}`);
  });
}

export function checkHealth(
  record: Record,
  { name, host }: Subject,
  mesh: Mesh,
  { ready, findings }: NodeHealth,
): void {
  const lost = findings.find(({ check }) => check.endsWith('votes'));
  if (lost !== undefined && record.counts['bad disks'] === undefined)
    record.violated('health', `no disk has lost anything, and ${name} says that ${lost.found}`);
  // A linked site has no root, whose validators these are.
  if (ready && host.invitation === undefined && mesh.coordination.status().validators.length === 0) {
    record.violated('health', `${name} knows no validators, and says that it is ready`);
  }
}

export function checkStop(record: Record, { name }: Subject, askedAt: number, hasLongCalls: boolean): void {
  const tookMs = record.now - askedAt;
  record.say(`  ${name} has stopped`);
  const isContested = record.validatorChanges.filter((at) => at >= askedAt).length > 1;
  const allowedMs = promptStopMs + (isContested ? contestMs : 0);
  if (tookMs >= (hasLongCalls || record.wasAtRisk(askedAt, 'split') ? longestStopMs : allowedMs)) {
    record.violated('stop', `${name} took ${seconds(tookMs)} to stop`);
  }
}

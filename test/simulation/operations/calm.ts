/** When an operator would say that the mesh is whole again, and what the operator sees then. */
import type { Mesh } from '../../../src/index.ts';
import type { Deployment, Host } from './deployment.ts';

/** Longer than any wait of the product, of which the longest is three minutes for a lost validator. */
export const patienceMs = 240_000;
const lookMs = 250;
/** Time for the latest changes to reach every disk. */
const spreadMs = 1_500;

/** Ends a run whose mesh does not come back. The violation is on record. */
export class Stuck extends Error {}

/** Returns what is still wrong. */
export function trouble({ hosts, record }: Deployment): string | undefined {
  const { members = [], sites = [] } = Object.groupBy(hosts, ({ invitation }) => (invitation ? 'sites' : 'members'));
  const late = sites.flatMap(({ programs }) => programs).find(({ health }) => health?.ready !== true);
  return late === undefined ? troubleOf(members, record) : `the site ${late.name} is not ready`;
}

function troubleOf(hosts: readonly Host[], record: Deployment['record']): string | undefined {
  const programs = hosts.flatMap((host) => host.programs);
  const views = new Set<string>();
  for (const { name, mesh, health } of programs) {
    if (mesh === undefined) return `${name} has not started`;
    const { group, epoch, validators, present, quorum } = mesh.coordination.status();
    if (validators.length === 0) return `${name} knows no validators`;
    if (present.length < quorum) return `${name} sees ${present.length} of ${validators.length} validators`;
    const gone = present.find((id) => !hosts.some(({ identities }) => identities.has(id)));
    if (gone !== undefined) return `${name} still counts on the lost validator of ${record.hostOf(gone)}`;
    views.add(`${group} ${epoch}`);
    const missed = programs.find((other) => other.mesh && mesh.membership.get(other.mesh.id)?.state !== 'alive');
    if (missed !== undefined) return `${name} does not see ${missed.name}`;
    const finding = health?.findings.find(({ unready }) => unready);
    if (finding !== undefined) return `${name} is not ready: ${finding.found}`;
    // An agent with `idleMs` that began in format 5 has a spec, which ends when it first falls asleep.
    const idle = mesh.agents
      .list()
      .find(({ id, state }) => state !== 'running' && !(state === 'ended' && id.includes('/')));
    if (idle !== undefined) return `${name} says that the agent ${idle.id} is ${idle.state}`;
  }
  return views.size > 1 ? 'the nodes follow different validators' : undefined;
}

async function until(deployment: Deployment, problem: () => string | undefined): Promise<void> {
  const { world, record } = deployment;
  const since = world.now;
  let troubledAt = since;
  while (world.now < troubledAt + spreadMs) {
    await deployment.sleep(lookMs);
    const found = problem();
    if (found === undefined) continue;
    troubledAt = world.now;
    if (troubledAt - since < patienceMs) continue;
    record.violated('liveness', `four minutes after all was repaired, ${found}`);
    throw new Stuck();
  }
  record.say('the mesh is whole');
  record.endRisks();
}

/** Waits until all nodes are ready, see each other and follow the same validators. */
export const untilWhole = (deployment: Deployment): Promise<void> => until(deployment, () => trouble(deployment));

/** Waits until there is no problem, and no longer. Returns the one that outlasts `withinMs`. */
export async function lasting(
  deployment: Deployment,
  problem: () => string | undefined,
  withinMs = patienceMs,
): Promise<string | undefined> {
  const deadline = deployment.world.now + withinMs;
  while (problem() !== undefined && deployment.world.now < deadline) await deployment.sleep(lookMs);
  return problem();
}

/** Waits for the health checks of these hosts, which is all that the guide asks of an operator between two steps. */
export async function untilReady(deployment: Deployment, hosts: readonly Host[]): Promise<void> {
  const found = await lasting(deployment, () => {
    const late = hosts.flatMap(({ programs }) => programs).find(({ health }) => health?.ready !== true);
    return late && `${late.name} is not ready: ${late.health?.findings.map(({ found }) => found).join('; ')}`;
  });
  if (found === undefined) return;
  deployment.record.violated('liveness', `after four minutes, ${found}`);
  throw new Stuck();
}

/** Also waits for all validators that the hosts can provide, which is when the mesh can afford to lose a host. */
export function untilRedundant(deployment: Deployment): Promise<void> {
  const { hosts } = deployment;
  const wanted = Math.min(hosts.length, 4);
  const lack = (mesh: Mesh): string | undefined => {
    const { validators, present } = mesh.coordination.status();
    const isFull = hosts.length < 3 || (present.length >= wanted && present.length === validators.length);
    return isFull ? undefined : `${present.length} of ${validators.length} validators run on ${hosts.length} hosts`;
  };
  return until(deployment, () => trouble(deployment) ?? deployment.meshes.map(lack).find(Boolean));
}

/** Returns the hosts of the validators that are running. */
export function validatingHosts({ hosts, meshes }: Deployment): Host[] {
  const { present } = meshes[0]!.coordination.status();
  return hosts.filter(({ identities }) => present.some((id) => identities.has(id)));
}

/** The validator checks of `quorate doctor`: whether a quorum answers, and whether any validator lags. */
import { attempt } from '../../base/catching.ts';
import { type Finding, fail, needed, ok, warn } from '../../base/reporting/finding.ts';
import type { Mesh } from '../../node/mesh.ts';

type Validators = Mesh['coordination']['validators'];
type ValidatorSet = ReturnType<Validators['list']>;
type Health = Awaited<ReturnType<Validators['health']>>;
type Status = ReturnType<Mesh['status']>['coordination'];

const answerWithinMs = 3_000;
/** The number of batches by which two healthy validators may differ. */
export const inFlight = 16;
const check = 'agreement';

/** Advice for a node that has no validators. */
export const founding =
  'The first node that runs without --hybrid and --bootstrap becomes the validator of the mesh. Start such a node, and give its address to the others with --bootstrap.';

export async function diagnoseAgreement(
  { coordination: { validators }, membership }: Mesh,
  { pending, zone }: Status,
  signal: AbortSignal,
  isEdge = true,
): Promise<Finding[]> {
  const set = attempt(() => validators.list(), 'NO_VALIDATORS');
  const ofMesh =
    set === undefined
      ? withoutValidators(pending)
      : checkHealth(set, await validators.health({ timeoutMs: answerWithinMs, signal }), (id) => membership.nameOf(id));
  if (zone === undefined) return [ofMesh];
  const nameOf = (id: string): string => membership.nameOf(id);
  if (!isEdge) return [ofMesh, { ...checkZone(zone, 'home', nameOf), check: 'home agreement' }];
  // A hybrid node keeps working without the rest of the mesh, so this is only a warning.
  const isWell = ofMesh.level !== 'fail' && set !== undefined;
  const found = `the zone keeps working, but mesh-wide operations wait: ${ofMesh.found.replace(decidesNothing, '')}`;
  return [checkZone(zone, 'zone', nameOf), { ...ofMesh, check: 'mesh', ...(!isWell && { level: 'warn', found }) }];
}

/** Checks the validators of the node's own home. A lost quorum is reported by `mesh.health()`, not here. */
export function checkZone(
  { group, validators, present, quorum }: NonNullable<Status['zone']>,
  noun: 'zone' | 'home',
  nameOf: (id: string) => string,
): Finding {
  if (group !== undefined) {
    const found = `${present.length} of ${validators.length} validators of the ${noun} are reachable, ${needed(quorum)}`;
    const missing = validators.filter((id) => !present.includes(id)).map(nameOf);
    return missing.length === 0 ? ok(check, found) : warn(check, found, adviceOnSilent(missing));
  }
  const found = `this node knows no validators of its ${noun} yet`;
  return warn(
    check,
    found,
    `The first node of a ${noun} becomes a validator within seconds. If it does not, check its log.`,
  );
}

const adviceOnSilent = (names: readonly string[]): string =>
  `Check ${names.join(', ')}: the group tolerates fewer failures until they answer.`;

const decidesNothing = 'nothing can be decided: ';

/** Reports a mesh without validators. That is a failure only if commands are waiting for agreement. */
function withoutValidators(pending: number): Finding {
  const found = 'this node knows no validators, so locks, votes and shared data do not work here';
  const advice = `See the 'bootstrap' check: a node learns the validators from other members. ${founding}`;
  return pending === 0 ? warn(check, found, advice) : fail(check, `${found}; commands wait: ${pending}`, advice);
}

function checkHealth({ validators, quorum }: ValidatorSet, all: Health, nameOf: (id: string) => string): Finding {
  const silent = all.filter(({ health }) => health === undefined).map(({ id }) => nameOf(id));
  const answering = validators.length - silent.length;
  const found = `${answering} of ${validators.length} validators answer, ${needed(quorum)}`;
  if (answering < quorum) {
    const advice = `Restart at least ${quorum - answering} of these, or repair the network to them: ${silent.join(', ')}.`;
    // This node has only the id of a validator that it has never connected to.
    const nameless = silent.find((name) => name.startsWith('…'));
    const whose = ` To find out which node is ${nameless}, run 'quorate keygen --data-dir DIR' for the data directory of each node: it prints the id.`;
    return fail(check, `${decidesNothing}${found}`, nameless === undefined ? advice : advice + whose);
  }
  if (silent.length > 0) {
    return warn(check, found, adviceOnSilent(silent));
  }
  const slow = all.filter(({ health }) => health !== undefined && (health.lag > inFlight || !health.active));
  if (slow.length === 0) return ok(check, found);
  const names = slow.map(({ id }) => nameOf(id)).join(', ');
  const advice = "'quorate validators' shows details. If this persists, check their disks and the network.";
  return warn(check, `${names}: behind, or changing the primary`, advice);
}

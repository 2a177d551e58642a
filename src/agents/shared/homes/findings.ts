/** What health says about the homes of kinds. It never makes a node unready, because a restart would not help. */
import { type Finding, fail, warn } from '../../../base/reporting/finding.ts';
import { homeOption } from '../../../work/homes/names.ts';
import { worstOf } from '../policy/findings.ts';
import type { KnownHomes } from './known-homes.ts';

const check = 'home rules';

export const homesFindings = (homes: KnownHomes): Finding[] =>
  worstOf([...ofOwnHome(homes), ...ofStranded(homes), ...ofDefinitions(homes), ...ofRoot(homes), ...ofClosed(homes)]);

/** An obstacle is a reason, and then the advice. */
function failed(what: string, obstacle: string): Finding {
  const [reason, ...advice] = obstacle.split('. ');
  return fail(check, `${what}: ${reason}`, `${advice.join('. ')}.`);
}

function* ofStranded(homes: KnownHomes): Generator<Finding> {
  for (const [kind, names] of homes.directory.stranded) {
    for (const name of names) {
      const conflict = homes.strandingOf(`${kind}/${name}`);
      if (conflict !== undefined) yield failed(`calls to '${kind}/${name}/…' fail`, conflict);
    }
  }
}

function* ofOwnHome({ own, enrolment }: KnownHomes): Generator<Finding> {
  const { obstacle, problem } = enrolment ?? {};
  if (obstacle !== undefined) yield failed('this node runs no agents of its home', obstacle);
  else if (problem !== undefined) yield warn(check, `the root does not list the home '${own?.name}'`, problem);
}

function* ofDefinitions(homes: KnownHomes): Generator<Finding> {
  for (const [kind, { home: defined }] of homes.policies.definitions) {
    const scheme = homes.schemeOf(kind);
    const conflict = homes.conflictOf(kind);
    if (conflict !== undefined) yield failed(`this node runs no agents of the kind '${kind}'`, conflict);
    else if (defined === undefined && scheme !== undefined) {
      const advice = `Its agents stay in their homes. Add ${homeOption(scheme)} to the definition. If no home has such agents, 'quorate homes unset ${kind}' removes the rule.`;
      yield warn(check, `the kind '${kind}' has ${homeOption(scheme)}, and this node's code says none`, advice);
    }
  }
}

function* ofClosed(homes: KnownHomes): Generator<Finding> {
  const advice = "Start a host in another shard, or run 'quorate homes open NAME'.";
  for (const kind of homes.kinds()) {
    if (homes.isClosedEverywhere(kind))
      yield fail(check, `the kind '${kind}' takes no new keys: all homes of its hosts are closed`, advice);
  }
}

function* ofRoot(known: KnownHomes): Generator<Finding> {
  const { homes, problem } = known.directory;
  if (problem !== undefined) yield warn(check, 'the root does not keep all homes and their rules', problem);
  for (const { name, owesAfter, conflicts, isForgotten } of homes.values()) {
    if (owesAfter !== undefined) {
      const advice = `Start its nodes. If it is gone for good, run 'quorate homes forget ${name}'.`;
      yield fail(check, `spread kinds take no new keys: the restored root waits for the home '${name}'`, advice);
    } else if (conflicts > 0 && !isForgotten) {
      const advice = `No running node knew of that home when the root was restored. Calls reach the newer agents; the older ones stay on its disks.`;
      yield warn(check, `${conflicts} keys of the home '${name}' have begun anew in other homes`, advice);
    }
  }
}

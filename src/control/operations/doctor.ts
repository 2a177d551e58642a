/** The checks that run inside a node, and the findings of all others. `quorate doctor` adds those that must run outside it. */
import { ignoring } from '../../base/catching.ts';
import { messageOf } from '../../base/errors.ts';
import { deploysOf } from '../../base/forwarding.ts';
import { surveyOf } from '../../base/reporting/activity.ts';
import { type Finding, ok, warn } from '../../base/reporting/finding.ts';
import type { Mesh } from '../../node/mesh.ts';
import { lacksRoot } from '../default-home.ts';
import { diagnose } from '../diagnosis/diagnosis.ts';
import { checkHomes } from '../diagnosis/homes.ts';
import { ofOtherNodes } from '../diagnosis/other-nodes.ts';
import { readStorage } from '../diagnosis/storage.ts';
import type { Facts } from '../facts.ts';
import { operation } from '../operation.ts';
import { Absence } from '../overview/absence.ts';
import { nothingHeld, readHeld } from '../overview/agreed-state.ts';
import { workAbsent, workUnread } from '../overview/concerns.ts';
import { agentsOf } from '../overview/local-state.ts';
import { diagnoseWork } from '../overview/work-diagnosis.ts';
import { plural } from '../text.ts';

export const doctor = operation({
  name: 'doctor',
  access: 'local',
  isReading: true,
  summary: 'diagnose problems with a node or this machine',
  input: {},
  async run(mesh, _, { facts, signal }) {
    // The parts of a node that is stopping or was replaced answer nothing. That may also begin during the checks.
    const isStopping = (): boolean => mesh.status().state !== 'running';
    const findings = isStopping() ? undefined : await examine(mesh, facts, signal).catch(ignoring(isStopping));
    return findings === undefined || isStopping() ? [...mesh.health().findings] : findings;
  },
});

async function examine(mesh: Mesh, facts: Facts, signal: AbortSignal): Promise<Finding[]> {
  await mesh.infrastructure.limits(); // Refreshes the totals of the limits.
  const storage = await readStorage(mesh, { timeoutMs: 2_000, signal });
  const [findings, { nodes, silent }, { errors }] = await Promise.all([
    diagnose(mesh, facts, signal),
    surveyOf(mesh).findings(signal),
    surveyOf(mesh).activity(signal),
  ]);
  const others = storage.filter(({ check }) => !findings.some((known) => known.check === check));
  const absence = new Absence(mesh);
  const held = await readWork(mesh, signal, absence).catch(messageOf);
  const work = diagnoseWork({
    work: { ...(typeof held === 'string' ? nothingHeld : held), agents: agentsOf(mesh) },
    findings: [...findings, ...nodes.flatMap((node) => node.findings)],
    errors,
    now: Date.now(),
  });
  const isWanted = (finding: Finding): boolean =>
    !work.covers(finding) && !['homes', 'offline'].includes(finding.check);
  const own = [
    ...findings.filter(isWanted),
    ...checkHomes(mesh),
    ...others,
    ...work.findings,
    ...(typeof held === 'string' ? [workUnread(held)] : workAbsent(absence.names)),
    ...(await checkDeployedCode(mesh, signal)),
  ];
  const theirs = nodes.map((one) => ({ ...one, findings: one.findings.filter(isWanted) }));
  return [...own, ...ofOtherNodes({ nodes: theirs, silent }, own, (node) => mesh.membership.nameOf(node))];
}

/** A call that waits while its agent sleeps meets the deployed code only when it wakes. This finds the trouble before. */
async function checkDeployedCode(mesh: Mesh, signal: AbortSignal): Promise<Finding[]> {
  const { checked, isWhole, silent, problems } = await deploysOf(mesh).parkedCalls(signal);
  const [first] = problems;
  const all = "'quorate check FILE' tries all open calls against a module.";
  if (first !== undefined) {
    const count = `${isWhole && silent.length === 0 ? '' : 'At least '}${plural(problems.length, 'waiting call')}`;
    return [warn('deploy', `${count} would break on the deployed code. ${first}`, all)];
  }
  if (silent.length > 0) {
    const names = silent.map((node) => mesh.membership.nameOf(node)).join(', ');
    return [warn('deploy', `Waiting calls were not tried on the code of ${names}: no answer came`, all)];
  }
  if (checked === 0) return isWhole ? [] : [warn('deploy', 'The hosts had no time to try any waiting call', all)];
  return [ok('deploy', `The deployed code fits ${isWhole ? '' : 'the newest '}${plural(checked, 'waiting call')}`)];
}

/** Reads the tasks and workflow runs. Rejects at once if there is not a quorum, instead of waiting for a timeout. */
async function readWork(mesh: Mesh, signal: AbortSignal, absence: Absence): ReturnType<typeof readHeld> {
  const status = mesh.status();
  const { present, quorum } = (lacksRoot(status) && status.coordination.zone) || status.coordination;
  if (present.length < Math.max(1, quorum) && absence.homes.length === 0)
    throw new Error('too few validators are reachable');
  return readHeld(mesh, signal, absence);
}

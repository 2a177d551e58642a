/** Derives the concerns: pending decisions, failures and stuck work, each with a reason and advice. Pure. */

import { isMessageId } from '../../base/access/owned-ids.ts';
import { endOfId } from '../../base/identity/node-id.ts';
import { type Finding, warn } from '../../base/reporting/finding.ts';
import { few } from '../text.ts';
import { act } from './actions.ts';
import { ofFailures, ofPauses, ofReported } from './application-concerns.ts';
import { ofHaltedWork } from './halted-concerns.ts';
import type { Concern, MemberRow, Overview } from './overview.ts';
import { ofQuestions } from './question-concerns.ts';
import { maxEach, maxNamed, type OpenRuns, ofFailedRuns, ofQueues, ofRuns, ofSchedules } from './work-concerns.ts';

type Parts = Pick<
  Overview,
  | 'members'
  | 'agents'
  | 'queues'
  | 'runs'
  | 'schedules'
  | 'holds'
  | 'failures'
  | 'failedTasks'
  | 'pauses'
  | 'workPauses'
> &
  OpenRuns &
  Repaired & {
    readonly agreement: Pick<Overview['agreement'], 'validators' | 'quorum'>;
  };
type Work = Pick<Parts, 'agents' | 'queues' | 'runs' | 'schedules' | 'repaired'>;
/** The checks about owed messages that have nothing to find any more. A node looks only every ten seconds. */
export type Repaired = { readonly repaired?: readonly string[] };

export const isOutdated = ({ check }: Finding, { repaired = [] }: Repaired): boolean =>
  repaired.includes(check.replace(/^(home|zone) /, ''));

/** Checks that are not shown. Most have concerns of their own. Feeds repair themselves, and limits should reject. */
const leftOut = ['members', 'runs', 'zone runs', 'home runs', 'pauses', 'home pauses', 'tasks', 'feeds', 'limits'];
/** The lag in batches at which a validator is reported. Two healthy validators may differ by 16. */
const manyBatches = 64;
/** How long a wait must last to count as stuck. The value is an estimate. */
const stuckAfterMs = 10_000;

const order = ['broken', 'urgent', 'decide', 'doubtful', 'stuck'];

/** A fault of a node or of the quorum comes before all work, because it is the likely cause and prevents the repair. */
function rankOf({ sort, isUrgent, isOfNodes }: Concern): number {
  const rank = order.indexOf(isUrgent && sort !== 'broken' ? 'urgent' : sort);
  return isOfNodes ? rank - order.length : rank;
}

/** Keeps the first concerns of each sort, and sums up the others in one. */
function limited(concerns: Iterable<Concern>): Concern[] {
  return [...Map.groupBy(concerns, ({ sort }) => sort)].flatMap(([sort, all]) => {
    const things = all.splice(maxEach).length;
    return things === 0 ? all : [...all, { sort, what: `${things} more like these are not shown`, things }];
  });
}

export const worstFirst = (concerns: readonly Concern[]): Concern[] =>
  concerns.toSorted((a, b) => rankOf(a) - rankOf(b));

/** Returns all concerns, worst first. `now` should be rounded, so that unchanged concerns compare equal. */
export function concernsOf(findings: readonly Finding[], parts: Parts, now: number): Concern[] {
  const halted = ofHaltedWork(findings);
  const isHalted = ({ about }: Concern): boolean =>
    halted.some((one) => one.about?.sort === about?.sort && one.about?.id === about?.id);
  const ofWork = [
    ...limited(parts.failures === undefined ? ofFailedRuns(parts, now) : ofFailures(parts, now)),
    ...ofPauses(parts),
    ...ofReported(findings, parts),
    ...ofQuestions(parts),
    ...limited(ofRuns(parts)),
    ...ofQueues(parts),
    ...limited(ofSchedules(parts).filter((concern) => !isHalted(concern))),
  ];
  const showsMessages = ofWork.some(({ errors = [] }) => errors.some(({ run }) => isMessageId(run)));
  const isRepeat = ({ check }: Finding): boolean => showsMessages && check.endsWith('messages');
  // Halted work comes before failed work, because nothing else tells of that.
  const all = [
    ...findings
      .filter((finding) => isConcern(finding) && !isRepeat(finding) && !isOutdated(finding, parts))
      .map(concernOf),
    ...ofValidators(parts, findings),
    ...halted,
    ...ofWork.sort((a, b) => (b.count ?? 0) - (a.count ?? 0)),
    ...ofUnready(parts),
    ...ofMembers(parts),
    ...limited(ofAgents(parts)),
    ...limited(ofWaiting(parts, now)),
  ];
  return worstFirst(all);
}

/** Returns the concerns about runs, queues, schedules and agents that have failed or are stuck. */
export function concernsOfWork(work: Work, now: number): Concern[] {
  return [ofRuns(work), ofFailedRuns(work, now), ofQueues(work), ofSchedules(work), ofAgents(work)].flatMap(limited);
}

/** Returns the finding that the work could not be read. */
export function workUnread(why: string): Finding {
  const advice = "Check the validators with 'quorate validators', then run this again.";
  return warn('work', `tasks and workflow runs were not checked: ${why}`, advice);
}

/** Returns the finding that the work of some homes could not be read, if there are any. */
export function workAbsent(homes: readonly string[]): Finding[] {
  const names = few(
    homes.map((name) => name || 'the root'),
    maxNamed,
  );
  const found = `the work in ${names} was not checked: no answer came`;
  return homes.length === 0 ? [] : [warn('work', found, "'quorate homes' shows why.")];
}

function isConcern({ check, level, found, about, halted }: Finding): boolean {
  if (level === 'ok' || (about ?? halted) !== undefined || leftOut.includes(check)) return false;
  // Some connections fail on any network. Report only nodes whose settings prevent them from ever joining.
  return check !== 'refused' || /WRONG_|NOT_ALLOWED/.test(found);
}

export function concernOf({ level, found, advice, since }: Finding): Concern {
  return {
    sort: level === 'fail' ? 'broken' : 'doubtful',
    isOfNodes: level === 'fail',
    what: capital(found),
    advice,
    since,
  };
}

const capital = (text: string): string => text.replace(/^[a-z]/, (letter) => letter.toUpperCase());

const isGone = ({ state }: MemberRow): boolean => state === 'unreachable' || state === 'removed';

/** Reports validators that lag or do not answer, and how many more failures the group tolerates. */
function* ofValidators({ agreement, members }: Parts, findings: readonly Finding[]): Generator<Concern> {
  const { validators, quorum } = agreement;
  for (const { id, lag = 0 } of validators) {
    if (lag < manyBatches) continue;
    const name = members.find((member) => member.id === id)?.name ?? endOfId(id);
    const advice = 'It should catch up by itself. If it does not, check its disk and its network.';
    yield { sort: 'doubtful', what: `${name} is behind the other validators`, advice };
  }
  const silent = silentOnes(agreement);
  if (silent.length === 0 || findings.some(({ check, level }) => check === 'agreement' && level === 'fail')) return;
  const known = members.filter(({ id }) => silent.includes(id));
  const names = few(
    silent.map((id) => known.find((member) => member.id === id)?.name ?? endOfId(id)),
    maxNamed,
  );
  const spare = validators.length - silent.length - quorum;
  const areDown = known.length === silent.length && known.every(isGone);
  const [is, does] = silent.length === 1 ? ['is', 'does'] : ['are', 'do'];
  const meaning =
    spare < 0
      ? 'Nothing can be decided.'
      : spare === 0
        ? 'One more failure stops decisions.'
        : `${spare} more may fail before decisions stop.`;
  yield {
    sort: spare < 0 ? 'broken' : 'doubtful',
    isOfNodes: true,
    isUrgent: true,
    what: `${names} ${areDown ? `${is} down` : `${does} not answer`}. ${meaning}`,
    why: `${validators.length - silent.length} of ${validators.length} validators answer, ${quorum} needed.`,
    advice: adviceOnGone(silent.length),
    since: areDown ? Math.min(...known.map(({ since }) => since)) : undefined,
  };
}

const reasons = new Map<string, string>([
  ['disk', 'its disk is full or failing'],
  ['event loop', 'its process is too busy'],
  ['validator', 'its validator is behind the others'],
  ['home validator', "its home's validator is behind the others"],
]);

/** Reports other members that declare themselves not ready. */
function* ofUnready({ members }: Parts): Generator<Concern> {
  const unready = members.filter((member) => member.unready.length > 0 && !isGone(member) && member.state !== 'left');
  for (const { name, unready: checks } of unready.slice(0, maxEach)) {
    const why = checks.map((check) => reasons.get(check) ?? check).join(', and ');
    const advice = `Run 'quorate doctor' on its machine for details and advice.`;
    yield { sort: 'broken', isOfNodes: true, what: `${name} is not ready: ${why}`, advice };
  }
}

const silentOnes = ({ validators }: Parts['agreement']): string[] =>
  validators.filter(({ view }) => view === undefined).map(({ id }) => id);

const adviceOnGone = (number: number): string =>
  number === 1
    ? 'Restart its process if it has exited. Otherwise check the network to its machine.'
    : 'Restart their processes if they have exited. Otherwise check the network to their machines.';

/** Reports all unreachable nodes as one concern, because one network failure can affect many. */
function* ofMembers({ members, agreement }: Parts): Generator<Concern> {
  // Removed members are reported for as long as the membership remembers them.
  const all = members.filter(isGone);
  const zones = new Set(all.map(({ zone }) => zone));
  const [zone = ''] = zones;
  const ofZone = members.filter((member) => member.zone === zone && member.state !== 'left');
  const isWholeZone = zones.size === 1 && all.length > 1 && ofZone.length === all.length;
  // Unreachable validators are reported by `ofValidators`, or by a finding.
  const silent = silentOnes(agreement);
  const others = all.filter(({ id }) => !silent.includes(id));
  if (others.length === 0) return;
  const gone = isWholeZone ? all : others;
  const names = few(
    gone.map(({ name }) => name),
    maxNamed,
  );
  yield {
    sort: 'doubtful',
    isOfNodes: true,
    isUrgent: true,
    what: isWholeZone ? `Zone ${zone} cannot be reached` : `${names} cannot be reached`,
    why: isWholeZone ? `All ${gone.length} nodes: ${names}` : undefined,
    advice: adviceOnGone(gone.length),
    since: Math.min(...gone.map(({ since }) => since)),
  };
}

function* ofAgents({ agents }: Work): Generator<Concern> {
  for (const { id, kind, error } of agents.filter((agent) => agent.state === 'failed')) {
    const acts = kind === undefined ? [] : [act('Start again', 'agents start', { kind }, { flags: { id } })];
    yield {
      sort: 'broken',
      what: `Agent ${id} failed too often, and is no longer restarted`,
      why: error,
      advice: 'Fix the cause, then start it again.',
      acts,
    };
  }
  const failing = agents.filter(({ state, error }) => state === 'starting' && error !== undefined);
  for (const { id, error } of failing) {
    const advice = `The mesh keeps trying. Fix the cause, or end the agent with 'quorate agents stop'.`;
    yield { sort: 'stuck', what: `Agent ${id} does not run`, why: error, advice };
  }
  const waiting = agents.filter(({ state }) => state === 'waiting');
  for (const hadNode of [false, true]) {
    const some = waiting.filter(({ node }) => (node !== undefined) === hadNode);
    const [first] = some;
    if (first === undefined) continue;
    const ids = some.map(({ id }) => id);
    const [one, many] = hadNode
      ? ['lost its node, and waits for one', 'lost their nodes, and wait for others']
      : ['fits on no node', 'fit on no node'];
    const start = hadNode
      ? 'After a restart, the mesh waits up to 17 s for that node. If this lasts longer, start'
      : 'Start';
    yield {
      sort: 'stuck',
      what: `${few(ids, maxNamed)} ${ids.length === 1 ? one : many}`,
      why: first.error,
      advice: `${start} a node that hosts '${first.kind}', or has room. 'quorate place ${first.kind}' shows what each node lacks.`,
    };
  }
}

/** Reports long waits for a lock or claim. */
function* ofWaiting({ holds, members }: Parts, now: number): Generator<Concern> {
  const nameOf = (node: string): string => members.find(({ id }) => id === node)?.name ?? node.slice(-8);
  const waiting = holds.filter(({ isHeld, since }) => !isHeld && (since === undefined || now - since > stuckAfterMs));
  for (const { name, node, run, agent, purpose, since } of waiting) {
    const holder = holds.find((other) => other.isHeld && other.name === name);
    const by =
      holder === undefined
        ? 'Another owner holds all or part of it.'
        : `${holder.agent ?? holder.run ?? nameOf(holder.node)} has it${holder.purpose ? `: ${holder.purpose}` : ''}.`;
    yield {
      sort: 'stuck',
      what: `${agent ?? run ?? nameOf(node)} waits for ${name}`,
      why: by,
      advice: purpose && `Its purpose: ${purpose}.`,
      since,
    };
  }
}

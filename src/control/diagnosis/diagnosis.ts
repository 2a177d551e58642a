/**
 * The checks of `quorate doctor` that run inside the node: Node.js version, data directory, clock, event loop,
 * connections and rejected input. Each check returns a finding, with advice if something is wrong.
 */

import { type Stats, statSync } from 'node:fs';
import { connect } from 'node:net';
import { homedir } from 'node:os';
import { isAbsolute, relative } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { asMultiaddr } from '../../base/addresses.ts';
import { directOnes } from '../../base/identity/relayed-address.ts';
import { duration } from '../../base/reporting/figures.ts';
import { type Finding, fail, ok, warn } from '../../base/reporting/finding.ts';
import { isKeyExposed, isOpenToOthers, type System, systemOf } from '../../base/system.ts';
import { describeVersion } from '../../base/version.ts';
import { featureGroups } from '../../features/operations.ts';
import type { Mesh } from '../../node/mesh.ts';
import { lacksRoot } from '../default-home.ts';
import type { Facts } from '../facts.ts';
import { checkZone, diagnoseAgreement } from './agreement.ts';
import { describeArchive } from './archive.ts';
import { checkRefusals } from './refusals.ts';
import { diagnoseTuning } from './tuning.ts';

type Status = ReturnType<Mesh['status']>;
type Checkups = Awaited<ReturnType<Mesh['membership']['checkups']>>;

const dialTimeoutMs = 3_000;

export async function diagnose(mesh: Mesh, facts: Pick<Facts, 'options'>, signal: AbortSignal): Promise<Finding[]> {
  const status = mesh.status();
  // If the application did not pass `bootstrap` to `serveControl`, only the failed addresses can be checked.
  const { bootstrap = status.joinFailures.map(({ address }) => address) } = facts.options;
  const { dataDir, mode } = status;
  const identity = mode === 'local' ? 'one process: no identity to keep' : 'a new identity at each start';
  const { findings } = mesh.health();
  const checkups = await mesh.membership.checkups();
  const checks = [
    nodeVersion(),
    checkVersions(mesh),
    ...(dataDir === undefined ? [ok('data', identity)] : checkDataDir(dataDir)),
    checkClock(mesh, checkups),
    await checkEventLoop(status, signal),
    checkListening(status, checkups),
    ...(await Promise.all(bootstrap.map((address) => checkBootstrap(status, asMultiaddr(address), signal)))),
    checkMembers(status),
    ...checkReadiness(mesh),
    await checkFeeds(mesh, signal),
    ...checkRefusals(status),
    checkMailboxes(status),
    ...checkArchives(status),
    ...(await checkValidators(mesh, status, signal)),
    ...(await Promise.all(featureGroups.map((group) => group.diagnose?.(mesh, signal) ?? []))).flat(),
    ...diagnoseTuning(status, mesh.variables.announced(), (node) => mesh.membership.nameOf(node)),
  ];
  // Findings from continuous health monitoring take precedence over these one-off checks.
  return [...findings, ...checks.filter(({ check }) => !findings.some((known) => known.check === check))];
}

async function checkValidators(mesh: Mesh, status: Status, signal: AbortSignal): Promise<Finding[]> {
  const { coordination, mode } = status;
  if (lacksRoot(status) && coordination.zone !== undefined) {
    return [checkZone(coordination.zone, 'home', (id) => mesh.membership.nameOf(id))];
  }
  return diagnoseAgreement(mesh, coordination, signal, mode !== 'cluster');
}

function checkArchives({ coordination, mode }: Status): Finding[] {
  const own = mode === 'hybrid' ? 'zone archive' : 'home archive';
  const found = { archive: describeArchive(coordination), [own]: describeArchive(coordination.zone) };
  return Object.entries(found).flatMap(([check, text]) => (text === undefined ? [] : [ok(check, text)]));
}

export const nodeVersion = (): Finding => ok('node', `Node.js ${process.versions.node}`);

/** Warns about members that run an older version of quorate than others. */
function checkVersions({ membership }: Mesh): Finding {
  const check = 'versions';
  const live = membership.members().filter(({ state }) => state === 'alive' || state === 'suspect');
  const versions = [...new Set(live.map(({ version }) => version))].sort((a, b) => inOrder.compare(a, b));
  const newest = versions.at(-1);
  const old = live.filter(({ version }) => version !== newest);
  const builds = [...new Set(live.filter(({ version }) => version === newest).map(describeVersion))].sort();
  if (old.length === 0) return ok(check, `all nodes run quorate ${firstThree(builds)}`);
  const names = old.map((member) => `${membership.nameOf(member.id)} with ${describeVersion(member)}`);
  const found = `others run quorate ${firstThree(builds)}, and these an older one: ${firstThree(names)}`;
  return warn(check, found, 'Upgrade them. docs/operations/upgrading.md has the steps.');
}

const firstThree = (all: readonly string[]): string =>
  `${all.slice(0, 3).join(', ')}${all.length > 3 ? ` and ${all.length - 3} more` : ''}`;

/** Compares versions numerically, so that 0.10.0 sorts after 0.9.0. */
const inOrder = new Intl.Collator('en', { numeric: true });

/** Checks that other users can neither write to the directory nor read the node key. */
export function checkDataDir(directory: string, system: System = systemOf()): Finding[] {
  const found = tryStat(directory);
  if (found === undefined || !found.isDirectory()) {
    const advice = 'Create it, or name another with --data-dir.';
    return [fail('data', `${directory} is not a directory that can be read`, advice)];
  }
  const isOpen = isOpenToOthers(found.mode, system, 0o022);
  if (isOpen === undefined) {
    const fromHome = relative(homedir(), directory);
    if (!fromHome.startsWith('..') && !isAbsolute(fromHome)) {
      return [ok('data', `${directory} is in this user's profile. Its access list was not checked`)];
    }
    const advice = `Check its access list: icacls "${directory}"`;
    return [warn('data', `${directory} is outside this user's profile, so others may be able to read its key`, advice)];
  }
  const access = isOpen
    ? warn('data', `other users can write to ${directory}`, `chmod 700 ${directory}`)
    : ok('data', `only its owner can write to ${directory}`);
  return [access, checkKey(`${directory}/node.key`)];
}

function checkKey(file: string): Finding {
  const found = tryStat(file);
  if (found === undefined) return warn('key', `${file} does not exist`, 'The next start creates it.');
  if (!isOpenToOthers(found.mode)) return ok('key', `only its owner can read ${file}`);
  if (!isKeyExposed(found)) return ok('key', `only its owner and its group can read ${file}`);
  return fail(
    'key',
    `other users can read ${file}, and use it to impersonate this node`,
    `chmod 600 ${file}; if another user may have read it, delete it and start with a new identity`,
  );
}

function tryStat(path: string): Stats | undefined {
  return statSync(path, { throwIfNoEntry: false });
}

/** The largest acceptable clock difference. Clocks that use a time service differ by milliseconds. */
const wrongMs = 2_000;

/** Compares the wall clock with the neighbours' clocks, and with the monotonic clock since startup. */
function checkClock({ membership }: Mesh, checkups: Checkups): Finding {
  const wrong = checkups.filter(({ clockAheadMs }) => Math.abs(clockAheadMs) > wrongMs);
  const [first] = wrong;
  if (first !== undefined) {
    const { node, clockAheadMs } = first;
    const apart = duration(Math.abs(clockAheadMs));
    const isHere = checkups.length > 1 && wrong.length === checkups.length;
    const found = isHere
      ? `the clock here is ${apart} ${clockAheadMs > 0 ? 'behind' : 'ahead of'} those of ${wrong.length} neighbours`
      : `the clock of ${membership.nameOf(node)} is ${apart} ${clockAheadMs > 0 ? 'ahead of' : 'behind'} the one here`;
    const advice = `${isHere ? 'Correct this clock' : 'Check both clocks'}, and run a time service (chrony, systemd-timesyncd). Clocks decide which of two nodes registered an agent first.`;
    return warn('clock', found, advice);
  }
  const set = Math.round(Date.now() - (performance.timeOrigin + performance.now()));
  if (Math.abs(set) > wrongMs) {
    const found = `the clock has jumped by ${duration(Math.abs(set))} since this process started`;
    return warn('clock', found, 'Run a time service (chrony, systemd-timesyncd) to keep it steady.');
  }
  return ok('clock', checkups.length === 0 ? 'runs evenly' : 'runs evenly, and agrees with those of the neighbours');
}

/** The lag is that of the worst recent pause, which may have been the machine's. It fails only if the pauses go on. */
async function checkEventLoop({ lag }: Status, signal: AbortSignal): Promise<Finding> {
  const ms = Math.round(lag.eventLoopMs);
  const found = `timers fire ${ms} ms late`;
  if (ms < 100) return ok('event loop', found);
  const remedy = 'to a worker thread, or split it into short steps.';
  if (ms >= 1_000 && (await timerLatenessMs(signal)) >= 500) {
    const advice = `A long computation is blocking this process. Move it ${remedy}`;
    return fail('event loop', `this process is busy: ${found}`, advice);
  }
  const advice = `If this repeats, check the load of the machine. Move any long computation ${remedy}`;
  return warn('event loop', `this process is busy: ${found}`, advice);
}

async function timerLatenessMs(signal: AbortSignal): Promise<number> {
  const dueAt = performance.now() + 100;
  await pause(100, undefined, { signal });
  return performance.now() - dueAt;
}

function checkListening({ addresses, mode, links }: Status, checkups: Checkups): Finding {
  if (mode === 'local') return ok('port', 'one process: listens nowhere');
  const direct = directOnes(addresses);
  if (direct.length === 0 && addresses.length > 0) return ok('port', 'listens nowhere; members relay for it');
  if (direct.length === 0 && links?.site !== undefined) {
    const where = links.addresses.length === 0 ? 'nowhere' : `only for its crew, on ${links.addresses.join(', ')}`;
    return ok('port', `listens ${where}; a site dials its hub`);
  }
  if (direct.length === 0) {
    return fail('port', 'listens nowhere', 'No node can join through this one. Give it an address with --listen.');
  }
  const dialled = checkups.flatMap((checkup) => checkup.addresses);
  const [closed] = dialled;
  if (closed !== undefined && dialled.every(({ problem }) => problem !== undefined)) {
    const found = `neighbours cannot connect to this node at ${withoutId(closed.address)}: ${closed.problem}`;
    const advice =
      'Open the port in the firewall, or name the address that others must use with --announce. Until then, members relay for this node.';
    return fail('port', found, advice);
  }
  const tried = closed === undefined ? '' : '; neighbours reach it';
  return ok('port', `listens on ${direct.map(withoutId).join(', ')}${tried}`);
}

const withoutId = (address: string): string => address.replace(/\/p2p\/.*/, '');

async function checkBootstrap({ peers, joinFailures }: Status, address: string, signal: AbortSignal): Promise<Finding> {
  const check = 'bootstrap';
  const id = /\/p2p\/([^/]+)$/.exec(address)?.[1];
  if (peers.some((peer) => peer.id === id)) return ok(check, `${address} is connected`);
  const last = joinFailures.find((failure) => failure.address === address);
  // Only the node has the transport for an address without TCP, so its last attempt decides.
  if (last === undefined && !address.includes('/tcp/')) return ok(check, `${address} answered the node`);
  const port = await dial(address, signal);
  // The address was unreachable earlier but accepts connections now, so that failure is out of date.
  const failure = port.open && last?.code === 'PEER_UNREACHABLE' ? undefined : last;
  const reason = failure === undefined ? undefined : `${failure.code}: ${failure.message}`;
  // A node connects to about ten peers, and the bootstrap node need not be one of them.
  if (port.open && reason === undefined) return ok(check, `${address} answers`);
  if (port.open)
    return fail(check, `${address} answers, but ${reason}`, 'Fix the cause in that message. This node keeps retrying.');
  return warn(
    check,
    `${address} does not answer: ${reason ?? port.why}`,
    'Check the address, and that the node is running. This node keeps retrying.',
  );
}

/** Checks whether the address accepts TCP connections. */
export function dial(address: string, signal: AbortSignal): Promise<{ readonly open: boolean; readonly why: string }> {
  const [, host, port] = /^\/(?:ip4|ip6|dns4|dns6|dns)\/([^/]+)\/tcp\/(\d+)/.exec(address) ?? [];
  if (host === undefined || port === undefined) return Promise.resolve({ open: false, why: 'no TCP address' });
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(port), timeout: dialTimeoutMs });
    const end = (open: boolean, why: string): void => {
      signal.removeEventListener('abort', onAbort);
      socket.destroy();
      resolve({ open, why });
    };
    const onAbort = (): void => end(false, 'cancelled');
    signal.addEventListener('abort', onAbort, { once: true });
    socket.once('connect', () => end(true, ''));
    socket.once('timeout', () => end(false, `no answer within ${dialTimeoutMs} ms`));
    socket.once('error', (error: NodeJS.ErrnoException) => end(false, error.code ?? error.message));
  });
}

function checkMembers({ members, peers, mode }: Status): Finding {
  const known = Object.values(members).reduce((sum, count) => sum + count, 0);
  const found = `${members.alive} alive of ${known} known, ${peers.length} connected`;
  const others = members.alive + members.suspect + members.unreachable - 1;
  if (mode === 'cluster' && others > 0 && peers.length === 0) {
    const advice = 'This node is cut off from every other. Check the network, then the bootstrap addresses.';
    return fail('members', found, advice);
  }
  const doubted = members.suspect + members.unreachable;
  if (doubted === 0) return ok('members', found);
  const advice = "'quorate members' lists them; 'quorate members --why <id>' shows who reported a member, and why.";
  return warn('members', `${found}, ${doubted} suspect or unreachable`, advice);
}

/** Reports other members that declare themselves not ready. */
function checkReadiness({ id: self, membership }: Mesh): Finding[] {
  const all = membership
    .members()
    .filter(({ id, state, unready = [] }) => id !== self && state === 'alive' && unready.length > 0);
  if (all.length === 0) return [];
  const some = all.slice(0, 3).map(({ id, unready = [] }) => `${membership.nameOf(id)} (${unready.join(', ')})`);
  const more = all.length > some.length ? ` and ${all.length - some.length} more` : '';
  return [warn('others', `not ready: ${some.join(', ')}${more}`, "Run 'quorate doctor' on those nodes for advice.")];
}

const secondLookMs = 1_000;

/** Checks replication. Feeds rarely match while nodes write, so a difference counts only if no changes arrive. */
async function checkFeeds(mesh: Mesh, signal: AbortSignal): Promise<Finding> {
  const before = mesh.status();
  if (before.lag.feedsBehind > 0) await pause(secondLookMs, undefined, { signal });
  const { lag, feeds } = mesh.status();
  const found = `${feeds.length} feeds, ${lag.feedsBehind} behind`;
  if (lag.feedsBehind === 0) return ok('feeds', found);
  const ofOthers = (all: Status['feeds']): string => JSON.stringify(all.filter(({ author }) => author !== mesh.id));
  if (ofOthers(feeds) !== ofOthers(before.feeds)) return ok('feeds', `${feeds.length} feeds, changes are arriving`);
  const advice =
    "Replication normally catches up within seconds. If this persists, check 'quorate members' and the network.";
  return warn('feeds', found, advice);
}

/** The queue length at which an agent is reported. It is an estimate: the queue of a hung agent keeps growing. */
const manyWaiting = 100;

function checkMailboxes({ calls: { mailboxes } }: Status): Finding {
  const full = mailboxes.filter(({ queued }) => queued >= manyWaiting);
  const running = mailboxes.reduce((sum, box) => sum + box.running, 0);
  if (full.length === 0) return ok('calls', `${running} in progress, no long queues`);
  return warn(
    'calls',
    full.map(({ agent, queued }) => `${queued} messages wait for agent '${agent}'`).join(', '),
    'The agent is stuck or overloaded. Check what its handlers are waiting for, or register more agents.',
  );
}

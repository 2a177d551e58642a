/**
 * If one more crash would stop a group that once tolerated it, health says so.
 *
 * The checker takes only the seats and the quorum from the nodes. Which validators work, it knows from the machines.
 */
import { lasting } from '../calm.ts';
import type { Deployment } from '../deployment.ts';
import type { Program } from '../program.ts';

const lookMs = 1_000;
/** Enough for the failure detector, and for the three seconds before a finding shows. */
const noticeMs = 25_000;

interface Seats {
  readonly group: string;
  readonly count: number;
  readonly working: readonly Program[];
  /** How many more may crash. */
  readonly margin: number;
}

export function seatsOf(d: Deployment, home: string): Seats | undefined {
  const works = ({ process, host }: Program): boolean =>
    process.isAlive && !process.isPaused && !d.world.isCutOff(host.machine);
  const members = d.hostsOf(home).flatMap(({ programs }) => programs.filter(works));
  const views = members.flatMap(({ mesh }) => {
    const status = mesh?.coordination.status();
    return (home === '' ? status : status?.zone) ?? [];
  });
  const [latest] = views.toSorted((a, b) => b.epoch - a.epoch);
  if (latest?.group === undefined) return undefined;
  const { group, validators, quorum } = latest;
  const working = [...d.programs, ...d.stopping].filter(
    (one) => works(one) && validators.some((id) => id === one.mesh?.id),
  );
  return { group, count: validators.length, working, margin: working.length - quorum };
}

function warns({ health, mesh }: Program, home: string): boolean {
  const isNearest = home === '' || mesh?.status().mode === 'hybrid';
  const checks = isNearest ? /^(zone )?(margin|agreement)$/ : /^home (margin|agreement)$/;
  return health?.findings.some(({ check }) => checks.test(check)) === true;
}

/** Watches the health of each working validator, for as long as the run lasts. */
export async function watchMargins(d: Deployment): Promise<never> {
  const tolerant = new Set<string>();
  let silentMs = new Map<string, number>();
  for (;;) {
    await d.sleep(lookMs);
    const before = silentMs;
    silentMs = new Map();
    for (const home of d.homes) {
      const seats = seatsOf(d, home);
      if (seats === undefined) continue;
      if (seats.margin > 0) tolerant.add(seats.group);
      if (seats.margin > 0 || !tolerant.has(seats.group)) continue;
      const silent = seats.working.filter((program) => !d.stopping.has(program) && !warns(program, home));
      if (silent.length === 0) d.record.count('seconds with a warning of the margin');
      for (const { name } of silent) {
        const subject = `the health of ${name} does not say that one more crash stops the home '${home}'`;
        const forMs = (before.get(subject) ?? 0) + lookMs;
        silentMs.set(subject, forMs);
        if (forMs > noticeMs) d.record.violated('margin', `${subject}: ${inWords(seats)}`);
      }
    }
  }
}

/** Each home that has three hosts comes to tolerate a crash, without the operator's help. */
export async function checkRedundancy(d: Deployment): Promise<void> {
  const weakness = (home: string): string | undefined => {
    const seats = seatsOf(d, home);
    const { length } = d.hostsOf(home);
    if (length < 3 || (seats !== undefined && seats.margin > 0)) return undefined;
    return `the home '${home}' has ${length} hosts, and tolerates no crash: ${seats && inWords(seats)}`;
  };
  const found = await lasting(d, () => d.homes.map(weakness).find(Boolean));
  if (found !== undefined) d.record.violated('redundancy', found);
}

const inWords = ({ working, count }: Seats): string => `${working.length} of ${count} validators work`;

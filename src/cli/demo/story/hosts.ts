/** The processes of the story, as their parent sees them. The parent is no member of their mesh. */
import type { AccessGrant, NodeId, RunTree } from '../../../index.ts';
import type { DemoProcess, DemoProcesses } from '../processes.ts';
import type { Program } from '../program.ts';

export interface Hosts {
  /** Starts all hosts from their data directories, and resolves with their addresses for clients. */
  start(): Promise<readonly string[]>;
  /** Resolves with a token. All hosts must be running. */
  grant(grant: AccessGrant): Promise<string>;
  /** Resolves with the tree of a chain. All hosts must be running. */
  chain(asked: Chain): Promise<RunTree>;
  /** Returns the id of the process that it has killed. */
  kill(name: string): number;
  killAll(): Promise<void>;
  readonly tills: readonly [TillProcess, TillProcess];
}

/** A site of the crew `shop`, which has a link to the hosts. */
export interface TillProcess {
  readonly site: string;
  /** Starts it from its data directory. `neighbour` is where the other one listens. */
  start(cable: Cable, neighbour?: string): Promise<Joined>;
  route(): Promise<Route>;
  grant(grant: AccessGrant): Promise<string>;
  setCable(cable: Cable): Promise<unknown>;
  /** Resolves with the id of the process, when that has ended. */
  kill(): Promise<number>;
}

export interface Cable {
  readonly isCut: boolean;
}

/** How a till reaches the office. */
export interface Route {
  readonly isUp: boolean;
  readonly via?: string | undefined;
}

export interface Chain {
  readonly origin: string;
  readonly isToStop?: boolean;
}

/** A host's one argument, as JSON. */
export interface HostSettings {
  readonly name: string;
  readonly meshName: string;
  /** Has the data directories of all hosts. */
  readonly folder: string;
  readonly servicesUrl: string;
}

/** Sent to a host once all have told their ids. It answers with `Joined`. */
export interface Join {
  readonly validators: readonly NodeId[];
  readonly bootstrap: readonly string[];
  /** Only a till has these. */
  readonly invitation?: string | undefined;
  readonly cable?: Cable;
  readonly neighbour?: string | undefined;
}

/** A host answers with the lines of the invitations. */
export interface Invite {
  readonly sites: readonly string[];
}

export interface Joined {
  /** Where other hosts, or the other till, can dial it. */
  readonly addresses: readonly string[];
  /** Its address for clients. */
  readonly url: string;
}

const names = ['host-1', 'host-2', 'host-3'] as const;
const sites = ['shop.1', 'shop.2'] as const;

export function hostsIn(
  processes: DemoProcesses,
  program: Program,
  settings: Omit<HostSettings, 'name'>,
  signal: AbortSignal,
): Hosts {
  let hosts = new Map<string, DemoProcess>();
  let invitations: Promise<readonly string[]> | undefined;
  const named = (name: string): DemoProcess => hosts.get(name) as DemoProcess;
  const tillAt = (index: 0 | 1, site = sites[index]): TillProcess => ({
    site,
    async start(cable, neighbour) {
      invitations ??= named(names[0]).ask({ sites } satisfies Invite);
      const [lines, till] = await Promise.all([
        invitations,
        processes.start(program, { ...settings, name: site }, signal),
      ]);
      hosts.set(site, till);
      return till.ask({ validators: [], bootstrap: [], invitation: lines[index], cable, neighbour } satisfies Join);
    },
    route: () => named(site).ask({ link: true }),
    grant: (grant) => named(site).ask(grant),
    setCable: (cable) => named(site).ask(cable),
    async kill() {
      named(site).kill();
      await named(site).exited;
      return named(site).pid;
    },
  });
  return {
    async start() {
      const starting = names.map(
        async (name) => [name, await processes.start(program, { ...settings, name }, signal)] as const,
      );
      hosts = new Map(await Promise.all(starting));
      const validators = names.map((name) => named(name).node);
      const join = (name: string, bootstrap: readonly string[]): Promise<Joined> =>
        named(name).ask({ validators, bootstrap } satisfies Join);
      const first = await join(names[0], []);
      const others = await Promise.all(names.slice(1).map((name) => join(name, first.addresses)));
      return [first, ...others].map(({ url }) => url);
    },
    grant: (grant) => named(names[0]).ask(grant),
    chain: (asked) => named(names[0]).ask(asked),
    kill(name) {
      named(name).kill();
      return named(name).pid;
    },
    killAll: () => processes.kill(),
    tills: [tillAt(0), tillAt(1)],
  };
}

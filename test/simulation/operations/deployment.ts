/** Hosts that are set up as docs/operations/deploy.md says, and the single steps that an operator or a fault can take on them. */

import type { Mesh, MeshOptions } from '../../../src/index.ts';
import { type Layout, layouts, linkPort, port } from './layouts.ts';
import type { Load } from './load.ts';
import type { Rng } from './machine/product.ts';
import { type Direction, Machine, type World } from './machine/world.ts';
import type { CheckedHost } from './node-checks.ts';
import { Program } from './program.ts';
import type { Record } from './record.ts';

export interface Setup {
  readonly layout: keyof typeof layouts;
  /** The number of processes on each host. */
  readonly hosts: readonly number[];
  readonly coordination?: MeshOptions['coordination'];
}

export interface Host extends CheckedHost {
  readonly machine: Machine;
  /** Empty while the host is meant to be down. */
  programs: Program[];
  /** When its name resolves. */
  namedAt: number;
  diskFullUntil: number;
  /** The options that give its nodes a home. */
  readonly belongs: Pick<MeshOptions, 'mode' | 'zone' | 'home'> | undefined;
  /** With an invitation, the host is a linked site, and so a mesh of its own. */
  invitation?: string;
  acceptsLinks?: boolean;
}

/** `stop` is SIGTERM, `kill` is SIGKILL, and `power` also loses what was not synced. */
export type Ending = 'stop' | 'kill' | 'power';

/** As `RestartSec` of a service manager. */
const restartMs = 2_000;

export class Deployment {
  readonly world: World;
  readonly record: Record;
  readonly load: Load;
  readonly layout: Layout;
  /** For the operator's choices. */
  readonly rng: Rng;
  /** In the order of the bootstrap list. A host reads the list when it starts. */
  hosts: Host[] = [];
  /** When hosts last began to go down together. */
  downSince = 0;
  /** The processes that have been told to stop, and still run. They are no longer among `programs`. */
  readonly stopping = new Set<Program>();
  readonly #coordination: Setup['coordination'];
  #addresses = 0;

  constructor(world: World, record: Record, load: Load, rng: Rng, { layout, hosts, coordination }: Setup) {
    this.#coordination = coordination;
    this.world = world;
    this.record = record;
    this.load = load;
    this.rng = rng;
    this.layout = layouts[layout];
    const isNamed = ({ programs, namedAt }: Host): boolean => programs.length > 0 && namedAt <= world.now;
    world.names.set('quorate', () => this.hosts.filter(isNamed).map(({ machine }) => machine));
    for (const size of hosts) this.addHost(size);
    record.say(`Layout '${layout}', with processes on each host: ${hosts.join(', ')}`);
  }

  addHost(size = 1, belongs?: Host['belongs']): Host {
    const { world } = this;
    const name = `host${world.machines.length}`;
    const machine = new Machine(world, name, this.newAddress());
    if (this.layout.isForwarded) machine.privateIp = '172.17.0.2';
    const host: Host = {
      name,
      machine,
      size,
      programs: [],
      identities: new Set(),
      refusals: 0,
      namedAt: 0,
      diskFullUntil: -Infinity,
      belongs,
    };
    world.names.set(`${name}.quorate`, () => (host.namedAt <= world.now ? [machine] : []));
    this.hosts.push(host);
    return host;
  }

  newAddress(): string {
    return `10.0.0.${++this.#addresses}`;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.clock.after(ms, resolve));
  }

  /** Announces a step of the operator, and quickens the load around it. */
  does(what: string): void {
    this.record.say(what);
    this.load.stir();
  }

  /** With `earlierMs`, the host's clock starts that long before its last boot, and stays behind. */
  start(host: Host, earlierMs?: number): void {
    this.does(`start ${host.name}${earlierMs === undefined ? '' : `, ${earlierMs} ms before its last boot`}`);
    host.machine.boot(earlierMs);
    for (let index = 0; index < host.size; index++) this.startProgram(host, index);
  }

  startProgram(host: Host, index: number): void {
    const ofMember: MeshOptions = {
      mode: 'cluster',
      listen: [`/ip4/0.0.0.0/tcp/${port + index}`],
      bootstrap: this.layout.list(this.hosts, host),
      announce: this.layout.isForwarded ? [`/ip4/${host.machine.ip}/tcp/${port + index}`] : [],
      networkKey: 'ab'.repeat(32),
      ...(this.#coordination && { coordination: this.#coordination }),
      ...(host.acceptsLinks && { acceptLinks: [`0.0.0.0:${linkPort}`] }),
      ...host.belongs,
    };
    const options = host.invitation === undefined ? ofMember : { link: host.invitation };
    const again = (): void => {
      if (host.programs[index] === program) this.startProgram(host, index);
    };
    const name = host.size === 1 ? host.name : `${host.name}${'abc'[index]}`;
    const program: Program = new Program(this, host, name, options, () => this.world.clock.after(restartMs, again));
    host.programs[index] = program;
  }

  async end(host: Host, how: Ending): Promise<void> {
    this.does(`${{ stop: 'stop', kill: 'kill -9', power: 'cut the power of' }[how]} ${host.name}`);
    const programs = host.programs.splice(0);
    if (how === 'power') host.machine.losePower();
    await Promise.all(programs.map((program) => this.endProgram(program, how)));
  }

  async endProgram(program: Program, how: Ending): Promise<void> {
    if (how === 'stop') {
      this.stopping.add(program);
      await program.stop();
      this.stopping.delete(program);
      return;
    }
    this.record.beginRisk('split');
    program.kill();
  }

  wipe(host: Host): void {
    this.does(`wipe the disk of ${host.name}`);
    host.machine.disk = host.machine.newDisk();
    host.identities.clear();
    host.refusals = 0;
    host.isDamaged = false;
  }

  cutOff(hosts: readonly Host[], dropped: Direction = 'all'): void {
    this.does(hosts.length === 0 ? 'open the firewall' : `drop ${dropped} packets of ${namesOf(hosts)}`);
    this.record.beginRisk('split');
    this.world.cutOff(
      hosts.map(({ machine }) => machine),
      dropped,
    );
  }

  /** The root is `''`. */
  get homes(): string[] {
    return [...new Set(this.hosts.map(homeOf))];
  }

  hostsOf(home: string): Host[] {
    return this.hosts.filter((host) => homeOf(host) === home);
  }

  get programs(): Program[] {
    return this.hosts.flatMap(({ programs }) => programs);
  }

  /** The nodes that have started. */
  get meshes(): Mesh[] {
    return this.programs.flatMap(({ mesh }) => mesh ?? []);
  }
}

export const namesOf = (hosts: readonly Host[]): string => hosts.map(({ name }) => name).join(', ');

export const homeOf = ({ belongs }: Host): string => belongs?.home ?? belongs?.zone ?? '';

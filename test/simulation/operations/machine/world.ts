/** Machines with disks, addresses, names and processes, on the virtual time of a `SimulatedWorld`. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { isIP } from 'node:net';
import { Disk, type File } from './disk.ts';
import type { SimulatedNetwork, SimulatedProcess, Timer } from './product.ts';
import { SimulatedWorld } from './product.ts';

/** The network of one node. Its `host` is `IP:PORT`. */
export type Socket = SimulatedNetwork & { readonly machine: Machine };

/** Which packets of a machine a firewall drops. */
export type Direction = 'all' | 'outgoing' | 'incoming';

export class World extends SimulatedWorld {
  readonly machines: Machine[] = [];
  /** The names that resolve, each to the present addresses of some machines. */
  readonly names = new Map<string, () => readonly Machine[]>();
  /** A process has one event loop for its timers, and the simulated network has one for each of its nodes. */
  readonly owners = new WeakMap<SimulatedProcess, OsProcess>();
  readonly running = new AsyncLocalStorage<OsProcess | undefined>();
  #cutOff: ReadonlySet<Machine> = new Set();
  #dropped: Direction = 'all';

  resolve(name: string): string[] {
    if (isIP(name) !== 0) return [name];
    const found = (this.names.get(name)?.() ?? []).map(({ ip }) => ip);
    const first = this.rng.below(found.length);
    return [...found.slice(first), ...found.slice(0, first)];
  }

  /** Drops packets between these machines and the others, in place of any earlier partition. */
  cutOff(machines: readonly Machine[], dropped: Direction = 'all'): void {
    this.#dropped = dropped;
    this.#cutOff = new Set(machines);
    for (const socket of this.machines.flatMap(({ sockets }) => sockets)) socket.releaseStalled();
  }

  isCutOff(machine: Machine): boolean {
    return this.#cutOff.has(machine);
  }

  override blocked(from: Socket, to: Socket): boolean {
    if (this.isCutOff(from.machine) === this.isCutOff(to.machine)) return false;
    return this.#dropped === 'all' || this.#dropped === (this.isCutOff(from.machine) ? 'outgoing' : 'incoming');
  }

  override listenerAt(host: string): Socket | undefined {
    return this.machineAt(host)?.machine.sockets.find((socket) => socket.host === host && socket.listening);
  }

  /** A machine answers also on a port without a socket. This then returns a stand-in that is good for `blocked`. */
  override machineAt(host: string): Socket | undefined {
    const machine = this.machines.find(({ ip, isOn }) => isOn && host.startsWith(`${ip}:`));
    return machine && (machine.sockets.find((socket) => socket.host === host) ?? ({ machine } as Socket));
  }

  override runAt(process: SimulatedProcess, fire: () => void): void {
    super.runAt(process, () => this.running.run(this.owners.get(process), fire));
  }
}

/** A clock without a battery stands this long after a boot. Otherwise the disk's delays would rarely let a date repeat. */
const startMs = 200;

export class Machine {
  readonly world: World;
  readonly name: string;
  /** The address at which others reach it. */
  ip: string;
  /** Behind a forwarded port, the machine knows only this address. */
  privateIp: string | undefined;
  disk: Disk;
  isOn = true;
  clockAheadMs = 0;
  /** Its processes serve wrong chunks. */
  lies = false;
  /** Its processes do not declare the new format of the agreed state, as those of the last release do not. */
  isOld = false;
  sockets: Socket[] = [];
  readonly processes = new Set<OsProcess>();
  #lastPid = 100;
  /** What its clock showed at the last boot. */
  #bootedAt = 0;
  #standsUntil = 0;

  constructor(world: World, name: string, ip: string) {
    this.world = world;
    this.name = name;
    this.ip = ip;
    this.disk = this.newDisk();
    world.machines.push(this);
  }

  get ownIp(): string {
    return this.privateIp ?? this.ip;
  }

  newDisk(): Disk {
    return new Disk(this.world.clock.wallNow);
  }

  wallNow(): number {
    return Math.max(this.world.clock.wallNow(), this.#standsUntil) + this.clockAheadMs;
  }

  /** With `earlierMs` it has no battery clock: the date is that of its last boot, less so many milliseconds. */
  boot(earlierMs?: number): void {
    if (earlierMs !== undefined) {
      this.#standsUntil = this.world.clock.wallNow() + startMs;
      this.clockAheadMs = this.#bootedAt - earlierMs - this.#standsUntil;
    }
    this.#bootedAt = Math.floor(this.wallNow());
    this.isOn = true;
    this.resetConnections();
  }

  spawn(): OsProcess {
    return new OsProcess(this, ++this.#lastPid);
  }

  /** Peers notice nothing: their connections go silent. */
  losePower(): void {
    this.isOn = false;
    for (const process of this.processes) process.end();
    this.disk.losePower(this.world.rng);
  }

  /** Resets the connections of processes that have ended, as the kernel does. */
  resetConnections(): void {
    const isOver = ({ process }: Socket): boolean => process.state === 'crashed';
    for (const socket of this.sockets.filter(isOver)) socket.resetByCrash();
    this.sockets = this.sockets.filter((socket) => !isOver(socket));
  }
}

export class OsProcess {
  readonly machine: Machine;
  readonly pid: number;
  readonly locks = new Set<File>();
  readonly #loop: SimulatedProcess = {
    state: 'running',
    backlog: [],
    workingOff: false,
    busyMsPerEvent: 0,
    busyUntil: 0,
  };
  readonly #loops: SimulatedProcess[] = [];

  constructor(machine: Machine, pid: number) {
    this.machine = machine;
    this.pid = pid;
    this.own(this.#loop);
    machine.processes.add(this);
  }

  get isAlive(): boolean {
    return this.#loop.state !== 'crashed';
  }

  get isPaused(): boolean {
    return this.#loop.state === 'paused';
  }

  /** SIGSTOP or SIGCONT. */
  signal(what: 'pause' | 'resume'): void {
    for (const process of this.#loops) this.machine.world[what]({ process } as SimulatedNetwork);
  }

  own(loop: SimulatedProcess): void {
    this.#loops.push(loop);
    this.machine.world.owners.set(loop, this);
  }

  after(delayMs: number, fire: () => void): Timer {
    return this.machine.world.schedule(delayMs, this.#loop, fire);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  /** Runs `work` in this process. Never settles if the process ends first. */
  run<T>(work: () => Promise<T>): Promise<T> {
    return new Promise((resolve) => this.after(0, () => resolve(work())));
  }

  /** Ends the process at once. None of its timers, frames or system calls is answered any more. */
  end(): void {
    for (const loop of this.#loops) loop.state = 'crashed';
    for (const file of this.locks) file.isLocked = false;
    this.locks.clear();
    this.machine.processes.delete(this);
    if (this.machine.isOn) this.machine.resetConnections();
  }
}

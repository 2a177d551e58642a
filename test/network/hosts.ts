/**
 * Hosts with addresses of their own on one Linux machine, made of network namespaces on a bridge that leads nowhere else; and what goes wrong
 * between real ones: cuts in both directions or one, loss, delay, connections that a firewall forgot, new addresses.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Public addresses, which libp2p treats differently from those of private networks; nothing leads to the real ones from here. */
const subnet = '11.77.0';
/** The rules of a host: packets that it does not hear, connections that were forgotten, packets lost at random. */
const rules = `
table ip faults {
  set unheard { type ipv4_addr; }
  chain forgotten { }
  chain loss { }
  chain wall { }
  chain heard {
    type filter hook input priority -300;
    ip saddr @unheard drop
    jump forgotten
    jump loss
    jump wall
  }
}`;
const translation = `
table ip translation {
  chain leaving {
    type nat hook postrouting priority 100;
    oifname eth0 masquerade random
  }
}`;

/** Runs a command to its end and gives what it printed. Rejects with what it complained of. */
function run(command: string, args: readonly string[], input = ''): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = execFile(command, args, (error, stdout, stderr) => {
      if (error === null) resolve(stdout);
      else reject(new Error(`'${command} ${args.join(' ')}' failed: ${stderr.trim() || error.message}`));
    });
    // A program that ends without reading tells by its exit code whether that was right.
    child.stdin?.on('error', () => undefined);
    child.stdin?.end(input);
  });
}

/** Says why this machine cannot make such hosts, or gives undefined when it can. */
export async function whyNoHosts(): Promise<string | undefined> {
  if (process.platform !== 'linux') return 'it needs Linux';
  if (process.getuid?.() !== 0) return 'it needs root, for network namespaces';
  try {
    const hosts = await Hosts.create(1);
    await hosts.stop();
    return undefined;
  } catch (error) {
    return `${(error as Error).message} (it needs the packages iproute2 and nftables, and a kernel that lets root make network namespaces)`;
  }
}

export class Hosts {
  readonly #name: string;
  readonly #folder: string;
  readonly #addresses: string[] = [];
  /** Groups whose packets are held back, by their first host. */
  readonly #delays = new Map<number, string>();
  #nextAddress = 0;

  private constructor(name: string, folder: string) {
    this.#name = name;
    this.#folder = folder;
  }

  /** Makes so many hosts, numbered from 0. */
  static async create(count: number): Promise<Hosts> {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-hosts-'));
    const hosts = new Hosts(`quorate-${process.pid}-${folder.slice(-6)}`, folder);
    try {
      await hosts.#ip('netns', 'add', hosts.#hub);
      await hosts.#inHub('link', 'add', 'core', 'type', 'bridge');
      await hosts.#inHub('link', 'set', 'core', 'up');
      for (let host = 0; host < count; host++) await hosts.#add(host);
      return hosts;
    } catch (error) {
      await hosts.stop();
      throw error;
    }
  }

  /** What goes before a command line to run it on a host. */
  command(host: number): readonly string[] {
    return ['ip', 'netns', 'exec', this.#namespace(host)];
  }

  address(host: number): string {
    return this.#addresses[host] as string;
  }

  /** No packet passes between the two groups, until `mend`. */
  async cut(one: readonly number[], other: readonly number[]): Promise<void> {
    await Promise.all([this.deafen(one, other), this.deafen(other, one)]);
  }

  /** The first group does not hear the second; the other direction stays open. */
  async deafen(deaf: readonly number[], to: readonly number[]): Promise<void> {
    const addresses = to.map((host) => this.address(host)).join(', ');
    if (addresses === '') return;
    await Promise.all(deaf.map((host) => this.#nft(host, `add element ip faults unheard { ${addresses} }`)));
  }

  /** The two groups hear each other again. */
  async mend(one: readonly number[], other: readonly number[]): Promise<void> {
    const hear = async (hearing: readonly number[], from: readonly number[]): Promise<void> => {
      const addresses = from.map((host) => this.address(host)).join(', ');
      if (addresses === '') return;
      // Only what is there can be deleted, and what is there can be added again.
      const rule = `element ip faults unheard { ${addresses} }`;
      await Promise.all(hearing.map((host) => this.#nft(host, `add ${rule}\ndelete ${rule}`)));
    };
    await Promise.all([hear(one, other), hear(other, one)]);
  }

  /** A firewall drops the dials of these hosts' ports, and lets their own dials pass. */
  async wall(hosts: readonly number[]): Promise<void> {
    const rule = 'add rule ip faults wall iifname eth0 tcp flags & (syn | ack) == syn drop';
    await Promise.all(hosts.map((host) => this.#nft(host, rule)));
  }

  /** Moves a host into a private network, whose router is another host. Its address is then that of the router. */
  async hide(host: number, router: number): Promise<void> {
    const [inside, outside] = [this.#namespace(host), this.#namespace(router)];
    await this.#ip('-n', inside, 'link', 'delete', 'eth0');
    await this.#ip('link', 'add', 'eth0', 'netns', inside, 'type', 'veth', 'peer', 'name', 'lan', 'netns', outside);
    await this.#ip('-n', outside, 'address', 'add', '192.168.1.1/24', 'dev', 'lan');
    await this.#ip('-n', outside, 'link', 'set', 'lan', 'up');
    await this.#ip('-n', inside, 'address', 'add', '192.168.1.2/24', 'dev', 'eth0');
    await this.#ip('-n', inside, 'link', 'set', 'eth0', 'up');
    await this.#ip('-n', inside, 'route', 'add', 'default', 'via', '192.168.1.1');
    await this.#ip('netns', 'exec', outside, 'sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward');
    await this.#nft(router, translation);
    this.#addresses[host] = this.address(router);
  }

  /** Resolves with the TCP addresses on which a host listens. */
  async listening(host: number): Promise<string[]> {
    const lines = await this.#ip('netns', 'exec', this.#namespace(host), 'ss', '-Htln');
    return lines.split('\n').flatMap((line) => line.split(/\s+/)[3] ?? []);
  }

  /** The host's link carries so much in each direction. */
  async narrow(host: number, mbit: number): Promise<void> {
    const limit = ['root', 'tbf', 'rate', `${mbit}mbit`, 'burst', '16kb', 'latency', '100ms'];
    await run('tc', ['-n', this.#namespace(host), 'qdisc', 'add', 'dev', 'eth0', ...limit]);
    await run('tc', ['-n', this.#hub, 'qdisc', 'add', 'dev', `h${host}`, ...limit]);
  }

  /** Loses so many of a hundred packets at random, of those that these hosts are sent; 0 ends it. */
  async lose(percent: number, hosts: readonly number[]): Promise<void> {
    const rule = percent === 0 ? '' : `\nadd rule ip faults loss numgen random mod 100 < ${percent} drop`;
    await Promise.all(hosts.map((host) => this.#nft(host, `flush chain ip faults loss${rule}`)));
  }

  /**
   * The TCP connections that there are between the two fall silent, and new ones work: what a firewall or a NAT does that lost its state.
   * Gives their number.
   */
  async forget(one: number, other: number): Promise<number> {
    const [here, there] = [this.address(one), this.address(other)];
    const filter = ['-Htn', 'state', 'established', 'src', here, 'dst', there];
    const [netns, ...command] = this.command(one);
    const lines = (await run(netns as string, [...command, 'ss', ...filter])).trim().split('\n').filter(Boolean);
    const ports = lines.map((line) =>
      line
        .trim()
        .split(/\s+/)
        .slice(2, 4)
        .map((end) => end.split(':').at(-1)),
    );
    const drop = (from: string, source: unknown, target: unknown): string =>
      `add rule ip faults forgotten ip saddr ${from} tcp sport ${source} tcp dport ${target} drop`;
    await this.#nft(one, ports.map(([ours, theirs]) => drop(there, theirs, ours)).join('\n'));
    await this.#nft(other, ports.map(([ours, theirs]) => drop(here, ours, theirs)).join('\n'));
    return ports.length;
  }

  /** The host has an address that none had before. */
  async move(host: number): Promise<void> {
    const [netns, ...command] = this.command(host);
    await run(netns as string, [...command, 'ip', 'address', 'flush', 'dev', 'eth0']);
    await this.#settle(host);
  }

  /** Says whether `delay` works: many kernels have no netem, so it takes the Debian packages vde-switch and vde-wirefilter. */
  static canDelay(): boolean {
    return existsSync('/usr/bin/wirefilter') && existsSync('/usr/bin/vde_switch');
  }

  /**
   * Packets between this group and the other hosts take so long in each direction, until `hurry`. The group moves to a bridge of its own, and a
   * program that holds packets back stands between that bridge and the others.
   */
  async delay(ms: number, jitterMs: number, group: readonly number[]): Promise<void> {
    const id = group[0] as number;
    const folder = join(this.#folder, `delay-${id}`);
    await this.#inHub('link', 'add', `far${id}`, 'type', 'bridge');
    for (const [tap, bridge] of [
      [`a${id}`, `far${id}`],
      [`b${id}`, 'core'],
    ] as const) {
      await this.#inHub('tuntap', 'add', 'dev', tap, 'mode', 'tap');
      await this.#inHub('link', 'set', tap, 'master', bridge, 'up');
    }
    await this.#inHub('link', 'set', `far${id}`, 'up');
    const hub = ['netns', 'exec', this.#hub];
    await run('ip', [...hub, 'vde_switch', '--daemon', '--hub', '--tap', `a${id}`, '--sock', folder]);
    const plugs = `${folder}:tap://b${id}`;
    await run('ip', [
      ...hub,
      'wirefilter',
      '--daemon',
      '-v',
      plugs,
      '-d',
      `${ms}+${jitterMs}`,
      '-M',
      `${folder}.manage`,
    ]);
    for (const host of group) await this.#inHub('link', 'set', `h${host}`, 'master', `far${id}`);
    this.#delays.set(id, group.join(' '));
  }

  /** Ends the delay of the group with this first host. */
  async hurry(id: number): Promise<void> {
    for (const host of this.#delays.get(id)?.split(' ') ?? []) {
      await this.#inHub('link', 'set', `h${host}`, 'master', 'core');
    }
    this.#delays.delete(id);
    // Their taps go with them.
    await run('ip', ['netns', 'exec', this.#hub, 'pkill', '-f', join(this.#folder, `delay-${id}`)]).catch(() => '');
    for (const link of [`far${id}`, `a${id}`, `b${id}`]) await this.#inHub('link', 'delete', link).catch(() => '');
  }

  /** Ends every process on the hosts and removes them. */
  async stop(): Promise<void> {
    for (const name of [...this.#addresses.map((_, host) => this.#namespace(host)), this.#hub]) {
      const pids = await run('ip', ['netns', 'pids', name]).catch(() => '');
      for (const pid of pids.split('\n').filter(Boolean)) {
        try {
          process.kill(Number(pid), 'SIGKILL');
        } catch {
          // It has ended since it was listed.
        }
      }
      await run('ip', ['netns', 'delete', name]).catch(() => '');
    }
    await rm(this.#folder, { recursive: true, force: true });
  }

  async #add(host: number): Promise<void> {
    const name = this.#namespace(host);
    await this.#ip('netns', 'add', name);
    this.#addresses.push('');
    await this.#ip(
      'link',
      'add',
      'eth0',
      'netns',
      name,
      'type',
      'veth',
      'peer',
      'name',
      `h${host}`,
      'netns',
      this.#hub,
    );
    await this.#inHub('link', 'set', `h${host}`, 'master', 'core', 'up');
    await this.#ip('-n', name, 'link', 'set', 'lo', 'up');
    await this.#ip('-n', name, 'link', 'set', 'eth0', 'up');
    await this.#settle(host);
    await this.#nft(host, rules);
  }

  async #settle(host: number): Promise<void> {
    const address = `${subnet}.${++this.#nextAddress}`;
    this.#addresses[host] = address;
    await this.#ip('-n', this.#namespace(host), 'address', 'add', `${address}/24`, 'dev', 'eth0');
  }

  get #hub(): string {
    return `${this.#name}-hub`;
  }

  #namespace(host: number): string {
    return `${this.#name}-${host}`;
  }

  #ip(...args: string[]): Promise<string> {
    return run('ip', args);
  }

  #inHub(...args: string[]): Promise<string> {
    return run('ip', ['-n', this.#hub, ...args]);
  }

  async #nft(host: number, text: string): Promise<void> {
    if (text === '') return;
    const [netns, ...command] = this.command(host);
    await run(netns as string, [...command, 'nft', '-f', '-'], text);
  }
}

/** The reference for `mesh`: Debian's Serf, one process per node, with the LAN profile and without encryption. */
import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { quantile } from '../harness.ts';
import { idleCpuPercent } from './idle.ts';

/** Below the ephemeral port range, where connections of other Serf agents could take a port at any moment. */
const firstPort = 21_000;
const addressOf = (index: number, purpose: 'gossip' | 'rpc'): string =>
  `127.0.0.1:${firstPort + 2 * index + (purpose === 'rpc' ? 1 : 0)}`;

class Agent {
  readonly child: ChildProcess;
  /** When it first logged each event. */
  readonly #logged = new Map<string, number>();
  readonly #news = new EventEmitter().setMaxListeners(0);

  constructor(index: number) {
    const flags = [`-node=n${index}`, `-bind=${addressOf(index, 'gossip')}`, `-rpc-addr=${addressOf(index, 'rpc')}`];
    if (index > 0) flags.push(`-join=${addressOf(0, 'gossip')}`);
    const child = spawn('serf', ['agent', ...flags], { stdio: ['ignore', 'pipe', 'inherit'] });
    this.child = child;
    createInterface(child.stdout).on('line', (line) => {
      const [event] = /(EventMember\w+|user-event): \S+/.exec(line) ?? [];
      if (event === undefined || this.#logged.has(event)) return;
      this.#logged.set(event, performance.now());
      this.#news.emit(event);
    });
  }

  async logged(event: string): Promise<number> {
    if (!this.#logged.has(event)) await once(this.#news, event, { signal: AbortSignal.timeout(120_000) });
    return this.#logged.get(event) as number;
  }

  cpuMs(): number {
    const threads = `/proc/${this.child.pid}/task`;
    const nsOf = (thread: string): number =>
      Number.parseInt(readFileSync(`${threads}/${thread}/schedstat`, 'utf8'), 10);
    return readdirSync(threads).reduce((sum, thread) => sum + nsOf(thread) / 1e6, 0);
  }

  rssMB(): number {
    return Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${this.child.pid}/status`, 'utf8'))?.[1]) * 1.024e-3;
  }
}

/** Returns no figures where Serf is not installed. */
export async function measureSerf(count: number): Promise<Record<string, number | null>> {
  if (spawnSync('serf', ['version']).status !== 0) return { serfJoinAllMs: null };
  const agents: Agent[] = [];
  const whenAll = (event: string): Promise<number[]> => Promise.all(agents.map((agent) => agent.logged(event)));
  const mean = (of: (agent: Agent) => number): number => agents.reduce((sum, agent) => sum + of(agent), 0) / count;
  try {
    let lastStartAt = 0;
    for (let index = 0; index < count; index++) {
      lastStartAt = performance.now();
      agents.push(new Agent(index));
      await agents[index]?.logged(`EventMemberJoin: n${index}`);
    }
    const joins = await Promise.all(agents.map((_, index) => whenAll(`EventMemberJoin: n${index}`)));
    const serfJoinAllMs = Math.max(...joins.map((times) => Math.max(...times))) - lastStartAt;
    await delay(5_000);

    const updates: number[] = [];
    for (let round = 0; round < 10; round++) {
      await promisify(execFile)('serf', ['event', `-rpc-addr=${addressOf(0, 'rpc')}`, '-coalesce=false', `e${round}`]);
      const [sentAt = 0, ...seen] = await whenAll(`user-event: e${round}`);
      updates.push(...seen.map((at) => at - sentAt));
    }

    await delay(5_000);
    const serfIdleCpuPercentPerNode = (await idleCpuPercent(() => agents.map((agent) => agent.cpuMs()))) / count;
    const serfRssMBPerNode = mean((agent) => agent.rssMB());

    const killedAt = performance.now();
    agents.pop()?.child.kill('SIGKILL');
    const known = await whenAll(`EventMemberFailed: n${count - 1}`);
    return {
      serfJoinAllMs,
      serfUpdateP50Ms: quantile(updates, 0.5),
      serfUpdateP99Ms: quantile(updates, 0.99),
      serfKillDetectedFirstMs: Math.min(...known) - killedAt,
      serfKillDetectedAllMs: Math.max(...known) - killedAt,
      serfIdleCpuPercentPerNode,
      serfRssMBPerNode,
    };
  } finally {
    for (const { child } of agents) child.kill('SIGKILL');
  }
}

/** One lock that all processes want: holds never overlap, and tokens rise, also across a rollback. */
import type { Lock } from '../../../../src/index.ts';
import type { Record } from '../record.ts';
import { type Client, patience, type Workload } from './workload.ts';

export function locks(record: Record): Workload {
  const holders = new Map<Lock, Client>();
  const tokens = new Set<number>();
  let highest = 0;

  async function hold(client: Client, timeoutMs: number): Promise<string> {
    const { name, mesh, process, signal, rng } = client;
    const before = highest;
    await using lock = await mesh.coordination.lock('L', { leaseMs: 5_000, timeoutMs, signal });
    const { token } = lock;
    if (token <= before) record.violated('tokens', `${name} got token ${token} after ${before} was granted`);
    else if (tokens.has(token)) record.violated('tokens', `${name} got token ${token}, as another holder did`);
    tokens.add(token);
    highest = Math.max(highest, token);
    for (const [other, holder] of holders) {
      if (!holder.process.isAlive) holders.delete(other);
      else if (other.held && lock.held) record.violated('locks', `${name} holds the lock while ${holder.name} does`);
    }
    holders.set(lock, client);
    // Some holds outlast whatever happens next.
    await process.sleep(rng.below(rng.below(4) === 0 ? 3_000 : 100));
    holders.delete(lock);
    return `held token ${token}`;
  }

  return {
    run: (client) => client.repeat(200, () => hold(client, 10_000)),
    verify: async (client) => void (await hold(client, patience.timeoutMs)),
  };
}

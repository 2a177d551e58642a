/**
 * Agents that sleep, fail over and stream, with three validators and two hosts in processes of their own.
 * `npm run bench -- agents [--sleeping 1000000] [--wakes 5000] [--kills 3] [--streams 5000] [--json]`
 * A quick run: `--sleeping 10000 --wakes 1000 --kills 1 --streams 500`.
 *
 * - `--sleeping` (default: 1,000,000): agents at the end, each with a state of 200 bytes. Memory is measured at
 *   100,000, a million, and this size.
 * - `--wakes` (default: 5,000): agents that are woken at each size.
 * - `--kills` (default: 3): hosts that are killed for each failover figure.
 * - `--streams` (default: 5,000): streams of each sort that are opened at once.
 *
 * The agents that are woken are drawn at random from all, and a wrong state fails the run. A failover ends when the
 * agent has saved on the other host and answered. `sleepingFailoverMs` is for a durable agent that is awake. A stream
 * counts as open if it delivered an item before any got its second, and then delivered that too and ended.
 */
import { join } from 'node:path';
import { failoverFigures } from './agents/failover.ts';
import { Hosts } from './agents/hosts.ts';
import { sleepFigures } from './agents/sleep.ts';
import { streamFigures } from './agents/streams.ts';
import { benchArguments, report } from './harness.ts';
import { Group } from './storage/group.ts';

const { json, ...sizes } = benchArguments({ sleeping: 1_000_000, wakes: 5_000, kills: 3, streams: 5_000 });
if (!Object.values(sizes).every((size) => Number.isInteger(size) && size > 0) || sizes.sleeping < 2 * sizes.wakes) {
  console.error('Each size must be a positive integer, and --sleeping at least twice --wakes.');
  process.exit(2);
}

await using group = await Group.start(0);
const hosts = await Hosts.start(group, join(import.meta.dirname, 'agents/host.ts'), String(sizes.streams));
const parts = {
  sleep: () => sleepFigures(group, hosts, sizes.sleeping, sizes.wakes),
  failover: () => failoverFigures(group.mesh, hosts, sizes.kills),
  streams: () => streamFigures(group.mesh, sizes.streams),
};
const figures: Record<string, number | null> = {};
for (const [name, part] of Object.entries(parts)) {
  const began = performance.now();
  const found = await part();
  console.error(`${name}: ${Math.round((performance.now() - began) / 1_000)} s`, found);
  Object.assign(figures, found);
}
await hosts.stop();
await group[Symbol.asyncDispose]();
report('agents', figures, json);

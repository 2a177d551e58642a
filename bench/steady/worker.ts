/** The application's process, or its client's. It answers its parent's requests, and exits if one fails. */
import assert from 'node:assert/strict';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { timed } from '../harness.ts';
import { inParallel } from '../peers/loops.ts';
import { answerParent } from '../peers/worker.ts';
import { itemsOf } from './account.ts';
import { type Agents, type Limits, type Load, runLoad } from './loads.ts';
import type { Application, Call, Setup } from './system.ts';
import { systems } from './systems.ts';

let application: Application;
let call: Call;
const delays = monitorEventLoopDelay({ resolution: 10 });

const forEach = ({ name, count }: Agents, work: (key: string) => Promise<unknown>): Promise<void> =>
  inParallel(count, 128, (n) => work(`${name}-${n}`));

const requests = {
  async host(setup: Setup, address: string): Promise<string> {
    application = await systems[setup.system].host(setup, address);
    call = application.call;
    delays.enable();
    return application.clientAddress;
  },
  async connect(setup: Setup, clientAddress: string): Promise<void> {
    call = await systems[setup.system].connect(setup, clientAddress);
  },
  fill: (agents: Agents, bytes: number) => forEach(agents, (key) => call(key, 'fill', itemsOf(bytes))),
  run: (load: Load, limits: Limits, before: number) => runLoad(call, load, limits, before),
  async total(agents: Agents): Promise<number> {
    const totals: number[] = [];
    await forEach(agents, async (key) => totals.push(await call(key, 'total')));
    return totals.reduce((sum, total) => sum + total, 0);
  },
  async wakeMs(key: string): Promise<number> {
    await application.sleep?.(key);
    return timed(() => call(key, 'total'));
  },
  /** Returns the longest delay of the event loop since the last such request. */
  pauseMs(): number {
    const longest = delays.max / 1e6;
    delays.reset();
    return longest;
  },
  checkHistory: (count: number) => application.checkHistory(count),
  storedBytes: () => application.storedBytes?.() ?? assert.fail('This system does not count its stored bytes.'),
};
export type Requests = typeof requests;

answerParent(requests);

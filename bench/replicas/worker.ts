/** The process of one zone's application, or that of the clients of all zones. */
import assert from 'node:assert/strict';
import { answerParent } from '../peers/worker.ts';
import { Callers, type Limits } from './callers.ts';
import type { Job } from './jobs.ts';
import type { Setup } from './system.ts';
import { systems } from './systems.ts';

/** One zone's part of a round. */
export interface Share {
  readonly zone: number;
  readonly callers: number;
  readonly limits: Limits;
}

const byZone = new Map<number, Callers>();

const callersOf = (zone: number): Callers => byZone.get(zone) ?? assert.fail(`Zone ${zone} is not called from here.`);

const requests = {
  async host(setup: Setup, zone: number, address: string): Promise<string> {
    const { call, clientAddress } = await systems[setup.system].host(setup, address);
    byZone.set(zone, new Callers(`member${zone}`, call));
    return clientAddress;
  },
  async connect(setup: Setup, clientAddresses: readonly string[]): Promise<void> {
    for (const [zone, address] of clientAddresses.entries()) {
      byZone.set(zone, new Callers(`client${zone}`, await systems[setup.system].connect(setup, address)));
    }
  },
  async touchAll(job: Job): Promise<void> {
    await Promise.all([...byZone.values()].map((callers) => callers.touchAll(job)));
  },
  async run(job: Job, shares: readonly Share[]): Promise<number[]> {
    const times = shares.map(({ zone, callers, limits }) => callersOf(zone).run(job, callers, limits));
    return (await Promise.all(times)).flat();
  },
};
export type Requests = typeof requests;

answerParent(requests);

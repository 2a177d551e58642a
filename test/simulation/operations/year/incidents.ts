/** The events whose cost `npm run bench -- uptime` measures on three machines, and how often it assumes each. */
import * as act from '../actions.ts';
import type { Deployment, Host } from '../deployment.ts';
import { shuffled } from '../draws.ts';
import { deploy, replaceDisk, restartMs, scaleIn, scaleOut } from './operator.ts';

export const probesPerSecond = 6;

export interface Incident {
  readonly perYear: number;
  run(d: Deployment, victim: Host): Promise<void>;
}

const minute = 60_000;

export const incidents: Record<string, Incident> = {
  deploy: { perYear: 3_650, run: (d) => deploy(d, shuffled(d.rng, d.hosts)) },
  scaling: {
    perYear: 365,
    async run(d) {
      const added = await scaleOut(d, undefined, 2);
      await d.sleep(minute);
      await scaleIn(d, added);
    },
  },
  reboot: { perYear: 36, run: (d, host) => act.restart(d, host, 'stop', minute) },
  crash: { perYear: 36, run: (d, host) => act.restart(d, host, 'kill', restartMs) },
  powerLoss: { perYear: 3, run: (d, host) => act.restart(d, host, 'power', minute) },
  lostDisk: { perYear: 1, run: (d, host) => replaceDisk(d, host, 'power', minute) },
  hang: { perYear: 6, run: (d, host) => act.hang(d, host, minute / 2) },
  slowDisk: { perYear: 12, run: (d, host) => act.slowDisk(d, host, 500, minute) },
  clockStep: { perYear: 6, run: (d, host) => act.stepClock(d, host, (d.rng.below(2) - 0.5) * minute, minute) },
  partition: { perYear: 3, run: (d, host) => act.partition(d, [host], minute) },
  oneWayCut: {
    perYear: 1,
    run: (d, host) => act.partition(d, [host], minute, d.rng.below(2) ? 'outgoing' : 'incoming'),
  },
  blackout: {
    perYear: 0.5,
    async run(d) {
      await act.endAll(d, d.hosts, 'power');
      await d.sleep(minute);
      await act.startAll(d, shuffled(d.rng, d.hosts), 5_000);
    },
  },
};

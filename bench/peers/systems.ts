import { bullmq } from './bullmq.ts';
import { dbos } from './dbos.ts';
import { quorateRemote, quorateWith } from './quorate.ts';
import { restate } from './restate.ts';
import { rivet } from './rivet.ts';

export const systems = { quorate: quorateWith(1), quorate3: quorateWith(3), bullmq, dbos, restate };
export type SystemName = keyof typeof systems;

/** Rivet, and Quorate with a remote caller, take part only in the durable calls. */
export const allSystems = { ...systems, quorateRemote, rivet };

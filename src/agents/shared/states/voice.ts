/** Tells the reducers of votes, auctions and barriers which node speaks for an agent. */
import type { RowReader, Voice } from '../../../protocols/store/declare.ts';
import { validHoldOf } from '../../../work/holds.ts';
import { hostsOf } from '../../../work/host-lists.ts';
import { exists, savesOf } from './saves.ts';
import { isFenced } from './version-vector.ts';

export function voiceOf(agent: string, rows: RowReader): Voice | undefined {
  const held = validHoldOf(rows, agent)?.node;
  const hosts = hostsOf(rows, agent);
  // A kind's list of hosts also covers ids without an agent, and records that other nodes have yet to lose.
  if (hosts !== undefined) return { holder: hosts.find((node) => node === held), hosts };
  return agent.includes('/') && (held !== undefined || isStored(rows, agent)) ? { holder: held, hosts } : undefined;
}

/** Returns whether the validators keep the agent's record. Only then is a save fenced, or without a state. */
const isStored = (rows: RowReader, agent: string): boolean =>
  savesOf(rows, agent).some((save) => exists(save) && (isFenced(save) || save.savedAt === 0));

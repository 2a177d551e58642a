/** Compares the log of a validator with the record of its votes, without starting its node. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { LogRecord } from '../../protocols/pbft/effects.ts';
import { endOfLog, isBeyond, origin } from '../../protocols/pbft/vote-history.ts';
import type { GroupDefinition } from '../../protocols/store/group/definition.ts';
import { readHistories } from '../../protocols/store/group/votes/vote-memory.ts';
import type { Fork } from '../../protocols/store/status.ts';
import { readVoteFiles } from '../files/vote-files.ts';

export interface OwnVotes {
  /** Reports whether the validator has lost votes, given the records of its log. */
  areLostFrom(records: readonly LogRecord[]): boolean;
  readonly fork: Fork | undefined;
}

/** Call it before the log is read, which a running validator extends. */
export async function readOwnVotes(directory: string, group: GroupDefinition, self: NodeId): Promise<OwnVotes> {
  const { histories, forgetful } = readHistories(await readVoteFiles(directory, group));
  const { starts = [], reached = origin } = histories.find(({ node }) => node === self) ?? {};
  return {
    areLostFrom: (records) => starts.at(-1)?.abstains === true || isBeyond(reached, endOfLog(records)),
    fork: forgetful && { forgetful, intact: self },
  };
}

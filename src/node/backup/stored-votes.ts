/** Compares the log of a validator with the record of its votes, without starting its node. */
import type { NodeId } from '../../base/identity/node-id.ts';
import { origin, type Position } from '../../protocols/pbft/vote-history.ts';
import type { GroupDefinition } from '../../protocols/store/group/definition.ts';
import { readHistories } from '../../protocols/store/group/votes/vote-memory.ts';
import { readVoteFiles } from '../files/vote-files.ts';

/** Returns the last vote that the node has recorded. Read it before the log, which a running validator extends. */
export async function lastVoteIn(directory: string, group: GroupDefinition, self: NodeId): Promise<Position> {
  const { histories } = readHistories(await readVoteFiles(directory, group));
  return histories.find(({ node }) => node === self)?.reached ?? origin;
}

/** How much memory there is for a state that is kept in it. */
import { totalmem } from 'node:os';

/** The memory of this machine, or the limit of this process's container. */
export const memoryBytes = (): number => Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);

/** Whether an open chunk file has all its chunks in memory. */
export const areChunksInMemory = false;

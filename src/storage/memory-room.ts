/** How much memory there is for a state that is kept in it. */
import { totalmem } from 'node:os';
import { heapLimitBytes } from '../base/runtimes.ts';
import { PageBudget } from './tree/page-budget.ts';

/** The memory of this machine, or the limit of this process's container. */
export const memoryBytes = (): number => Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);

let budget: PageBudget | undefined;

/** Returns the memory for pages that all validators of this process share. A browser has none to spare. */
export function sharedPageBudget(): PageBudget | undefined {
  budget ??= new PageBudget(memoryBytes(), heapLimitBytes());
  return budget;
}

/** Whether an open chunk file has all its chunks in memory. */
export const areChunksInMemory = false;

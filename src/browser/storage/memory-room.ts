/** A page cannot tell how much it may use. A phone ends a page at about this much. */
export const memoryBytes = (): number => 2 ** 30;

export const sharedPageBudget = (): undefined => undefined;

export const areChunksInMemory = true;

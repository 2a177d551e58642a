/** A browser never hands out a damaged record, so there is nothing to rescue. */
export const salvageChunkFile = async (_file: string, _aside: string): Promise<void> => undefined;
export const salvageHashedChunks = async (_file: string, _aside: string | undefined): Promise<void> => undefined;

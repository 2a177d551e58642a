/** A page finds its mesh at the addresses that it is served with, so it keeps its known peers only in memory. */
export const openPeersFile = async (): Promise<undefined> => undefined;

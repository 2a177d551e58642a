/** A page has no archive: its options refuse one. */
export const takeOver = async (): Promise<undefined> => undefined;

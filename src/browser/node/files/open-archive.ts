/** A page has no archive: its options refuse one. */
export const openArchive = async (): Promise<undefined> => undefined;

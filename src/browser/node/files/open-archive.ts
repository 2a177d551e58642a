/** A page has no archive: its options refuse one. */
export const openArchive = async (): Promise<undefined> => undefined;
export const untilAbandoned = async (): Promise<void> => undefined;

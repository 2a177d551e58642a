/** The unit in which file systems write. Two syncs within one page wait for each other. */
export const pageBytes = 4_096;

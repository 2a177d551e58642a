/** A page has no working directory. */
export const fullPath = (path: string): string => path;

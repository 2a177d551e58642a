/** Does nothing, because directories in a browser are only key prefixes. */
export const mkdir = async (): Promise<void> => undefined;

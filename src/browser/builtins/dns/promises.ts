/** Always throws, because the browser resolves names itself. */
export const lookup = async (): Promise<never> => {
  throw new Error('A page cannot look up names.');
};

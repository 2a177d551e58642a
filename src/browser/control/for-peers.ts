/** A page has no links. */
export const operationsOf = undefined;

/** A page has no links. */
export const canLink = false;
export const lazyCode = {};

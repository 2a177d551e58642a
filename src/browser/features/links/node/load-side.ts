/** A page has no links. */
export const loadSide = undefined;
export const loadMail = undefined;

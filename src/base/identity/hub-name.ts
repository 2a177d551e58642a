/** The peer of a site. No link can have this name. */
export const hubName = 'hub';

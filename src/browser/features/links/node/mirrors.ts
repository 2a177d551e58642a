/** A page has no links, and so no mirrors. */
export const mirrorOfSite = async (): Promise<undefined> => undefined;
export const serveMirrorsAtHub = (): void => undefined;
export const unmirroredFindings = (): [] => [];

/** A page has no link, so nothing of a group that it leaves could be carried on. */
export const formerGroupsIn = (): undefined => undefined;

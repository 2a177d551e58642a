/** A page has no links. */
export const callAcrossLinks = <Access>({ access }: { readonly access: Access }): Access => access;

/** A page has no archive, so nothing makes one of these. */
export class ColdValues {}

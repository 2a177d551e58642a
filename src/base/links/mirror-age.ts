/** How old a site's copy of the hub's maps and variables is. */
export interface MirrorAge {
  /**
   * The copy may lack the hub's changes of this many milliseconds. It is 0 while the link is up and the copy has caught
   * up. It is `Infinity` before the first copy, and after a start with a clock that is behind `asOf`.
   */
  readonly ageMs: number;
  /** When the copy was last known to be current, by the hub's clock, in milliseconds since 1970. */
  readonly asOf: number | undefined;
}

/** The option of the listings that span homes. */
export interface AcrossHomes {
  /**
   * Lets the listing go on without the homes that do not answer, and is called with the name of each. That of the root
   * is ''. Without it, such a listing rejects with `NO_QUORUM`, and has their names in `data.absent`.
   *
   * @remarks
   * A listing that needs only the root fails with it either way.
   */
  readonly onAbsent?: ((home: string) => void) | undefined;
}

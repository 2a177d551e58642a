/** A page has no address, so no bootstrap list names it. It neither founds a mesh nor confirms a candidate. */
export class FoundingDriver {
  readonly status = undefined;
  readonly start = (): Promise<void> => Promise.resolve();
  readonly stop = (): void => undefined;
}

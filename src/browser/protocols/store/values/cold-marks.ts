/** A page has no archive, so none of its values is cold. */
export class ColdMarks {
  readonly totals = { count: 0 };
  readonly set = (): void => undefined;
  readonly after = (): never[] => [];
}

/** Sites of 0.4.0 ignore the brakes of variables. A brake is for emergencies, so it is set anyway, with a warning. */

/** Clients read this warning too, so it names no site. */
export function unheeding({ length }: readonly string[]): string[] {
  if (length === 0) return [];
  return [length === 1 ? '1 site of 0.4.0 ignores the brakes' : `${length} sites of 0.4.0 ignore the brakes`];
}

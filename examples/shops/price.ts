/** The page, the till and the ledger share this check, so nothing is sold that cannot be booked. */
export const isPrice = (value: unknown): value is number => Number.isFinite(value) && (value as number) >= 0;

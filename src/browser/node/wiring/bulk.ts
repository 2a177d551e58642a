/** A page makes no bulk changes. */
export const bulkService = { name: 'bulk changes' };

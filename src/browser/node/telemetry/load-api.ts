/** A page cannot import packages by name, so the application passes the API to `createMesh`. */
export const loadApi = async (): Promise<undefined> => undefined;

/** A page does not watch the archive. */
export const watchArchive = () => ({ look() {}, status() {}, stop() {} });
export const ofArchive = (): [] => [];

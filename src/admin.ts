/** `quorate/admin`: serves the control socket for the command line, and backs up data directories. Needs Node.js. */
export { backupDataDir, type RestoredNode, type RestoreOptions, restoreDataDir } from './composition/backup.ts';
export { type ControlOptions, type ControlServer, serveControl } from './control/server.ts';

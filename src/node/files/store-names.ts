/** The SQLite files of a data directory. */
import { statesName } from '../../agents/supervised/saves/own-store.ts';
import { documentsName } from '../../storage/document-records.ts';
import { partialsName } from './partials-file.ts';

/** The stores that every node may have, validator or not, and that a backup holds. */
export const ownStores: readonly string[] = [statesName, documentsName];
export const isStore = (name: string): boolean =>
  ownStores.includes(name) ||
  name === partialsName ||
  /^((mesh|home-[\w%-]+)\/)?validator(-[0-9a-f]{16})?\/(rows|values)\.db$/.test(name);

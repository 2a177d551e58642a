import type { GatekeeperFile } from '../../../node/gatekeeper/record.ts';
import { read, write } from '../../indexed-db.ts';

export async function openGatekeeperFile(dataDir: string): Promise<GatekeeperFile> {
  const file = `${dataDir}/admission`;
  return { stored: (await read(file)) as GatekeeperFile['stored'], save: (record) => write(file, record) };
}

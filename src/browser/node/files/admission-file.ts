import type { AdmissionFile } from '../../../node/admission/record.ts';
import { read, write } from '../../indexed-db.ts';

export async function openAdmissionFile(dataDir: string): Promise<AdmissionFile> {
  const file = `${dataDir}/admission`;
  return { stored: (await read(file)) as AdmissionFile['stored'], save: (record) => write(file, record) };
}

/** Reads and writes certificate files. Writes JSON, and reads both JSON and the bytes of `encodeCertificate`. */
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { messageOf, QuorateError } from '../base/errors.ts';
import type { Certificate } from '../certificates.ts';
import { parseMessage } from '../control/json.ts';
import type { Value } from '../index.ts';

/** Larger than any certificate, in either format. */
const maxFileBytes = 64 * 1024 * 1024;

/** Writes a certificate that a node sent. Throws `INVALID_ARGUMENT` when the file cannot be written. */
export async function writeCertificate(file: string, certificate: Value): Promise<void> {
  const { certificateToJson } = await import('../certificates.ts');
  try {
    writeFileSync(file, `${JSON.stringify(certificateToJson(certificate as unknown as Certificate), undefined, 2)}\n`);
  } catch (cause) {
    throw new QuorateError(
      'INVALID_ARGUMENT',
      `The certificate was not written: ${messageOf(cause)}.`,
      { file },
      { cause },
    );
  }
}

/**
 * Reads a certificate. Throws `INVALID_ARGUMENT` if the file cannot be read, and `CERTIFICATE_INVALID` if it does not
 * contain a certificate.
 */
export async function readCertificate(file: string): Promise<Certificate> {
  const { certificateFromJson, decodeCertificate } = await import('../certificates.ts');
  let bytes: Buffer;
  try {
    const { size } = statSync(file);
    if (size > maxFileBytes) throw new Error(`it has ${size} bytes, too many for a certificate`);
    bytes = readFileSync(file);
  } catch (cause) {
    throw new QuorateError('INVALID_ARGUMENT', `${file} cannot be read: ${messageOf(cause)}.`, { file }, { cause });
  }
  if (!/^\s*\{/.test(bytes.subarray(0, 64).toString('latin1'))) return decodeCertificate(bytes);
  return certificateFromJson(parseMessage(bytes.toString('utf8'))?.value);
}

/** Reads and writes certificate files. Writes JSON, and reads both JSON and the bytes of `encodeCertificate`. */
import { writeFileSync } from 'node:fs';
import { decodeText } from '../base/encoding/text.ts';
import { messageOf, QuorateError } from '../base/errors.ts';
import type { Certificate } from '../certificates.ts';
import { describeFault, jsonFault } from '../control/json-faults.ts';
import type { Shell } from '../control/shell/terminal.ts';
import type { Value } from '../index.ts';
import { readBytes, sourceOf } from './input.ts';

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
 * Reads a certificate, or the text of an exported round. Throws `INVALID_ARGUMENT` if the file cannot be read, and
 * `CERTIFICATE_INVALID` if it contains neither.
 */
export async function readCertificate(file: string, shell: Shell): Promise<Certificate | { readonly round: string }> {
  const { certificateFromJson, decodeCertificate } = await import('../certificates.ts');
  const bytes = await readBytes(file, shell);
  // JSON that was saved as UTF-16 counts too, so that it is refused for its encoding and not as a damaged certificate.
  if (!/^[\s\0\xef\xbb\xbf\xfe\xff]*\{/.test(bytes.toString('latin1', 0, 64))) return decodeCertificate(bytes);
  const text = decodeText(bytes, sourceOf(file));
  const fault = jsonFault(text);
  if (fault === undefined) {
    const json: { readonly format?: unknown } = JSON.parse(text);
    const isRound = typeof json.format === 'string' && json.format.startsWith('quorate/round/');
    return isRound ? { round: text } : certificateFromJson(json);
  }
  const message = `The certificate in ${sourceOf(file)} is ${describeFault(fault)}`;
  throw new QuorateError('CERTIFICATE_INVALID', message, { reason: 'malformed' });
}

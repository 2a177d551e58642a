/** Lets a third party read the result from an auction's certificate. */
import * as v from 'valibot';
import { decodeValue } from '../../../../base/encoding/codec.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { Value } from '../../../../base/value.ts';
import type { Certificate } from '../../../store/certificates/certificate.ts';
import { type CertificateTrust, verifyCertificate } from '../../../store/certificates/verify.ts';
import type { AuctionMechanism, AuctionResult } from './auctions.ts';
import { mechanismSchema } from './config.ts';
import { resultSchema } from './record.ts';

export interface AuctionStatement extends AuctionResult {
  readonly auction: string;
  readonly resource: Value;
  readonly mechanism: AuctionMechanism;
  readonly reserve: number;
}

const statementSchema = v.strictObject({
  auction: v.string(),
  opening: v.number(),
  resource: v.instance(Uint8Array),
  mechanism: mechanismSchema,
  reserve: v.number(),
  ...resultSchema.entries,
});

/**
 * Verifies a certificate against the trusted validators, and returns the auction result that it proves. Works offline.
 * Throws `CERTIFICATE_INVALID` if the signatures are wrong, or if it is not the certificate of an auction.
 *
 * @example
 * const { resource, winner, price } = verifyAuction(certificate, { mesh: 'prod', validators: founders, f: 1 });
 */
export function verifyAuction(certificate: Certificate, trust: CertificateTrust): AuctionStatement {
  verifyCertificate(certificate, trust);
  return readAuctionCertificate(certificate);
}

/** Returns the result in a certificate without checking the signatures. */
export function readAuctionCertificate({ statement }: Certificate): AuctionStatement {
  const decoded = decodeValue(statement);
  const checked = v.safeParse(statementSchema, decoded.ok ? decoded.value : undefined);
  if (!checked.success) {
    const message =
      'This certificate does not state the result of an auction. Use verifyDecision for a vote, or verifyCertificate for any certificate.';
    throw new QuorateError('CERTIFICATE_INVALID', message, { reason: 'not-an-auction' });
  }
  const { opening: _, resource, ...rest } = checked.output;
  const described = decodeValue(resource);
  return { ...rest, resource: described.ok ? described.value : undefined };
}

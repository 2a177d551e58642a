/** `quorate/certificates`: stores and verifies the signed results of votes, auctions and rounds. Needs no running mesh. */

export {
  type VerifiedDecision,
  type VerifiedRound,
  type VerifyRoundOptions,
  verifyRound,
} from './features/rounds/records/verifying.ts';
export { type AuctionStatement, verifyAuction } from './protocols/coordination/primitives/auctions/statement.ts';
export { type CertifiedDecision, verifyDecision } from './protocols/coordination/primitives/proposals/decisions.ts';
export type { Certificate } from './protocols/store/certificates/certificate.ts';
export {
  type CertificateJson,
  certificateFromJson,
  certificateToJson,
  decodeCertificate,
  encodeCertificate,
} from './protocols/store/certificates/certificate-codec.ts';
export {
  type CertificateProblem,
  type CertificateTrust,
  type Certified,
  type EpochTrust,
  type GroupTrust,
  type LocalTrust,
  verifyCertificate,
} from './protocols/store/certificates/verify.ts';

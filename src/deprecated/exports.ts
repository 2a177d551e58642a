/** The functions that `quorate` has exported, and that are in other entry points now. */

import { current, merged } from '../base/deprecated.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { Value } from '../base/value.ts';
import * as certificates from '../certificates.ts';
import type { Mesh } from '../node/mesh.ts';
import * as statement from '../protocols/coordination/primitives/auctions/statement.ts';
import type {
  Certificate,
  CertificateTrust,
  Certified,
  CertifiedDecision,
  ControlOptions,
  ControlServer,
} from './types.ts';

export type * from './types.ts';

/** @deprecated Import it from `quorate/admin`. */
export async function serveControl<Custom>(mesh: Mesh<Custom>, given: ControlOptions = {}): Promise<ControlServer> {
  const { options, ...rest } = given;
  const today = merged('serveControl', rest, { bootstrap: options?.bootstrap }, 'options.bootstrap');
  // Loaded on demand, so that other programs do not wait for it.
  return (await import('../admin.ts')).serveControl(mesh, today);
}

/** @deprecated Import it from `quorate/admin`. */
export async function ensureNodeKey(dataDir: string): Promise<NodeId> {
  return (await import('../admin.ts')).ensureNodeKey(dataDir);
}

/** @deprecated Import it from `quorate/certificates`. */
export const certificateFromJson = certificates.certificateFromJson;
/** @deprecated Import it from `quorate/certificates`. */
export const certificateToJson = certificates.certificateToJson;
/** @deprecated Import it from `quorate/certificates`. */
export const decodeCertificate = certificates.decodeCertificate;
/** @deprecated Import it from `quorate/certificates`. */
export const encodeCertificate = certificates.encodeCertificate;
/** @deprecated Use `verifyAuction` of `quorate/certificates`, which also checks the signatures. */
export const readAuctionCertificate = statement.readAuctionCertificate;

/** @deprecated Import it from `quorate/certificates`, where `name` of the trust is `mesh`. */
export function verifyCertificate(certificate: Certificate, trust: CertificateTrust): Certified {
  return certificates.verifyCertificate(certificate, current('trust', trust as certificates.CertificateTrust));
}

/** @deprecated Import it from `quorate/certificates`, where `name` of the trust is `mesh`. */
export function verifyDecision<Chosen = Value>(
  certificate: Certificate,
  trust: CertificateTrust,
): CertifiedDecision<Chosen> {
  return certificates.verifyDecision(certificate, current('trust', trust as certificates.CertificateTrust));
}

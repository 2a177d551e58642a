/** Collects the certificates that `proof.ts` verifies. */
import type { Certificate } from '../../protocols/store/certificates/certificate.ts';
import { certificateToJson } from '../../protocols/store/certificates/certificate-codec.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { Home } from './homes.ts';
import type { Proof, ProofLink } from './proof.ts';

/** What the home that keeps `name` has certified about it. */
interface HomeCertificate {
  readonly home: Home;
  readonly name: string;
  readonly certificate: Certificate;
}

/** Links a certificate to the id of the mesh. Rejects with `NOT_SETTLED` while the root does not list the home. */
export async function proofOf(
  root: Home,
  { home, name, certificate }: HomeCertificate,
  options: OrderingOptions,
): Promise<Proof> {
  const link = linkOf(home, certificate);
  if (home.name === root.name) return { root: link };
  const vouching = await root.store.client.certify({ kind: 'homes.keeper', name }, options);
  return { root: linkOf(root, vouching), home: link };
}

const linkOf = ({ store }: Home, certificate: Certificate): ProofLink => ({
  founders: store.client.trust(),
  certificate: certificateToJson(certificate),
});

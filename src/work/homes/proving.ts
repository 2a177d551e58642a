/** Collects the certificates that `proof.ts` verifies. */
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import type { Certificate } from '../../protocols/store/certificates/certificate.ts';
import { certificateToJson } from '../../protocols/store/certificates/certificate-codec.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { defineRefusals, parseReply } from '../../protocols/store/store.ts';
import type { Home } from './homes.ts';
import { keeperSchema, type Proof, type ProofLink } from './proof.ts';

const { accepted } = defineRefusals({
  reasons: { 'other-group': 'another group of validators is listed under the name of that home' },
});

/** What the home that keeps `name` has certified about it. */
interface HomeCertificate {
  readonly home: Home;
  readonly name: string;
  readonly certificate: Certificate;
}

/** Links a certificate to the id of the mesh. Rejects as queries of the root do, and with `NOT_SETTLED`. */
export async function proofOf(
  root: Home,
  { home, name, certificate }: HomeCertificate,
  options: OrderingOptions,
): Promise<Proof> {
  const link = linkOf(home, certificate);
  if (home.name === root.name) return { root: link };
  const { client } = root.store;
  const query = { kind: 'homes.keeper', name };
  const keeper = parseReply(v.optional(keeperSchema), accepted(await client.query(query, options)));
  const group = Buffer.from(certificate.group).toString('hex');
  const { origin = group } = home.coordination.status();
  if (keeper?.origin !== origin) {
    const text = `The root does not list the home '${home.name}' as the keeper of '${name}', so it cannot vouch for it. 'quorate homes' shows the state of that home.`;
    throw new QuorateError('NOT_SETTLED', text, { home: home.name });
  }
  if (keeper.group !== group) {
    accepted(await client.repeat({ kind: 'homes.continue', home: home.name, origin, group }, options));
  }
  return { root: linkOf(root, await client.certify(query, options)), home: link };
}

const linkOf = ({ store }: Home, certificate: Certificate): ProofLink => ({
  founders: store.client.trust(),
  certificate: certificateToJson(certificate),
});

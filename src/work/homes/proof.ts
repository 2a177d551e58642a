/**
 * Verifies a statement of any home from the id of the mesh alone. Pure.
 *
 * A group's id is the hash of its founders, so a proof can bring them along. The id of the mesh is that of the root's
 * group, and the root certifies the id of the group that keeps a name. Nobody can sign for the group of a restored home,
 * so the caller must trust that id too.
 */
import * as v from 'valibot';
import { attempt } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { certificateFromJson } from '../../protocols/store/certificates/certificate-codec.ts';
import { type Certified, verifyCertificate } from '../../protocols/store/certificates/verify.ts';

/** The answer to `homes.keeper`. `origin` is the id of the home's first group. */
const keeperSchema = v.object({ home: v.string(), origin: v.string() });
export type Keeper = v.InferOutput<typeof keeperSchema>;

const nodeId = v.custom<NodeId>(isNodeId);

const linkSchema = v.strictObject({
  founders: v.union([
    v.strictObject({ local: nodeId }),
    v.strictObject({
      mesh: v.string(),
      validators: v.pipe(v.array(nodeId), v.readonly()),
      f: v.number(),
      parameters: v.optional(v.record(v.string(), v.number())),
    }),
  ]),
  certificate: v.unknown(),
});
export type ProofLink = v.InferOutput<typeof linkSchema>;

/** Without `home`, the root has made the statement itself. */
export const proofSchema = v.strictObject({ root: linkSchema, home: v.optional(linkSchema) });
export type Proof = v.InferOutput<typeof proofSchema>;

export const unproved = (reason: string, why: string): QuorateError =>
  new QuorateError('CERTIFICATE_INVALID', `Do not act on this file: ${why}.`, { reason });

interface TrustedIds {
  readonly mesh: string;
  readonly home?: string | undefined;
  readonly anchor?: string | undefined;
  readonly homeAnchor?: string | undefined;
}

/** Returns what the group that keeps `name` has certified. Throws `CERTIFICATE_INVALID`. */
export function verifyProof(proof: Proof, ids: TrustedIds, name: string): Certified & { readonly home?: string } {
  const otherMesh =
    'it is not from the mesh with this id. A restore gives a mesh a new id, so use the id that it had at the export';
  const ofRoot = verifyLink(proof.root, [ids.mesh], ids.anchor, otherMesh);
  if (proof.home === undefined) return ofRoot;
  const otherHome = 'the mesh does not vouch for the home that has signed it';
  const { query, statement: keeper } = ofRoot;
  const expectedQuery = v.object({ kind: v.literal('homes.keeper'), name: v.literal(name) });
  if (!v.is(expectedQuery, query) || !v.is(keeperSchema, keeper)) throw unproved('other-group', otherHome);
  const { founders } = proof.home;
  if (!('mesh' in founders && founders.mesh.endsWith(`/${keeper.home}`))) throw unproved('other-group', otherHome);
  const restored = `${otherHome}. If '${keeper.home}' was restored, get the id of its new group from the operators, and pass it as 'home' (--home)`;
  return { ...verifyLink(proof.home, [keeper.origin, ids.home], ids.homeAnchor, restored), home: keeper.home };
}

function verifyLink(
  link: ProofLink,
  trusted: readonly (string | undefined)[],
  anchor: string | undefined,
  ifOther: string,
): Certified {
  const certificate = certificateFromJson(link.certificate);
  if (!trusted.includes(certificate.group.toHex())) throw unproved('other-group', ifOther);
  if ('local' in link.founders && anchor !== undefined)
    throw unproved('other-epoch', 'its mesh is one process, which has no anchor');
  const trust = { ...link.founders, anchor };
  const certified = attempt(() => verifyCertificate(certificate, trust), 'INVALID_ARGUMENT', 'INVALID_OPTIONS');
  if (certified === undefined) throw unproved('malformed', 'its founders cannot form a group');
  return certified;
}

/**
 * Computes what a new view must propose again. The new primary and every replica that checks its message get the same
 * result (OSDI '99 section 4.4).
 *
 * Intuition: a committed batch was prepared by a quorum, so every quorum of view changes includes an honest replica's
 * certificate for it. Taking the certificate of the highest view for each sequence therefore keeps every committed
 * batch. A sequence without a certificate cannot have been committed, and becomes a null request.
 */
import { type CheckpointProof, type Digest, nullBatch, type PreparedCertificate, type ViewChange } from './messages.ts';

export interface NewViewPlan {
  /** The highest stable checkpoint in the view changes. Nothing at or below it is proposed again. */
  readonly checkpoint: CheckpointProof;
  /** Gapless, from the checkpoint to the highest certificate. */
  readonly proposals: readonly { readonly seq: number; readonly digest: Digest }[];
}

/** `viewChanges` must be a quorum of valid ones for one view. */
export function planNewView(viewChanges: readonly ViewChange[]): NewViewPlan {
  let checkpoint = (viewChanges[0] as ViewChange).checkpoint;
  const best = new Map<number, PreparedCertificate>();
  let highest = 0;
  for (const change of viewChanges) {
    if (change.checkpoint.head.seq > checkpoint.head.seq) checkpoint = change.checkpoint;
    for (const certificate of change.prepared) {
      const known = best.get(certificate.seq);
      if (known === undefined || certificate.view > known.view) best.set(certificate.seq, certificate);
      if (certificate.seq > highest) highest = certificate.seq;
    }
  }
  const proposals: { seq: number; digest: Digest }[] = [];
  for (let seq = checkpoint.head.seq + 1; seq <= highest; seq++) {
    proposals.push({ seq, digest: best.get(seq)?.digest ?? nullBatch.digest });
  }
  return { checkpoint, proposals };
}

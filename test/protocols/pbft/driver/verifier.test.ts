import { expect, it } from 'vitest';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import type { SignatureClaim } from '../../../../src/base/identity/node-id.ts';
import { SignatureVerifier } from '../../../../src/protocols/pbft/driver/verifier.ts';

it('keeps only the newest of its own signatures, and still accepts the older ones', () => {
  const identity = createIdentity();
  const verifier = new SignatureVerifier();
  const claims = Array.from({ length: 1_025 }, (_, index): SignatureClaim => {
    const bytes = Buffer.from(String(index));
    return { signer: identity.id, bytes, signature: identity.sign(bytes) };
  });
  for (const claim of claims) verifier.remember(claim);
  expect(claims.every((claim) => verifier.verify(claim))).toBe(true);
  expect(verifier.counters).toEqual({ verified: 1, remembered: 1_024 });
});

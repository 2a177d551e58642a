// Three agents decide who does which task, and an outsider verifies the decision offline. This runs in one process.
// With `mode: 'cluster'` and validators, the same code runs on many nodes, and no single node has to be trusted.
import assert from 'node:assert/strict';
import { createMesh } from 'quorate';
import { decodeCertificate, encodeCertificate, verifyDecision } from 'quorate/certificates';

type Allocation = Readonly<Record<'design' | 'code' | 'review', string>>;

await using mesh = await createMesh();

const skills: Readonly<Record<string, readonly string[]>> = {
  ada: ['design', 'review'],
  bo: ['code'],
  cy: ['code', 'review'],
};

// An agent accepts if it can do its assigned task. Otherwise it votes for the allocation that it prefers.
const better: Allocation = { design: 'ada', code: 'bo', review: 'cy' };
for (const [agent, able] of Object.entries(skills)) {
  await mesh.registry.register(agent, () => undefined, { capabilities: able });
  mesh.coordination.voter<Allocation>(agent, ({ proposal }) => {
    const content = Object.entries(proposal).every(([task, who]) => who !== agent || able.includes(task));
    console.log(`${agent} ${content ? 'accepts' : 'proposes a better allocation'}`);
    return content ? true : { accept: true, value: better, reason: 'I cannot do that' };
  });
}

// More than half must vote for the same value. Agents that have not voted are listed in `missing`, and delay nobody.
const decision = await mesh.coordination.propose<Allocation>({
  participants: Object.keys(skills),
  proposal: { design: 'bo', code: 'ada', review: 'cy' },
  rule: 'majority',
  deadlineMs: 5_000,
});
const [strongest] = decision.tally.choices;
console.log(`decided by ${strongest?.agents.join(' and ')}: ${JSON.stringify(decision.value)}`);
assert.ok(decision.accepted);
assert.deepEqual(decision.value, better);
assert.deepEqual(strongest?.agents, ['ada', 'bo']);

// The certificate is sent as bytes, in a file or a message. To verify it, you need to know only which validators to
// trust. Here that is this process. In a cluster, pass the mesh name and its founders: `{ mesh, validators, f }`.
const bytes = encodeCertificate(await decision.certificate());
const trust = { local: mesh.id };

const proved = verifyDecision<Allocation>(decodeCertificate(bytes), trust);
assert.equal(proved.id, decision.id);
assert.deepEqual(proved.value, better);
console.log(
  `a certificate of ${bytes.length} bytes proves it: ${proved.value?.code} codes, ${proved.value?.review} reviews`,
);

// Changing a single bit of the statement invalidates the certificate.
const forged = decodeCertificate(bytes);
const at = Math.floor(forged.statement.length / 2);
forged.statement[at] = (forged.statement[at] ?? 0) ^ 1;
assert.throws(() => verifyDecision(forged, trust), { code: 'CERTIFICATE_INVALID' });
console.log('a forged one does not');

// Four carriers vote on a tariff, and none trusts another to count. They share a mesh of four validators, which holds
// only their decisions. Each keeps its costs in a private mesh, which seals and signs its vote. Here all eight nodes run
// in one process. In production, each carrier runs its own two.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { createMesh, defineAgent, majorityVote } from 'quorate';
import { ensureNodeKey } from 'quorate/admin';
import { verifyRound } from 'quorate/certificates';

const costs = { acme: 80, bolt: 90, crux: 95, dart: 110 };
const participants = Object.keys(costs).map((name) => `delegate/${name}`);
const rule = majorityVote({ quorum: 3 });

// The carriers give each other their validators' ids and their keys directly, for example in their contract.
const folder = await mkdtemp(join(tmpdir(), 'partners-'));
const validators = await Promise.all(Object.keys(costs).map((name) => ensureNodeKey(join(folder, name))));
const keys: Record<string, string> = {};

const quiet = () => undefined; // The nodes would warn when Dart is down.
const logger = { debug: quiet, info: quiet, warn: quiet, error: console.error };

async function startCarrier([name, cost]: [string, number]) {
  const validator = await createMesh({
    mode: 'cluster',
    mesh: basename(folder),
    dataDir: join(folder, name),
    coordination: { validators, timeoutMs: 60_000 },
    acceptLinks: ['127.0.0.1:0'],
    logger,
  });
  const vote = validator.workflows.define('vote', (flow, { tariff, deadlineMs }: Motion) =>
    flow.ask('tariff', { participants, question: tariff, sealed: true, deadlineMs }),
  );

  const invitation = await validator.links.invite(name, { grant: { rounds: [{ prefix: '' }] } });
  const own = await createMesh({
    mode: 'cluster',
    mesh: `${basename(folder)}-${name}`,
    dataDir: join(folder, `${name}-private`),
    link: { invitation, offer: { agents: [{ name: `delegate/${name}`, can: ['call'], methods: ['answers.tariff'] }] } },
    logger,
  });
  const delegate = defineAgent({
    name: 'delegate',
    home: 'byKey',
    answers: { tariff: ({ round }, tariff: number) => (round.sealed ? tariff > cost : undefined) },
  });
  own.agents.host(delegate);
  keys[name] = (await own.links.key({ timeoutMs: 60_000 })) as string;
  return { validator, own, vote, stop: () => Promise.all([own.stop(), validator.stop()]) };
}

interface Motion {
  readonly tariff: number;
  readonly deadlineMs: number;
}

const carriers = await Promise.all(Object.entries(costs).map(startCarrier));
const [acme, bolt, , dart] = carriers;
assert(acme && bolt && dart);

/** Acme proposes. Bolt believes only the signatures, checks what was asked of whom, and counts for itself. */
const decide = async (motion: Motion): Promise<void> => {
  const { id } = await (await acme.vote.start(motion)).result();
  const round = verifyRound(await bolt.own.rounds.export(id), { mesh: bolt.validator.status().meshId, keys });
  assert.equal(round.question, motion.tariff);
  assert.deepEqual(
    round.answers.map(({ agent, weight }) => [agent, weight]),
    participants.map((agent) => [agent, 1]),
  );
  console.log(`A tariff of ${motion.tariff}: ${round.decide(rule).reason}`);
};

await decide({ tariff: 100, deadlineMs: 60_000 });
await dart.stop();
console.log('Dart is down, with its validator.');
await decide({ tariff: 85, deadlineMs: 5_000 });

await Promise.all(carriers.map(({ stop }) => stop()));
await rm(folder, { recursive: true });

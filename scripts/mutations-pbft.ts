/**
 * `node scripts/mutations-pbft.ts [--only NAME] [--seconds 20] [--both] [--dry-run]`: plants one bug at a time in a
 * copy of the agreement protocol and sees it caught, by the simulation or else by the scripted scenarios. A suite that
 * lets one through is no proof of anything. Exit code 1 when a bug survives or no longer fits the source. `--dry-run`
 * checks only that they fit.
 */
import { parseArgs } from 'node:util';
import { choosingOptions, type Mutation, plantEach, vitest } from './planting.ts';

interface PbftMutation extends Mutation {
  /** The adversary that the simulation meets it with; all kinds, and none, where not given. */
  readonly against?: string;
}

const mutations: readonly PbftMutation[] = [
  {
    name: 'quorum off by one',
    file: 'group.ts',
    find: 'return Math.floor((n + f) / 2) + 1;',
    replace: 'return Math.floor((n + f) / 2);',
  },
  {
    name: 'no watermark check',
    file: 'state.ts',
    find: 'return seq > state.log.low && seq <= highWatermark(state);',
    replace: 'return seq > state.log.low;',
  },
  {
    name: 'prepared certificates not checked',
    against: 'certificateForger',
    file: 'validate.ts',
    find: '  const { view, seq, digest, prepares } = certificate;\n',
    replace: '  const { view, seq, digest, prepares } = certificate;\n  if (view >= 0) return true;\n',
  },
  {
    name: 'a restarted primary goes on',
    file: 'recovery.ts',
    find: '  if (heard && isPrimary(state)) state.steppedDown',
    replace: '  if (heard && state.view < 0) state.steppedDown',
  },
  {
    name: 'the very first proposal does not wait for the disk',
    file: 'normal-case.ts',
    find: '  const early = announce && state.recorded;',
    replace: '  const early = announce;',
  },
  {
    name: 'log written after sending',
    file: 'replica.ts',
    find: '  return turn.effects;',
    replace:
      "  const sends = turn.effects.filter(({ type }) => type === 'send');\n  return [...sends, ...turn.effects.filter(({ type }) => type !== 'send')];",
  },
  {
    name: 'disk: a result overtakes the votes for its batch',
    file: 'execution.ts',
    find: '    needVotes(state.records, next);\n',
    replace: '',
  },
  {
    name: 'disk: a result waits for the proposal, and not for the certificate',
    file: 'persistence.ts',
    find: 'slot.lastRecord = ++records.written;',
    replace: 'records.written++;\n  slot.lastRecord ||= records.written;',
  },
  {
    name: 'disk: a proposal overtakes the record of its view',
    file: 'persistence.ts',
    find: 'records.needed = ++records.written;',
    replace: 'records.written++;\n  if (record.seq > 0) records.needed = records.written;',
  },
  {
    name: 'disk: the second proposal overtakes the very first record',
    file: 'normal-case.ts',
    find: 'if (state.recorded) persistVote(',
    replace: 'if (seq > 0) persistVote(',
  },
  {
    name: 'disk: a vote overtakes its own record',
    file: 'state.ts',
    find: 'overtakes = 0): void',
    replace: 'overtakes = overtakable(turn.state.records)): void',
  },
  {
    name: 'disk: the driver overtakes one record too many',
    file: 'driver/replica-driver.ts',
    find: '(effect.overtakes ?? 0)',
    replace: '(effect.overtakes ?? 0) - 1',
  },
  {
    name: 'disk: a write is acknowledged before the earlier one',
    file: 'driver/log-writer.ts',
    find: '.finally(() => previous)',
    replace: '',
  },
  {
    name: 'disk: a write in flight counts as settled',
    file: 'driver/log-writer.ts',
    find: '    const count = this.#ordinal;\n',
    replace: '    const count = this.#ordinal;\n    this.#settled = count;\n',
  },
  {
    name: 'disk: a write beside another does not say what has settled',
    file: 'driver/log-writer.ts',
    find: 'settled: this.#settled }',
    replace: 'settled: fillsPage ? 0 : this.#settled }',
  },
  {
    name: 'disk: two writes share a buffer',
    file: 'driver/log-writer.ts',
    find: '    if (filled > 0) await flush();\n    this.#chunks.push(chunk);',
    replace: '    this.#chunks.push(chunk);\n    if (filled > 0) await flush();',
  },
  {
    name: 'disk: a write begins in the middle of another',
    file: 'driver/log-writer.ts',
    find: '!this.#isEncoding && ',
    replace: '',
  },
  {
    name: 'disk: overlapping writes keep a compaction from ending',
    file: 'driver/write-ahead-log.ts',
    find: ' && compaction?.writer === undefined',
    replace: '',
  },
  {
    name: 'lowest view wins in a new view',
    against: 'equivocator',
    file: 're-proposals.ts',
    find: 'certificate.view > known.view',
    replace: 'certificate.view < known.view',
  },
  {
    name: 'new view proposals not compared with the view changes',
    against: 'newViewLiar',
    file: 'validate.ts',
    find: "    if (proposal?.seq !== seq || proposal.digest !== digest) return 'bad-certificate';\n    const vote = { epoch: view.epoch, view: view.view, seq, digest };",
    replace:
      "    if (proposal === undefined || seq < 0 || digest === '') return 'bad-certificate';\n    const vote = { epoch: view.epoch, view: view.view, seq: proposal.seq, digest: proposal.digest };",
  },
  {
    name: 'fresh proposals allowed below the new view',
    against: 'newViewLiar',
    file: 'normal-case.ts',
    find: '  if (message.seq <= state.viewFloor) return state.reProposed.get(message.seq) === message.digest;\n',
    replace: '',
  },
  {
    name: 'view change without certificates',
    file: 'view-change.ts',
    find: 'if (certificate !== undefined) prepared.push(certificate);',
    replace: 'if (certificate !== undefined && seq < 0) prepared.push(certificate);',
  },
  {
    name: 'one claim is proof of a commit',
    against: 'slanderer',
    file: 'normal-case.ts',
    find: 'if (matching < weakQuorumOf(state.group)) return;',
    replace: 'if (matching < 1) return;',
  },
  {
    name: 'executed requests run again',
    file: 'sessions.ts',
    find: 'if (reply !== undefined) {',
    replace: 'if (reply !== undefined && request.number < 0) {',
  },
  {
    name: 'state chunks not verified',
    against: 'stateCorrupter',
    file: 'transfer.ts',
    find: 'if (digestOf(bytes) !== transfer.chunks?.[part - 1]) return false;',
    replace: '',
  },
  {
    name: 'one view change is joined',
    against: 'certificateForger',
    file: 'view-change.ts',
    find: '[weakQuorumOf(state.group) - 1];',
    replace: '[0];',
  },
  {
    name: 'checkpoint stable without a quorum',
    against: 'lyingCheckpoint',
    file: 'checkpoints.ts',
    find: 'same.length >= quorumOf(state.group)',
    replace: 'same.length >= 1',
  },
  {
    name: 'restart forgets certificates',
    file: 'recovery.ts',
    find: 'if (record.seq > state.log.low) restorePrepared(state, certificate);',
    replace: '',
  },
  {
    name: 'restart forgets proposals',
    file: 'recovery.ts',
    find: "if (message.type === 'prePrepare' && record.seq > state.log.low) restoreProposal(state, message);",
    replace: '',
  },
  {
    name: 'restart forgets view changes',
    file: 'recovery.ts',
    find: '    state.view = message.view;\n    state.active = false;\n',
    replace: '',
  },
  {
    name: 'pre-prepare of another view taken under the own',
    against: 'staleViewSpammer',
    file: 'normal-case.ts',
    find: 'message.view !== state.view || !state.active) return;\n  if (!inWindow(state, message.seq) || !votes(state)) return;',
    replace: '!state.active) return;\n  if (!inWindow(state, message.seq) || !votes(state)) return;',
  },
  {
    name: 'second proposal replaces the first',
    against: 'equivocator',
    file: 'normal-case.ts',
    find: 'if (slot.proposal?.view === message.view) return;',
    replace: 'if (slot.proposal?.view === message.view && slot.proposal.digest === message.digest) return;',
  },
  {
    name: 'unsigned: used although validators may lie',
    file: 'unsigned.ts',
    find: 'group.f === 0 && replicated',
    replace: 'replicated',
  },
  {
    name: 'unsigned: used before the upgrade',
    file: 'unsigned.ts',
    find: ' && replicated.application.allowsUnsigned === true',
    replace: '',
  },
  {
    name: 'unsigned: a client is believed unasked',
    file: 'unsigned.ts',
    find: 'return omitsSignatures(state);',
    replace: 'return true;',
  },
  {
    name: 'unsigned: anybody may forward a request',
    file: 'unsigned.ts',
    find: 'state.group.f === 0 && isValidator(state.group, from)',
    replace: 'state.group.f === 0',
  },
  {
    name: 'unsigned: a liar may forward a request',
    against: 'forger',
    file: 'unsigned.ts',
    find: 'state.group.f === 0 && isValidator(state.group, from)',
    replace: 'isValidator(state.group, from)',
  },
  {
    name: 'unsigned: requests stay pending when liars come',
    file: 'unsigned.ts',
    find: 'next.f > 0 || ',
    replace: '',
  },
  {
    name: 'unsigned: requests stay pending across a missed epoch',
    file: 'unsigned.ts',
    find: ' || next.epoch > group.epoch + 1',
    replace: '',
  },
  {
    name: 'unsigned: the id of any group will do',
    file: 'messages.ts',
    find: ' && sameBytes(message.signature, groupId)',
    replace: '',
  },
  {
    name: 'unsigned: anybody may send a proposal',
    file: 'validate.ts',
    find: 'group.f === 0 && isValidator(group, from)',
    replace: 'group.f === 0',
  },
  {
    name: 'unsigned: a liar may send a proposal',
    against: 'forger',
    file: 'validate.ts',
    find: 'group.f === 0 && isValidator(group, from)',
    replace: 'isValidator(group, from)',
  },
  {
    name: 'unsigned: a liar may certify a proposal',
    file: 'validate.ts',
    find: 'group.f > 0 || !isUnsigned',
    replace: '!isUnsigned',
  },
  {
    name: 'unsigned: a retry is not signed',
    file: 'client.ts',
    find: 'request.operation, true);',
    replace: 'request.operation, false);',
  },
  {
    name: 'unsigned: an invitation outlasts its epoch',
    file: 'client.ts',
    find: '  state.isInvited = false;\n',
    replace: '',
  },
  {
    name: 'unsigned: a liar may invite',
    file: 'client.ts',
    find: 'group.f === 0 && reply.epoch',
    replace: 'reply.epoch',
  },
  {
    name: 'client believes one reply',
    file: 'client.ts',
    find: 'if (!agreed(entry.replies, from, reply.result, weakQuorumOf(state.group))) return;',
    replace: '',
  },
  {
    name: 'a client repeats the numbers of its earlier process',
    file: 'client-state.ts',
    find: 'createClient(setup: ClientSetup): ClientState {',
    replace:
      'createClient(setup: ClientSetup): ClientState {\n  setup = { ...setup, numbers: { ...setup.numbers, incarnation: 1, firstRequest: 1 } };',
  },
  {
    name: 'reads do not wait for what was promised',
    file: 'reads.ts',
    find: 'after: state.promised };',
    replace: 'after: 0 };',
  },
  {
    name: 'window spans two epochs',
    file: 'state.ts',
    find: '  if (current.epoch > state.group.epoch) return current.since;\n  return next?.since ?? Number.POSITIVE_INFINITY;',
    replace:
      '  if (current.epoch > state.group.epoch + 99) return current.since;\n  return next === undefined ? Number.POSITIVE_INFINITY : next.since + 99;',
  },
  {
    name: 'one vote changes the validators',
    against: 'reconfigurationAttacker',
    file: 'reconfiguration.ts',
    find: 'if (agreed < quorumOf(current))',
    replace: 'if (agreed < 1)',
  },
  {
    name: 'no timer for waiting requests',
    file: 'state.ts',
    find: 'if (votes(turn.state)) turn.state.suspectAt ??=',
    replace: 'if (votes(turn.state) && turn.now.monotonicMs < 0) turn.state.suspectAt ??=',
  },
  {
    name: 'one voter counted many times',
    against: 'certificateForger',
    file: 'validate.ts',
    find: 'return names.size === votes.length && votes.every',
    replace: 'return names.size <= votes.length && votes.every',
  },
  {
    name: 'signatures of prepares do not cover the digest',
    against: 'certificateForger',
    file: 'messages.ts',
    find: '  return writer.digest(digest).finish();',
    replace: "  return writer.digest(type === 'prepare' ? '00'.repeat(32) : digest).finish();",
  },
  {
    name: 'slots dropped before their checkpoint is stable',
    file: 'log.ts',
    find: 'if (seq <= stable) log.slots.delete(seq);',
    replace: 'if (seq <= stable + 2) log.slots.delete(seq);',
  },
  {
    name: 'commits of different views counted together',
    file: 'normal-case.ts',
    find: 'if (commit.view === view && commit.digest === digest) matching++;',
    replace: 'if (commit.view <= view) matching++;',
  },
  {
    name: 'state transfer without a quorum behind it',
    against: 'reconfigurationAttacker',
    file: 'validate.ts',
    find: 'if (proof.votes.length < quorumOf(group) || !distinctValidators(group, proof.votes))',
    replace: 'if (!distinctValidators(group, proof.votes))',
  },
  {
    name: 'who is further does not count for the view before',
    file: 'view-change.ts',
    find: 'filter(({ view }) => view >= state.view)',
    replace: 'filter(({ view }) => view === state.view)',
  },
  {
    name: 'f + 1 stuck replicas are not joined',
    file: 'view-change.ts',
    find: 'if (weak === 1 || others < weak)',
    replace: 'if (weak > 0 || others < weak)',
  },
  {
    name: 'a checkpoint signed before what it covers is written down',
    file: 'checkpoints.ts',
    find: '    persistExecuted(turn, snapshot.head.seq - parametersOf(state).checkpointInterval);\n',
    replace: '',
  },
  {
    name: 'a batch learnt from others not written down',
    file: 'checkpoints.ts',
    find: 'slot.proposal?.digest === digest ? undefined',
    replace: "digest !== '' ? undefined",
  },
  {
    name: 'late parts of a state thrown away',
    file: 'transfer.ts',
    find: 'if (!good && !asked) return;',
    replace: 'if (!asked) return;',
  },
  {
    name: 'commits: only the primary gets them, although two do not decide',
    file: 'normal-case.ts',
    find: 'quorumOf(state.group) > 2 ||',
    replace: 'state.group.f > 0 ||',
  },
  {
    name: 'commits: a backup never gets that of another',
    file: 'status.ts',
    find: 'const mayVote = slot.commitView === view ||',
    replace: 'const mayVote = (slot.commitView === view && (state.group.f > 0 || isPrimary(state))) ||',
  },
  {
    name: 'succession: a checkpoint of an earlier epoch is fetched',
    against: 'former',
    file: 'succession.ts',
    find: ' || checkpoint.head.group.epoch < epoch) return',
    replace: ') return',
  },
  {
    name: 'succession: the previous validators may sign another first state',
    against: 'former',
    file: 'succession.ts',
    find: 'joint === checkpoint || checkedFrom < epoch',
    replace: 'checkedFrom < epoch',
  },
  {
    name: 'succession: a message is not compared with what was learnt during its check',
    against: 'former',
    file: 'succession.ts',
    find: 'joint === checkpoint || checkedFrom < epoch',
    replace: 'joint === checkpoint',
  },
  {
    name: 'succession: known changes are overwritten',
    against: 'former',
    file: 'succession.ts',
    find: '[...known.proofs, ...news]',
    replace: '[...known.proofs.map((old) => steps.find((step) => step.epoch === old.epoch) ?? old), ...news]',
  },
  {
    name: 'succession: anybody may send the next page',
    against: 'former',
    file: 'succession.ts',
    find: 'walk.guide === peer',
    replace: 'peer !== undefined',
  },
  {
    name: 'succession: a withheld page is awaited for ever',
    against: 'former',
    file: 'succession.ts',
    find: 'now + news.length * msPerProof',
    replace: 'Infinity',
  },
  {
    name: 'succession: a new replica ignores its anchor',
    against: 'former',
    file: 'recovery.ts',
    find: 'records.length === 0 && setup',
    replace: 'records.length < 0 && setup',
  },
  {
    name: 'succession: an anchor is kept although proofs would be lost',
    against: 'former',
    file: 'transfer.ts',
    find: 'snapshot.recorded < succession.base.epoch',
    replace: 'false',
  },
  {
    name: 'succession: proofs are dropped before they are recorded',
    against: 'former',
    file: 'checkpoints.ts',
    find: 'Math.min(snapshot.recorded, group.epoch - 1)',
    replace: 'group.epoch - 1',
  },
  {
    name: 'succession: a change does not wait for the record of the last',
    against: 'former',
    file: 'reconfiguration.ts',
    find: 'membership.recorded < current.epoch',
    replace: 'false',
  },
  {
    name: 'succession: one offer records a proof',
    against: 'former',
    file: 'proof-records.ts',
    find: 'backers.length >= weakQuorumOf(current)',
    replace: 'true',
  },
  {
    name: 'succession: anybody may offer a proof',
    against: 'former',
    file: 'proof-records.ts',
    find: '  if (!isValidator(current, from)) return;\n',
    replace: '',
  },
  {
    name: 'succession: a forged offer is seconded',
    against: 'former',
    file: 'proof-records.ts',
    find: 'includes(succession, step) && ',
    replace: '',
  },
  {
    name: 'succession: an offer with wrong signatures is seconded',
    against: 'former',
    file: 'proof-records.ts',
    find: ' && claims.every(verify)',
    replace: '',
  },
  {
    name: 'succession: the previous validators may sign the checkpoint of a view change',
    against: 'former',
    file: 'validate.ts',
    find: 'head.seq !== group.since',
    replace: 'false',
  },
];

const { values } = parseArgs({
  options: {
    ...choosingOptions,
    seconds: { type: 'string', default: '20' },
    both: { type: 'boolean', default: false },
  },
});
const simulation = ['scripts/soak-pbft.ts', '--seeds', '100000', '--seconds', values.seconds, '--brief'];
const scenarios = [...vitest, '--bail=1', 'test/protocols/pbft'];

plantEach(mutations, {
  ...values,
  folder: 'src/protocols/pbft',
  suites: [simulation, [...simulation, '--only', 'former'], scenarios],
  catch({ against, file }, failureOf) {
    const only = against === undefined ? [] : ['--only', against];
    // The simulation has a driver of its own.
    const bySimulation = file.startsWith('driver/') ? undefined : failureOf([...simulation, ...only]);
    const byScenarios = bySimulation === undefined || values.both ? failureOf(scenarios) : undefined;
    const output = bySimulation ?? byScenarios;
    if (output === undefined) return undefined;
    const who = [bySimulation && 'simulation', byScenarios && 'scenarios'].filter(Boolean).join('+');
    return `(${who}) ${output.split('\n').find((line) => /^seed \d+:|✗|×|FAIL|never ended/.test(line.trim())) ?? 'failed'}`;
  },
});

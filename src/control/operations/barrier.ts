/** Arrives at a barrier and waits for the other participants. */
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import { isNodeId } from '../../base/identity/node-id.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, counts, flag, names, oneOf, option, text, timeout, wholeFrom } from '../field.ts';
import { operation, type Reader } from '../operation.ts';
import { paint, plural } from '../text.ts';

type Coordination = Mesh['coordination'];
type BarrierOptions = Parameters<Coordination['barrier']>[0];
type Barrier = Awaited<ReturnType<Coordination['barrier']>>;
type Passage = Awaited<ReturnType<Barrier['arrive']>>;
type Status = Awaited<ReturnType<Barrier['status']>>;

const count = wholeFrom(1);
const namesOrCount = {
  schema: v.union([count.schema, names.schema], 'must be a number of at least 1, or names: a,b,c'),
  parse: (typed: string) => (/^\d+$/.test(typed) ? Number(typed) : names.parse(typed)),
};

export const barrier = operation({
  name: 'barrier',
  access: 'administration',
  summary: 'wait until all participants have reached a barrier',
  input: {
    id: argument('<id>', 'the id of the barrier; all participants must use the same id and options', text),
    timeoutMs: timeout(),
    participants: option('--participants <names>', 'the number of participants, or their names: a,b,c', namesOrCount),
    perZone: option('--per-zone <counts>', 'the number of participants in each zone: eu-1=5,eu-2=3', counts()),
    hierarchical: option('--hierarchical', 'send one message per zone; use it for many participants', flag),
    onLost: option(
      '--on-lost <rule>',
      'when a participant is lost: wait (default), break, or proceed',
      oneOf('wait', 'break', 'proceed'),
    ),
    minimum: option('--minimum <n>', 'with --on-lost proceed: how many must have arrived', count),
    deadlineMs: option('--deadline <ms>', 'the time limit, counted from the first arrival', count),
    as: option(
      '--as <name>',
      'the name to arrive as (default: a new one each time; needed when participants are named)',
      text,
    ),
    status: option('--status', 'only show which participants have arrived and which are missing', flag),
  },
  check({ participants, perZone }) {
    if ((participants === undefined) === (perZone === undefined)) {
      const problem =
        'Specify the participants in exactly one way: --participants 3 (or names), or --per-zone a=5,b=3.';
      throw new QuorateError('INVALID_ARGUMENT', problem);
    }
  },
  async run(mesh, { status, as, timeoutMs, hierarchical, perZone, ...terms }, { signal }) {
    const options: BarrierOptions = {
      ...terms,
      strategy: hierarchical ? 'hierarchical' : 'flat',
      ...(perZone && { perZone: Object.fromEntries(perZone) }),
    };
    const met = await mesh.coordination.barrier({ ...options, signal });
    // If the barrier has a deadline, wait beyond it, so that the caller learns how the barrier ended.
    const waitMs = timeoutMs ?? (terms.deadlineMs && !status ? terms.deadlineMs + 10_000 : undefined);
    const waitOptions = { ...(waitMs && { timeoutMs: waitMs }), signal };
    if (status) return met.status(waitOptions);
    // With named participants, the node arrives as the participant that it hosts.
    if (as === undefined && Array.isArray(terms.participants)) return met.arrive(waitOptions);
    // A unique name makes two callers on the same node count as two participants.
    const anyone = `cli-${crypto.randomUUID().slice(0, 8)}@${mesh.status().name}`;
    return met.arrive({ as: as ?? anyone, ...waitOptions });
  },
  text: (answer, reader, { id }) =>
    'arrivedCount' in answer ? describeStatus(answer, reader) : describePassage(id, answer),
});

/** Formats participants. One that arrived without a name is identified by its node id. */
const namesOf = (participants: readonly string[], { nameOf }: Reader): string =>
  participants.map((one) => (isNodeId(one) ? nameOf(one) : one)).join(', ');

function missingOf({ missing, missingUnnamed }: Pick<Passage, 'missing' | 'missingUnnamed'>): string {
  const unnamed = missingUnnamed === 0 ? [] : [missing.length === 0 ? `${missingUnnamed}` : `${missingUnnamed} more`];
  return [...missing, ...unnamed].join(', ');
}

function describePassage(id: string, passage: Passage): string {
  const { generation, arrived, token } = passage;
  const missing = missingOf(passage);
  const without = missing === '' ? '' : paint.yellow(`, without ${missing}`);
  return `${paint.green('open')}: '${id}', generation ${generation}, ${arrived} came${without} ${paint.dim(`(token ${token})`)}\n`;
}

function describeStatus(status: Status, reader: Reader): string {
  const { id, generation, expected, arrivedCount, arrived, lost, last } = status;
  const missing = missingOf(status);
  const lines = [`'${id}', generation ${generation}: ${arrivedCount} of ${plural(expected, 'participant')} came`];
  if (arrived.length > 0) lines.push(`  came     ${namesOf(arrived, reader)}`);
  if (missing !== '') lines.push(`  missing  ${missing}`);
  if (lost.length > 0) lines.push(`  lost     ${namesOf(lost, reader)}`);
  if (last !== undefined) {
    lines.push(`  before   generation ${last.generation} ${last.opened ? 'opened' : `broke: ${last.reason}`}`);
  }
  return `${lines.join('\n')}\n`;
}

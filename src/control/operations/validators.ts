/** Operations that show the validators and their health, and vote on changes to the group. */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { Mesh } from '../../node/mesh.ts';
import { lacksRoot } from '../default-home.ts';
import { founding, inFlight } from '../diagnosis/agreement.ts';
import { argument, type Field, option, text, timeout, wholeFrom } from '../field.ts';
import { findNode } from '../find-node.ts';
import { type Operation, operation, type Reader } from '../operation.ts';
import { paint, plural, table } from '../text.ts';
import { homeOption } from './homes.ts';

type Validators = Mesh['coordination']['validators'];
type ValidatorSet = ReturnType<Validators['list']>;
type Change = Awaited<ReturnType<Validators['add']>>;
type ChangeOptions = NonNullable<Parameters<Validators['add']>[1]>;

type Zone = ReturnType<Mesh['status']>['coordination']['zone'];

interface ValidatorsAnswer {
  readonly self: NodeId;
  /** Null if the node is hybrid and has not learned the validators of the whole mesh. */
  readonly set: ValidatorSet | null;
  readonly health: Awaited<ReturnType<Validators['health']>>;
  /** The validators of the node's home, if it has one. */
  readonly zone?: Zone;
  /** The name of that home, unless the node is hybrid. */
  readonly home?: string;
  /** Set at a linked site, which has no other validators. */
  readonly isRootless?: true;
}

/** Returns the validators and their health. Throws `NO_VALIDATORS` if there are none. */
export async function askValidators(
  mesh: Mesh,
  options: { readonly timeoutMs?: number; readonly signal: AbortSignal },
): Promise<ValidatorsAnswer> {
  const { id: self, coordination } = mesh;
  const { group, zone } = coordination.status();
  const home = mesh.homes.list().find(({ isOwn, isEdge }) => isOwn && !isEdge)?.name;
  const own = zone && { zone, ...(home && { home }) };
  if (lacksRoot(mesh.status())) return { self, set: null, health: [], ...own, isRootless: true };
  if (zone !== undefined && group === undefined) return { self, set: null, health: [], ...own };
  const set = coordination.validators.list();
  return { self, set, health: await coordination.validators.health(options), ...own };
}

/** Returns the validators of a home, once this node has learnt who they are. */
async function validatorsOf(mesh: Mesh, home: string | undefined, signal: AbortSignal): Promise<Validators> {
  if (home === undefined) return mesh.coordination.validators;
  const { validators } = mesh.homes.at(home);
  await validators.health({ signal, timeoutMs: findMs });
  return validators;
}

const findMs = 3_000;
const node = argument('<node>', 'the name or id of the node', text);

/** Declares an operation that votes for a change of the validators. `by` is the member that replaces `node`. */
function vote(
  action: string,
  summary: string,
  by: { readonly by?: Field<string> },
  change: (validators: Validators, node: NodeId, options: ChangeOptions, by: () => NodeId) => Promise<Change>,
): Operation {
  return operation({
    name: `validators ${action}`,
    access: 'administration',
    summary,
    input: {
      node,
      ...by,
      f: option(
        '--f <n>',
        'how many of the new set may be malicious (default: the most that it can tolerate, or 0 if f is 0 now)',
        wholeFrom(0),
      ),
      home: homeOption,
      timeoutMs: timeout(),
    },
    async run(mesh, { node: wanted, by: other, home, ...options }, { signal }) {
      const validators = await validatorsOf(mesh, home, signal);
      const { validators: present, quorum: needed } = validators.list();
      // Also search the validators, because a dead validator may no longer be a member.
      const voted = findNode(mesh, wanted, present);
      const made = await change(validators, voted, { ...options, signal }, () => findNode(mesh, other ?? ''));
      return { ...made, needed };
    },
    text: describeChange,
  });
}

export const validators: readonly Operation[] = [
  operation({
    name: 'validators list',
    access: 'administration',
    isReading: true,
    summary: 'list the validators, and show how far each one is behind',
    isDefault: true,
    input: { home: homeOption, timeoutMs: timeout('1000') },
    async run(mesh, { home, ...options }, { signal }): Promise<ValidatorsAnswer> {
      if (home === undefined) return askValidators(mesh, { ...options, signal });
      const validators = await validatorsOf(mesh, home, signal);
      return { self: mesh.id, set: validators.list(), health: await validators.health({ ...options, signal }) };
    },
    text: describeValidators,
  }),
  vote('add', 'vote to add a member as a validator; the member needs a --data-dir', {}, (all, node, options) =>
    all.add(node, options),
  ),
  vote('remove', 'vote to remove a validator', {}, (all, node, options) => all.remove(node, options)),
  vote(
    'replace',
    'vote to replace a validator, such as a dead one, with another member',
    { by: argument('<by>', 'the name or id of its replacement', text) },
    (all, node, options, by) => all.replace(node, by(), options),
  ),
  operation({
    name: 'validators follow',
    access: 'local',
    summary: 'choose between two groups of validators; the other one is exported to a file on its validators',
    input: {
      group: argument('<group>', "the group's id, or its first 8 digits ('quorate doctor' shows them)", text),
      timeoutMs: timeout(),
    },
    run: async ({ coordination }, { group, ...options }, { signal }) => ({
      group: await coordination.validators.follow(group, { ...options, signal }),
    }),
    text: ({ group }) =>
      `This node follows group ${group}.\nOther members do so within seconds. Repeat this command on any that 'quorate doctor' still shows as not ready.\n`,
  }),
];

export function describeValidators(
  { self, set, health, zone, home, isRootless }: ValidatorsAnswer,
  reader: Reader,
): string {
  if (isRootless && zone !== undefined) return describeZone(zone, self, reader);
  const ofMesh =
    set === null ? `${paint.dim(`None is known. ${founding}`)}\n` : describeSet(self, set, health, reader, zone);
  if (zone === undefined) return ofMesh;
  return `${paint.bold(home === undefined ? 'For the zone' : `For the home ${home}`)}\n${describeZone(zone, self, reader)}\n${paint.bold('For the whole mesh')}\n${ofMesh}`;
}

function describeZone(
  { validators: all, present, quorum }: NonNullable<Zone>,
  self: NodeId,
  { nameOf }: Reader,
): string {
  if (all.length === 0) return `${paint.dim('None yet: the first node of a zone becomes one within seconds.')}\n`;
  const rows = all.map((id) => [
    `${nameOf(id)}${id === self ? ' (this node)' : ''}`,
    present.includes(id) ? paint.green('there') : paint.red('not there'),
  ]);
  const verdict = `${present.length} of ${all.length} validators are there; the quorum is ${quorum}.`;
  return `${table(['VALIDATOR', 'STATE'], rows)}${present.length < quorum ? paint.red(verdict) : paint.dim(verdict)}\n`;
}

function describeSet(
  self: NodeId,
  set: ValidatorSet,
  health: ValidatorsAnswer['health'],
  { nameOf }: Reader,
  zone: Zone,
): string {
  // A hybrid node keeps working without the rest of the mesh, so this is only a warning.
  const bad = zone === undefined ? paint.red : paint.yellow;
  const rows = health.map(({ id, primary, health: found }) => {
    const name = `${nameOf(id)}${id === self ? ' (this node)' : ''}`;
    if (found === undefined) return [name, '', '', '', '', '', bad('does not answer')];
    const { view, executed, lag, logBytes, active, epoch } = found;
    const remarks = [
      active ? undefined : 'changing its view',
      epoch === set.epoch ? undefined : `in epoch ${epoch}`,
      lag > inFlight ? 'catching up' : undefined,
    ].filter((remark) => remark !== undefined);
    const numbers = [view, executed, lag].map(String);
    const state = remarks.length === 0 ? paint.green('well') : paint.yellow(remarks.join(', '));
    return [name, primary ? paint.bold('primary') : '', ...numbers, megabytes(logBytes), state];
  });
  const answering = health.filter(({ health: found }) => found !== undefined).length;
  const drawn = table(['VALIDATOR', '', 'VIEW', 'SEQUENCE', 'LAG', 'LOG', 'STATE'], rows);
  const { group, epoch, f, quorum, validators: all } = set;
  const crashes = all.length > quorum ? 'crashes, but no malicious validator' : 'no failure';
  const tolerates = `tolerates ${f === 0 ? crashes : `${f} malicious`} (f = ${f})`;
  const missing = quorum - answering;
  const found = `${answering} of ${all.length} validators answer; the quorum is ${quorum}.`;
  const until = `Until ${missing} more ${missing === 1 ? 'answers' : 'answer'}`;
  const effect = zone ? 'commands for the whole mesh wait' : 'nothing can be decided';
  const verdict = missing > 0 ? `${bad(found)}\n${bad(`${until}, ${effect}.`)}` : paint.dim(found);
  const about = `group ${group}, epoch ${epoch}: ${plural(all.length, 'validator')}, ${tolerates}`;
  const anchor = set.anchor === undefined ? '' : `${paint.dim(`anchor ${set.anchor}`)}\n`;
  return `${drawn}${verdict}\n${paint.dim(about)}\n${anchor}`;
}

function megabytes(bytes: number): string {
  return bytes < 1024 * 1024 ? `${Math.ceil(bytes / 1024)} KiB` : `${(bytes / (1024 * 1024)).toFixed(1)} MiB`;
}

function describeChange(change: Change & { readonly needed: number }): string {
  const { state, validators: all, f, effectiveAfter, needed } = change;
  const next = `${plural(all.length, 'validator')}, f = ${f}`;
  if (state === 'decided') {
    return `${paint.green('decided')}: ${next}; in force after batch ${effectiveAfter}, which comes by itself.\n`;
  }
  const others = `${plural(needed, 'validator')} must vote the same`;
  return `${paint.yellow('voted')} for ${next}. ${others}: repeat this command at the others, unless they run with --trust-changes.\n`;
}

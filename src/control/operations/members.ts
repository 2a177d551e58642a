/** The members of the mesh and their states; with `--why`, the members that accuse one of them. */
import { QuorateError } from '../../base/errors.ts';
import { relayOf } from '../../base/identity/relayed-address.ts';
import { describeFormats } from '../../base/version.ts';
import type { Mesh } from '../../node/mesh.ts';
import { findNodes } from '../client.ts';
import { argument, option, text } from '../field.ts';
import { findNode } from '../find-node.ts';
import { operation, type Reader } from '../operation.ts';
import { ago, milliseconds, paint, paintState, table } from '../text.ts';

type Membership = Mesh['membership'];
type Member = ReturnType<Membership['members']>[number];
type Accusations = ReturnType<Membership['accusations']>;

export const members = operation({
  name: 'members',
  access: 'administration',
  isReading: true,
  summary: 'list the members and their states',
  input: { why: option('--why <node>', 'show which members report this node as failed, since when, and why', text) },
  async run(mesh, { why }) {
    const { membership } = mesh;
    if (why === undefined) return membership.members().map((member) => ({ ...member, self: member.id === mesh.id }));
    const id = findNode(mesh, why);
    return { member: membership.get(id) as Member, accusations: membership.accusations(id) };
  },
  text: (answer, reader) =>
    'accusations' in answer ? describeWhy(answer.member, answer.accusations, reader) : describeMembers(answer, reader),
});

export const endMember = operation({
  name: 'members end',
  access: 'administration',
  summary: 'terminate the process of a member on this machine, which releases what it holds',
  input: { node: argument('<node>', 'its name or id', text) },
  async run(mesh, { node: wanted }) {
    const node = findNode(mesh, wanted);
    const name = mesh.membership.nameOf(node);
    const { answering } = await findNodes();
    for (const client of answering) client.close();
    const pid = answering.find(({ greeting }) => greeting.node === node)?.greeting.pid;
    if (pid === undefined) {
      const message = `${name} is not on the machine of ${mesh.status().name}, or has no control socket of this user. Run this on its machine: quorate members end ${name}`;
      throw new QuorateError('NOT_FOUND', message, { node });
    }
    process.kill(pid, 'SIGTERM');
    return { node, pid };
  },
  text: ({ node, pid }, { nameOf }) => `${nameOf(node)}, process ${pid}, was told to end.\n`,
});

function describeMembers(all: readonly Member[], { self, nameOf }: Reader): string {
  const now = Date.now();
  const ifReleases = (cell: string): string[] => (all.some(({ release }) => release !== undefined) ? [cell] : []);
  const rows = all.map((member) => [
    nameOf(member.id),
    paintState(member.state),
    ago(member.since, now),
    member.zone,
    member.id === self ? 'this node' : milliseconds(member.rttMs),
    ...ifReleases(member.release ?? '–'),
    member.version,
    member.commit ?? '–',
    member.formats === undefined ? '–' : describeFormats(member.formats),
    member.addresses.map((address) => place(address, nameOf)).join(' ') || '–',
  ]);
  const alive = all.filter(({ state }) => state === 'alive').length;
  const drawn = table(
    ['NODE', 'STATE', 'FOR', 'ZONE', 'RTT', ...ifReleases('RELEASE'), 'VERSION', 'COMMIT', 'FORMATS', 'ADDRESSES'],
    rows,
  );
  return `${drawn}${paint.dim(`${all.length} known, ${alive} alive. Whole ids: --json. Accusations: --why <node>.`)}\n`;
}

function place(address: string, nameOf: Reader['nameOf']): string {
  const relay = relayOf(address);
  return relay === undefined ? address.replace(/\/p2p\/[^/]+$/, '') : `by ${nameOf(relay)}`;
}

function describeWhy(member: Member, accusations: Accusations, { nameOf }: Reader): string {
  const now = Date.now();
  const lines = [
    `${paint.bold(nameOf(member.id))} ${paint.dim(member.id)}`,
    `  is ${paintState(member.state)} for ${ago(member.since, now)} (incarnation ${member.incarnation})`,
  ];
  if (accusations.length === 0) lines.push('  Nobody accuses it.');
  for (const { accuser, at, evidence, incarnation, detail } of accusations) {
    lines.push(
      `  accused by ${nameOf(accuser)}`,
      `    ${ago(at, now)} ago, by its clock, of incarnation ${incarnation}: ${paint.bold(evidence)}`,
      `    "${detail}"`,
    );
  }
  return `${lines.join('\n')}\n`;
}

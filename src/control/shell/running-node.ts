/** Selects the local node that a command talks to. */

import { QuorateError } from '../../base/errors.ts';
import { endOfId } from '../../base/identity/node-id.ts';
import { isTooOldPeer, oldestPeer, version } from '../../base/version.ts';
import { type ControlClient, findNodes } from '../client.ts';
import { controlDirectory } from '../directory.ts';

export interface NodeChoice {
  readonly client: ControlClient;
  /** A remark about other nodes that are running or not answering. Only `doctor` prints it. */
  readonly note: string | undefined;
}

/** Returns a line for each node, with the flag that chooses it. */
function list(nodes: readonly ControlClient[]): string {
  const rows = nodes.map(({ greeting: { name, node, pid, mesh } }) => {
    const isShared = nodes.some(({ greeting }) => greeting.name === name && greeting.node !== node);
    return { choice: isShared ? `${name}${endOfId(node)}` : name, where: `process ${pid}, mesh '${mesh}'` };
  });
  const width = Math.max(...rows.map(({ choice }) => choice.length));
  return rows.map(({ choice, where }) => `  --node ${choice.padEnd(width)}  ${where}`).join('\n');
}

/**
 * Connects to the node that `wanted` identifies by process id, name, id prefix, id suffix or mesh. Without `wanted`,
 * picks the only node, or the first of several in the same mesh.
 *
 * Throws `CONTROL_UNAVAILABLE` if no node matches or the choice is ambiguous. With `mustBeNamed`, several nodes in the
 * same mesh are ambiguous too. Throws `WRONG_VERSION` if the node is too old.
 */
export async function chooseNode(
  wanted: string | undefined,
  { directory, mustBeNamed = false }: { readonly directory?: string; readonly mustBeNamed?: boolean } = {},
): Promise<NodeChoice> {
  const { answering, silent } = await findNodes(directory);
  // Sorted, so that the choice does not depend on which node answers first.
  const all = answering.toSorted((a, b) => a.greeting.pid - b.greeting.pid);
  const named = wanted === undefined ? [] : all.filter(({ greeting }) => isMeant(greeting, wanted));
  const matching =
    named.length > 0 ? named : all.filter(({ greeting }) => wanted === undefined || greeting.mesh === wanted);
  const [first] = matching;
  const choice = first === undefined ? undefined : { client: first, note: noteOn(matching, silent) };
  for (const client of all) if (client !== choice?.client || choice === undefined) client.close();
  if (choice === undefined) throw notFound(wanted, all, silent, directory ?? controlDirectory());
  const isOfMany = mustBeNamed && matching.length > 1;
  const hasManyMeshes = new Set(matching.map(({ greeting }) => greeting.mesh)).size > 1;
  if (named.length > 1 || hasManyMeshes || isOfMany) {
    choice.client.close();
    const unnamed = hasManyMeshes
      ? 'Nodes of several meshes run here'
      : 'Several nodes run here, and this command applies to one of them';
    const why = named.length > 1 ? `'${wanted}' could be any of several nodes` : unnamed;
    throw new QuorateError('CONTROL_UNAVAILABLE', `${why}; choose one:\n${list(matching)}`, {
      nodes: matching.map(({ greeting }) => greeting),
    });
  }
  if (isTooOldPeer(choice.client.greeting.version)) {
    choice.client.close();
    throw tooOld(choice.client.greeting);
  }
  return choice;
}

function tooOld({ name, pid, version: theirs }: ControlClient['greeting']): QuorateError {
  const text = `The node ${name} (process ${pid}) runs quorate ${theirs}, and this command (quorate ${version}) needs a node of ${oldestPeer} or later. Nothing was done. Upgrade and restart the node, or use the command of its own version.`;
  return new QuorateError('WRONG_VERSION', text, { version: theirs });
}

function isMeant(greeting: ControlClient['greeting'], wanted: string): boolean {
  const { pid, name, node } = greeting;
  const id = wanted.startsWith('…') ? wanted.slice(1) : wanted;
  return (
    [String(pid), name, `${name}${endOfId(node)}`].includes(wanted) ||
    (id.length >= 4 && (node.startsWith(id) || node.endsWith(id)))
  );
}

function noteOn(matching: readonly ControlClient[], silent: readonly string[]): string | undefined {
  const [first] = matching;
  const notes = silent.length === 0 ? [] : [noteOnSilent(silent)];
  if (first !== undefined && matching.length > 1) {
    const { mesh, name } = first.greeting;
    const many = `${matching.length} nodes of mesh '${mesh}' run here`;
    notes.unshift(`${many}; asking ${name}. Choose with --node:\n${list(matching)}`);
  }
  return notes.length === 0 ? undefined : notes.join('\n');
}

function noteOnSilent(silent: readonly string[]): string {
  return `A node of yours runs on this machine, but does not answer: it was stopped (SIGSTOP), or its event loop is busy. Its process id is in the name of its socket: ${silent.join(', ')}.`;
}

function notFound(
  wanted: string | undefined,
  all: readonly ControlClient[],
  silent: readonly string[],
  directory: string,
): QuorateError {
  if (silent.length > 0) {
    const others = all.length === 0 ? '' : ` Others that run here:\n${list(all)}`;
    return new QuorateError('CONTROL_UNAVAILABLE', `${noteOnSilent(silent)}${others}`, { silent });
  }
  if (wanted === undefined) {
    return new QuorateError(
      'CONTROL_UNAVAILABLE',
      `This user has no running node on this machine: there is no socket in ${directory}. Start one with 'quorate up', or call serveControl(mesh) from 'quorate/admin' in your application.`,
      { directory },
    );
  }
  const running =
    all.length === 0
      ? ' No node runs here. A program is found only after it has called serveControl(mesh).'
      : ` There are:\n${list(all)}`;
  return new QuorateError('CONTROL_UNAVAILABLE', `No running node is called '${wanted}'.${running}`, { wanted });
}
